// Tests that Slurm shows a forwarded job as completed only if its results are right and in place.

import { assert, eventually, suite } from '../../harness.ts'
import { openCampus, type Campus } from '../campus.ts'
import { setUpOverflow } from './overflow-site.ts'

let campus: Campus
const t = suite('campus: validation of forwarded jobs')
t.before(async (ctx) => {
  campus = await openCampus(ctx, { sites: { slurm: {}, embedded: {} } })
  await setUpOverflow(campus.site('slurm'))
})

/** At the host, a job waits here for `release`, so that the test decides what overlaps. */
const pause =
  '[ -z "$GRIDNODE_SITE" ] || { echo paused; until rm go 2>/dev/null; do sleep 0.2; done; }'

function inDirectory(name: string) {
  const user = campus.site('slurm').user('ada')
  const run = async (line: string) =>
    (await user.run(`mkdir -p ${name}; cd ${name}; ${line}`)).trim()
  const shows = (id: string, expected: RegExp) =>
    eventually(async () => {
      const line = await run(`squeue -h -t all -j ${id} -o '%T %P %r %k'`)
      assert.match(line, expected)
      return line
    })
  const submit = (options: string, script: string) =>
    run(`sbatch --parsable ${options} -t 10 --mem 100 --wrap '${script}'`)
  return {
    run,
    shows,
    submit,
    async start(script: string, options = '') {
      const id = await submit(`-p grid ${options}`, `${script}; ${pause}`)
      await eventually(() => run(`grep paused slurm-${id}.out`))
      return id
    },
    release: (id: string) => run(`gridnode job exec ${id} -- touch go`),
  }
}

t(
  '[COMMIT-1] [COMMIT-2] of two jobs that claim one item, the second runs again at home',
  async () => {
    const { run, shows, start, release } = inDirectory('claims')
    const script =
      'set -C; for i in A B; do if true >$i.claim; then echo $i >>taken; break; fi; done'
    const [first, second] = [await start(script), await start(script)]
    await release(first)
    await shows(first, /^COMPLETED .*ran at/)
    await release(second)
    await shows(second, /^COMPLETED main .*A\.claim/)
    assert.equal(await run('cat taken'), 'A\nB')
  },
)

t(
  '[COMMIT-3] a lost update fails a job that cannot be requeued, and stops its dependents',
  async () => {
    const { run, shows, submit, start, release } = inDirectory('counter')
    await run('echo 1 >n')
    const id = await start('read n <n; echo $((n + 1)) >n; echo x >result', '--no-requeue')
    const next = await submit(`-p main -d afterok:${id}`, 'touch published')
    await run('echo 2 >n')
    await release(id)
    await shows(id, /^FAILED .*changed n, as did another job/)
    await shows(next, /DependencyNeverSatisfied/)
    assert.match(await run(`scancel ${next}; scontrol show job ${id}`), 'ExitCode=79:0')
    assert.match(await run(`cat slurm-${id}.out`), /changed n.*job apply.*exit code 79/s)
    assert.equal(await run('ls'), `n\nslurm-${id}.out`)
    assert.match(await run(`gridnode job apply ${id}; cat result`), /^x$/m)
  },
)

t(
  '[COMMIT-2] a job whose result cannot be applied runs at home before its dependents',
  async () => {
    const { run, shows, submit } = inDirectory('outside/job')
    await run('mkdir ../res; echo stale >../res/fit')
    const id = await submit(
      '-p grid',
      'd=$(echo Li4vcmVz | base64 -d); mkdir -p $d; echo new >$d/fit; :',
    )
    await shows(await submit(`-p main -d afterok:${id}`, 'cp ../res/fit published'), /^COMPLETED/)
    assert.equal(await run('cat published'), 'new')
  },
)

t('[VALID-3] an edited input, a common log and an open file cause no second run', async () => {
  const { run, shows, submit, start, release } = inDirectory('valid')
  await run('echo old >input; printf "b\\na\\n" >table')
  const local = await submit('-p main', '(until [ -e end ]; do sleep 0.2; done; echo c) >>table')
  await shows(local, /^RUNNING/)
  const id = await start('cat input >log; sort -o table table')
  await run('echo new >input; echo other >log')
  await release(id)
  await shows(id, /^COMPLETED .*ran at/)
  await run('touch end')
  await shows(local, /^COMPLETED/)
  assert.equal(await run(`cat log log.gridnode-${id} table`), 'old\nother\na\nb\nc')
})
