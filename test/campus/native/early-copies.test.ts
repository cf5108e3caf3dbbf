// Tests that a job at another site can be watched and steered through files.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'
import { hasEnded, inPlace, nativeUser, type NativeUser } from './native-site.ts'

let campus: Campus
let ada: NativeUser
const t = suite('campus: files of a running job at another site')
t.before(async (ctx) => {
  campus = await openCampus(ctx, { sites: { sge: {}, slurm: {} }, set: inPlace })
  ada = nativeUser(campus, 'sge', 'grid_engine')
})

const loop = 'until [ -e STOPCAR ]; do echo "step at $GRIDNODE_SITE" >>OUTCAR; sleep 1; done'

async function submit(name: string, script: string): Promise<string> {
  await ada.enter(name)
  ada.write('OUTCAR', 'earlier\n')
  ada.write('job.sh', `#!/bin/bash\n#$ -cwd -l h_rt=900 -r y -j y -o out\n${script}\n`)
  const job = await ada.run('qsub -terse job.sh')
  const directory = await eventually(
    async () => /^ +files now +(\S+)$/m.exec(await ada.run(`gridnode status ${job}`))?.[1],
  )
  assert.match(await ada.run(`cat ${directory}/OUTCAR`), /^earlier\nstep at slurm.example/)
  assert.equal(ada.read('OUTCAR'), 'earlier\n')
  return job
}

t(
  '[EARLY-4] [EARLY-6] a log returns early, a stop file arrives, a rerun starts clean',
  async () => {
    const [bob, user] = [campus.site('sge').user('bob'), campus.site('sge').user('ada')]
    await user.run('mkdir data; echo 7 >data/x.csv')
    await bob.run('qsub -t 1-8 -o /dev/null -j y -b y sleep 900')
    await eventually(async () => (await bob.run('qstat -s r | grep -c bob || :')).trim() === '8')

    const steered = await submit(
      'steered',
      `${loop}; cat STOPCAR >>OUTCAR; rm STOPCAR; wc -l <OUTCAR`,
    )
    const refused = await ada.attempt(`gridnode job put ${steered} job.sh no/such`)
    assert.match(refused.err, /no\/such: its directory does not exist in the task\n$/)
    const printed = await ada.run(`echo stop >STOPCAR; gridnode job put ${steered} STOPCAR`)
    assert.equal(printed, `delivered STOPCAR to job ${steered}`)
    await ada.run(`gridnode wait ${steered}`)
    assert.match(ada.read('OUTCAR'), /^earlier\n(step at slurm.example\n)+stop\n$/)
    assert.equal(await ada.run('wc -l <OUTCAR; ls -A'), `${ada.read('out')}OUTCAR\njob.sh\nout`)

    const computed = `"$(echo ${Buffer.from('../data/x.csv').toString('base64')} | base64 -d)"`
    const script = `[ -n "$GRIDNODE_SITE" ] || { cat OUTCAR >seen; exit; }
    ${loop}; head -1 ${computed}`
    const missed = await submit('missed', script)
    await bob.run('qdel -u bob')
    await ada.run(`gridnode job put ${missed} job.sh STOPCAR`)
    assert.equal((await ada.until(missed, hasEnded)).state, 'done')
    assert.equal(await ada.run('cat seen; ls -A'), 'earlier\nOUTCAR\njob.sh\nout\nseen')
  },
)

t('[EARLY-5] a job with final names fails instead of running again', async () => {
  const bob = campus.site('sge').user('bob')
  await bob.run('qsub -t 1-8 -o /dev/null -j y -b y sleep 900')
  await eventually(async () => (await bob.run('qstat -s r | grep -c bob || :')).trim() === '8')
  await campus.site('sge').user('ada').run('mkdir other; echo 7 >other/x.csv')
  await ada.enter('final')
  const computed = `"$(echo ${Buffer.from('../other/x.csv').toString('base64')} | base64 -d)"`
  ada.write(
    'job.sh',
    `#!/bin/bash\n#$ -cwd -l h_rt=900 -j y -o out\n${loop}; cat ${computed} || :\n`,
  )
  const job = await ada.run('GRIDNODE_BATCH_EARLY=final qsub -terse job.sh')
  await eventually(() => ada.read('OUTCAR').includes('step at slurm.example'))
  await ada.run(`gridnode job put ${job} job.sh STOPCAR`)
  assert.equal((await ada.until(job, hasEnded)).state, 'failed')
  assert.equal((await ada.attempt(`gridnode wait ${job}`)).code, 79)
  assert.match(await ada.run(`gridnode status ${job}`), /x\.csv/)
  assert.match(ada.read('OUTCAR'), /^(step at slurm.example\n)+$/)
  await bob.run('qdel -u bob')
})

t('[EARLY-6] a task at Grid Engine receives 1 MiB, and may end at once', async () => {
  const user = campus.site('slurm').user('ada')
  const script = 'echo >ready; until [ -e data ]; do :; done; exec cksum <data'
  const submit = `gridnode submit -q --sites sge.example -t 5m -- sh -c '${script}'`
  const job = (await user.run(`mkdir put; cd put; ${submit}`)).trim()
  await eventually(async () => (await user.attempt(`gridnode job peek ${job} ready`)).code === 0)
  const sum = await user.run('head -c 1M /dev/urandom | tee data | cksum', { cwd: 'put' })
  const refused = await user.attempt(`gridnode job put ${job} data ../data`, { cwd: 'put' })
  assert.equal(refused.code, 2)
  await user.run(`gridnode job put ${job} data && gridnode wait ${job}`, { cwd: 'put' })
  assert.equal(await user.run(`gridnode logs ${job}`), sum)
})
