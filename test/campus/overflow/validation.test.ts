// Tests that Slurm shows a forwarded job as completed only if its results are right and in place.
// group: overflow-jobs

import { assert, eventually } from '../../harness.ts'
import { jobsGroup as group } from './groups.ts'
import { jobShows } from './queue-view.ts'

const t = group.suite('campus: validation of forwarded jobs')

/** At the host, a job waits here for `release`, so that the test decides what overlaps. */
const pause =
  '[ -z "$GRIDNODE_SITE" ] || { echo paused; until rm go 2>/dev/null; do sleep 0.2; done; }'

function inDirectory(name: string) {
  const user = group.home().user('ada')
  const run = async (line: string) =>
    (await user.run(`mkdir -p ${name}; cd ${name}; ${line}`)).trim()
  const shows = (id: string, expected: RegExp) =>
    jobShows(group.home(), id, expected, ['State', 'Partition', 'Reason', 'Comment'])
  const submit = (options: string, script: string) =>
    run(`sbatch --parsable ${options} -t 10 --mem 100 --wrap '${script}'`)
  return {
    run,
    shows,
    submit,
    async start(script: string, options = '') {
      const id = await submit(`-p grid ${options}`, `${script}; ${pause}`)
      await eventually(() => user.read(`${name}/slurm-${id}.out`).includes('paused'))
      return id
    },
    release: (id: string) => run(`gridnode job exec ${id} -- touch go`),
  }
}

t.together(
  '[COMMIT-1] [COMMIT-2] of two jobs that claim one item, the second runs again at home',
  async () => {
    const { run, shows, start, release } = inDirectory('claims')
    const script =
      'set -C; for i in A B; do if true >$i.claim; then echo $i >>taken; break; fi; done'
    const [first, second] = await Promise.all([start(script), start(script)])
    await release(first)
    await shows(first, /^COMPLETED .*ran at/)
    await release(second)
    await shows(second, /^COMPLETED main .*A\.claim/)
    assert.equal(await run('cat taken'), 'A\nB')
  },
)

t.together(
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

t.together(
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

t.together(
  '[VALID-3] an edited input, a common log and an open file cause no second run',
  async () => {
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
  },
)

t.together(
  'a job at home keeps its lines in a table to which a forwarded job appends',
  async () => {
    const { run, shows, submit } = inDirectory('sweep')
    await run('echo head >table')
    const local = await submit(
      '-p main -o /dev/null',
      '(until [ -e go ]; do sleep 0.2; done; echo A) >>table',
    )
    await shows(local, /^RUNNING/)
    const remote = await submit(
      '-p grid -o /dev/null',
      'echo B | dd of=table oflag=append conv=notrunc',
    )
    await shows(remote, /^COMPLETED .*ran at/)
    await run('touch go')
    await shows(local, /^COMPLETED/)
    assert.equal(await run('cat table'), 'head\nB\nA')
  },
)
