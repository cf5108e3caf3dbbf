// Tests that the files of a forwarded job never disturb those of a job at its home.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'
import { setUpOverflow } from './overflow-site.ts'

let campus: Campus
const t = suite('campus: files of a forwarded job')
t.before(async (ctx) => {
  campus = await openCampus(ctx, { sites: { slurm: {}, embedded: {} } })
  await setUpOverflow(campus.site('slurm'))
})

function inDirectory(name: string) {
  const user = campus.site('slurm').user('ada')
  const run = async (line: string) =>
    (await user.run(`mkdir -p ${name}; cd ${name}; ${line}`)).trim()
  const shows = (id: string, expected: RegExp) =>
    eventually(async () => expected.exec(await run(`squeue -h -t all -j ${id} -o '%T %k'`)))
  return { run, shows }
}

t('[EARLY-4] a cancelled run leaves the results of the next one alone', async () => {
  const { run, shows } = inDirectory('rerun')
  const script = `echo done >state; echo row >>table
    while [ -n "$GRIDNODE_SITE" ]; do date >progress; sleep 1; done`
  await run('echo start >state; echo head >table')
  const first = await run(`sbatch --parsable -p grid -t 10 --mem 100 -o out --wrap '${script}'`)
  const [, directory] = await shows(first, /^RUNNING .*; files now in (\S+)$/)
  await eventually(async () => (await run(`cat ${directory}/state || :`)) === 'done')
  assert.equal(await run('cat state table; ls'), 'start\nhead\nout\nstate\ntable')

  const host = campus.site('embedded')
  await host.stop()
  await run(`scancel ${first}`)
  await shows(first, /^CANCELLED/)
  await run(`sbatch -W -p main -t 10 --mem 100 -o again --wrap '${script}'`)
  await host.start()
  await eventually(async () => (await run('cat out')).includes('were not copied back'))
  assert.equal(await run('cat state table'), 'done\nhead\nrow')
  await eventually(() => run(`test ! -e ${directory} && echo gone`))
})

t('a job at home keeps its lines in a table to which a forwarded job appends', async () => {
  const { run, shows } = inDirectory('sweep')
  const submit = (partition: string, script: string) =>
    run(`sbatch --parsable -p ${partition} -t 10 --mem 100 -o /dev/null --wrap '${script}'`)
  await run('echo head >table')
  const local = await submit('main', '(until [ -e go ]; do sleep 0.2; done; echo A) >>table')
  await shows(local, /^RUNNING/)
  const remote = await submit('grid', 'echo B | dd of=table oflag=append conv=notrunc')
  await shows(remote, /^COMPLETED .*ran at/)
  await run('touch go')
  await shows(local, /^COMPLETED/)
  assert.equal(await run('cat table'), 'head\nB\nA')
})
