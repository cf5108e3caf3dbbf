// Tests that a job at another site can be watched and steered through files.
// group: native-clusters

import { assert, eventually, suite } from '../../harness.ts'
import { atFullGridEngine, clustersCampus } from './campuses.ts'
import { hasEnded, workAt, type NativeUser } from './native-site.ts'

const t = suite('campus: files of a running job at another site')

const loop = 'until [ -e STOPCAR ]; do echo "step at $GRIDNODE_SITE" >>OUTCAR; sleep 1; done'

async function submit(user: NativeUser, script: string): Promise<string> {
  user.write('OUTCAR', 'earlier\n')
  user.write('job.sh', `#!/bin/bash\n#$ -cwd -l h_rt=900 -r y -j y -o out\n${script}\n`)
  const job = await user.run('qsub -terse job.sh')
  await user.until(job, ({ tasks }) => tasks.running === 1)
  const directory = await eventually(
    async () => /^ +files now +(\S+)$/m.exec(await user.run(`gridnode status ${job}`))?.[1],
  )
  assert.match(await user.run(`cat ${directory}/OUTCAR`), /^earlier\nstep at slurm.example/)
  assert.equal(user.read('OUTCAR'), 'earlier\n')
  return job
}

atFullGridEngine(t, '[EARLY-6] a log returns early, and a stop file arrives', async (home) => {
  const user = await workAt(home, 'sge', 'steered')
  const steered = await submit(user, `${loop}; cat STOPCAR >>OUTCAR; rm STOPCAR; wc -l <OUTCAR`)
  const refused = await user.attempt(`gridnode job put ${steered} job.sh no/such`)
  assert.match(refused.err, /no\/such: its directory does not exist in the task$/m)
  const printed = await user.run(`echo stop >STOPCAR; gridnode job put ${steered} STOPCAR`)
  assert.equal(printed, `delivered STOPCAR to job ${steered}`)
  await user.run(`gridnode wait ${steered}`)
  assert.match(user.read('OUTCAR'), /^earlier\n(step at slurm.example\n)+stop\n$/)
  assert.equal(await user.run('wc -l <OUTCAR; ls -A'), `${user.read('out')}OUTCAR\njob.sh\nout`)
})

atFullGridEngine(t, '[EARLY-4] a rerun at the home starts without early copies', async (home) => {
  const user = await workAt(home, 'sge', 'missed')
  await user.plain('mkdir ~/data; echo 7 >~/data/x.csv')
  const computed = `"$(echo ${Buffer.from('../data/x.csv').toString('base64')} | base64 -d)"`
  const script = `[ -n "$GRIDNODE_SITE" ] || { cat OUTCAR >seen; exit; }
    ${loop}; head -1 ${computed}`
  const missed = await submit(user, script)
  await user.run(`gridnode job put ${missed} job.sh STOPCAR`)
  await home.empty()
  assert.equal((await user.until(missed, hasEnded)).state, 'done')
  assert.equal(await user.run('cat seen; ls -A'), 'earlier\nOUTCAR\njob.sh\nout\nseen')
})

atFullGridEngine(
  t,
  '[EARLY-5] a job with final names fails instead of running again',
  async (home) => {
    const user = await workAt(home, 'sge', 'final')
    await user.plain('mkdir ~/other; echo 7 >~/other/x.csv')
    const computed = `"$(echo ${Buffer.from('../other/x.csv').toString('base64')} | base64 -d)"`
    user.write(
      'job.sh',
      `#!/bin/bash\n#$ -cwd -l h_rt=900 -j y -o out\n${loop}; cat ${computed} || :\n`,
    )
    const job = await user.run('GRIDNODE_BATCH_EARLY=final qsub -terse job.sh')
    await eventually(() => user.read('OUTCAR').includes('step at slurm.example'))
    await user.run(`gridnode job put ${job} job.sh STOPCAR`)
    assert.equal((await user.until(job, hasEnded)).state, 'failed')
    assert.equal((await user.attempt(`gridnode wait ${job}`)).code, 79)
    assert.match(await user.run(`gridnode status ${job}`), /x\.csv/)
    assert.match(user.read('OUTCAR'), /^(step at slurm.example\n)+$/)
  },
)

t('[EARLY-6] a task at Grid Engine receives 1 MiB, and may end at once', async (ctx) => {
  const campus = await clustersCampus()
  const user = campus.site('slurm').user(campus.newUser(ctx))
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
