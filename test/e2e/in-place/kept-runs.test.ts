// Tests `gridnode job apply` with runs that were discarded, or that failed at copy-back.
// group: in-place-sites

import { readdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { attempt, place, run, type Place } from '../batch-place.ts'
import { program } from '../site.ts'
import {
  computed,
  copiedBack,
  ended,
  gridnode,
  home,
  newPlace,
  occupy,
  openSites,
  ownHome,
  put,
  read,
  remotePlace,
  rowOf,
  sbatch,
  withCheckpoint,
} from './two-sites.ts'

const t = suite('runs that did not count')
t.before(openSites)

const apply = (here: Place, ...args: string[]) => attempt(here, [program, 'job', 'apply', ...args])
const status = (here: Place, id: string) =>
  JSON.parse(gridnode(here, 'status', '--json', id)) as JobDetail

t('[MISS-9] a discarded run is saved, applied once, restored and purged', async (ctx) => {
  await occupy(ctx, 2)
  const here = newPlace({ log: 'old\n', raw: 'raw', table: 'old' })
  const hidden = put(join(ownHome(), 'elsewhere/model'), 'weights')
  const changes = 'echo days; echo run >>log; echo run >>new; printf new >table; rm raw'
  const id = sbatch(here, '--wrap', `cat ${computed(hidden)} 2>&-; ${changes}`)
  await eventually(async () => (await rowOf(id)).allowedSites?.join() === 'a.example')
  assert.match(status(here, id).keptRuns!.detail, 'elsewhere/model')
  assert.match(gridnode(here, 'status', id).replaceAll(/\s+/g, ' '), `'gridnode job apply ${id}'`)
  const files = () => ['log', 'new', 'table', 'raw'].map((name) => read(here, name))
  assert.match(apply(here, id).err, 'the task runs again')
  assert.match(apply(here, id, '--to=look').out, 'the run deleted raw')
  assert.equal([read(here, 'look/table'), read(here, 'look/stdout')], ['new', 'days\n'])
  assert.match(apply(here, id, '--to=look').err, 'is not empty')
  gridnode(here, 'cancel', id)
  await copiedBack(id)
  await home().stop()
  await home().start()
  assert.equal(files(), ['old\n', '', 'old', 'raw'])

  const applies = (): void => {
    assert.equal(gridnode(here, 'job', 'apply', id), `job ${id}: applied\n`)
    assert.equal(files(), ['old\nrun\n', 'run\n', 'new', ''])
  }
  applies()
  applies()
  gridnode(here, 'job', 'restore', id)
  assert.equal(files(), ['old\n', 'run\n', 'old', 'raw'])
  applies()
  await eventually(() => attempt(here, [program, 'job', 'purge', id]).code === 0)
  assert.equal([status(here, id).keptRuns, apply(here, id).code], [undefined, 1])
})

t('[MISS-9] a run with earlier inputs replaces no result of the next run', async () => {
  const here = remotePlace()
  const { directory, script } = withCheckpoint(here)
  const id = sbatch(here, '-a', '1-2', '--wrap', `[ $SLURM_ARRAY_TASK_ID = 1 ] && exit; ${script}`)
  await copiedBack(id)
  assert.equal(
    [status(here, id).keptRuns?.tasks, status(here, `${id}_1`).keptRuns],
    ['2', undefined],
  )
  assert.match(apply(here, `${id}[1]`).err, 'has no run that was discarded')
  for (const word of [`${id}[2]`, id]) {
    const { code, out } = apply(here, word)
    assert.equal([code, out.split('\n')[0]], [1, `job ${id}, task 2: partly applied`])
    const versions = readdirSync(here.directory).filter((name) => name.startsWith('resumed'))
    assert.equal(
      versions.map((name) => read(here, name)),
      ['epoch 40', 'none\n'],
    )
  }
  assert.equal(readdirSync(directory), ['last.pt'])
})

function withoutAgent(): Place {
  const here = remotePlace()
  const state = { XDG_STATE_HOME: `${here.directory}-state`, GRIDNODE_BATCH_HELPER: 'off' }
  return { ...here, env: { ...here.env, ...state } }
}

t(
  '[MISS-9] the rest of a partial copy-back is applied, and nothing is appended twice',
  async () => {
    const here = withoutAgent()
    put(join(here.directory, 'raw'), 'raw')
    const id = sbatch(here, '--wrap', 'echo run >>log; printf theirs >result; rm raw')
    await ended(id)
    const own = put(join(here.directory, 'result'), 'mine')
    const files = () => ['log', 'result', 'raw'].map((name) => read(here, name))
    assert.equal(attempt(here, [program, 'wait', id]).code, 79)
    assert.equal(status(here, id).taskRows[0]!.reason, 'results_not_applied')
    assert.equal([apply(here, id).code, files()], [1, ['run\n', 'mine', 'raw']])
    rmSync(own)
    assert.equal([apply(here, id).code, files()], [0, ['run\n', 'theirs', '']])
  },
)

t(
  '[MISS-9] an invalid run can be applied whatever its exit code, and all commands show why it failed',
  async () => {
    const here = remotePlace()
    const hidden = computed(put(join(ownHome(), 'elsewhere/rate'), '0.3'))
    let id = ''
    for (const code of [3, 0]) {
      id = sbatch(here, '--wrap', `cat ${hidden}; printf ${code} >result${code}; exit ${code}`)
      assert.equal(
        [attempt(here, [program, 'wait', id]).code, read(here, `result${code}`)],
        [code || 79, ''],
      )
      assert.equal([apply(here, id).code, read(here, `result${code}`)], [0, `${code}`])
    }
    for (const [flavour, line] of [
      ['slurm', `sacct -XnP -o ExitCode,Comment -j ${id}`],
      ['slurm', `scontrol show job ${id}`],
      ['torque', `qstat -f ${id}`],
      ['lsf', `bjobs -l ${id}`],
    ] as const) {
      const shown = run(
        place(dirname(here.directory), flavour, { node: home().directory, flavour }),
        line.split(' '),
      )
      assert.match(shown, /(^|ExitCode=|exit_status = |exit code )79\b/)
      assert.match(shown.replaceAll(/\s/g, ''), 'elsewhere/rate')
    }
    assert.match(
      run(here, ['squeue', '-h', '-t', 'all', '-o', '%T %k', '-j', id]),
      /^FAILED .*rate/,
    )
    assert.match(attempt(here, [program, 'wait', id]).err, 'elsewhere/rate')
  },
)
