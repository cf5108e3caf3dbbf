// Tests a job's usage, advice, savings and cost calculation, from the host's measurements to the text.

import { costTerms } from '../../../../node/console/page/jobs/cost-terms.ts'
import { adviceLineOf } from '../../../../node/views/jobs/job-usage.ts'
import { jobDetail } from '../../../../node/views/jobs/job-view.ts'
import { openOverview } from '../../../../node/views/jobs/overview.ts'
import { publicDetail } from '../../../../node/views/jobs/visibility.ts'
import { adviceText, usageSections, withRunning } from '../../../../protocol/api/text/usage-text.ts'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import { rangesValues } from '../../../../protocol/base/ranges.ts'
import { mebibyte, microcredits } from '../../../../protocol/base/units.ts'
import { archiveJob, type FinishedJob } from '../../../../protocol/machine/home/archive/move-job.ts'
import { taskKey } from '../../../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../../../protocol/rules/jobs/job.ts'
import type { TaskMetrics } from '../../../../protocol/rules/jobs/metrics/task-metrics.ts'
import { assert, suite } from '../../../harness.ts'
import {
  capacity,
  carry,
  commit,
  dispatch,
  federation,
  hostTranches,
  pass,
  submitJob,
  takeAll,
  untilHeardMs,
  view,
  within,
} from '../../../protocol/machine/pair.ts'
import { jobWith } from '../../../sim/actors/users.ts'

const t = suite('used of requested')

interface Run extends TaskMetrics {
  readonly seconds?: number
  readonly how?: 'exited' | 'memory' | 'walltime'
  readonly exitCode?: number
}

const idle: Run = { cpuMs: 2_880, memoryBytesPeak: 133 * mebibyte }
const array = { array: 1, tasks: '1-20' }
const plenty = microcredits(10n ** 12n)
const tariff = {
  task: microcredits(1_000n),
  coreHour: microcredits(2_000_000n),
  gibHour: microcredits(1_000_000n),
  gpuHour: microcredits(100_000_000n),
  speedPermille: 1_000,
  loadFactorMaxPermille: 1_000,
}

/** By default, a task requests 4 cores, 3 GiB and 12 hours, and runs for 36 seconds. */
function finish(runOf: (task: number) => Run, request: Partial<JobDocument> = {}) {
  const [world, ...sites] = federation(2, [
    {},
    { tariff, credit: { defaultLimit: plenty, limits: new Map() } },
  ])
  const [home, host] = [sites[0]!, sites[request.place === 'home' ? 0 : 1]!]
  const more = {
    abilities: ['gpus', 'nodes'] as const,
    nodesTotal: 2,
    gpusTotal: 8,
    gpusFree: 8,
    licences: [],
    queues: [],
    attributes: [],
  }
  const large = capacity({
    coresTotal: 80,
    coresFree: 80,
    memoryMibTotal: 2 ** 17,
    memoryMibFree: 2 ** 17,
    more,
  })
  dispatch(world, host, { kind: 'capacityObserved', capacity: large })
  pass(world, untilHeardMs)
  const job = jobWith({
    cores: 4,
    memory_mib: 3_072,
    walltime_seconds: 43_200,
    budget: plenty,
    place: 'remote',
    // A quick failure is then final at once [FAIL-4].
    rerun: 0,
    ...request,
  })
  submitJob(world, home, job)
  for (let next; (next = hostTranches(host).find(({ open }) => open > 0));) {
    const tranche = next.id
    dispatch(world, host, { kind: 'trancheStaged', tranche })
    dispatch(world, host, { kind: 'trancheSubmitted', tranche, localId: '1' })
    const startedEpochMs = world.nowMs
    world.nowMs += 40_000
    for (const task of rangesValues(next.tasks)) {
      const { seconds = 36, ...run } = runOf(task)
      const endedEpochMs = startedEpochMs + seconds * 1_000
      const status = {
        kind: 'ended',
        how: 'exited',
        exitCode: 0,
        startedEpochMs,
        endedEpochMs,
        ...run,
      } as const
      dispatch(world, host, { kind: 'tasksObserved', tasks: [{ tranche, task, status }] })
      dispatch(world, host, {
        kind: 'taskCollected',
        tranche,
        task,
        tree: sha256Hex('tree'),
        treeBytes: 1,
        missing: [],
      })
    }
    carry(world)
    takeAll(world, home)
  }
  const record = view(home).get('jobs', job.id)!
  return { world, home, record, detail: jobDetail(home.tables, record) }
}

t('the savings equal the difference to a run with the recommended request', () => {
  const { detail, home, record } = finish(() => idle)
  const smaller = finish(() => idle, { cores: 1, memory_mib: 256, walltime_seconds: 300 }).detail
  assert.equal(
    adviceLineOf(home.tables, record.id),
    'used 2% of 4 cores; next time: --cores 1 --memory 256M --walltime 5m',
  )
  assert.equal(
    BigInt(detail.usage!.advice!.savings!.amount),
    BigInt(detail.spent) - BigInt(smaller.spent),
  )
  assert.match(adviceText(detail), 'would have saved 0.09 cr of 0.11 cr.')
  assert.equal(adviceText(smaller), 'The request fits.')
  const refunded = jobDetail(home.tables, { ...record, refunded: record.spent })
  assert.equal(refunded.usage!.advice!.savings!.amount, '0')
})

t('the mail reports a peak above the memory request', () => {
  const { home, record } = finish(() => idle, { memory_mib: 100 })
  assert.equal(
    adviceLineOf(home.tables, record.id),
    'used 133% of 100 MiB of memory; next time: --memory 256M',
  )
})

t('a partial value is never shown as an upper bound', () => {
  const { detail } = finish(() => ({ cpuMs: 1, partial: ['cpu'] }))
  assert.equal(usageSections(detail)[0]!.rows[0]!.used!.max.text, '>= 0 cores (0%)')
})

t('a job with one waiting core per busy GPU gets no note about idle cores', () => {
  const { detail } = finish(() => ({ ...idle, gpuPercent: 95 }), { gpus: 4 })
  assert.ok(!adviceText(detail).includes('idle'))
})

t('a free job saves core-hours', () => {
  const { detail } = finish(() => idle, { place: 'home' })
  assert.match(adviceText(detail), 'saved 0.03 core-hours and 0.03 GiB-hours.')
  assert.equal(costTerms(detail), [])
})

t('GPUs have their own term in the cost, and fewer cores do not save their price', () => {
  const { detail, home, record } = finish(() => ({ ...idle, gpuPercent: 3 }), { gpus: 1 })
  assert.equal(
    costTerms(detail).map(({ calculation, amount }) => [calculation, amount]),
    [
      ['1 task × 0.001 cr per task', 1_000n],
      ['4 cores × 36s × 2.00 cr per core-hour', 80_000n],
      ['3 GiB × 36s × 1.00 cr per GiB-hour', 30_000n],
      ['1 GPU × 36s × 100.00 cr per GPU-hour', 1_000_000n],
    ],
  )
  assert.equal([detail.spent, detail.usage!.advice!.savings!.amount], ['1111000', '87500'])
  assert.match(adviceLineOf(home.tables, record.id), 'used 3% of 1 GPU')
})

const early: Run = { ...idle, seconds: 1, exitCode: 1 }
const cases: readonly [string, (task: number) => Run, Partial<JobDocument>, string, string?][] = [
  ['a job that failed', () => ({ ...idle, exitCode: 1 }), {}, 'incomplete'],
  ['an array that mostly failed', (task) => (task > 5 ? early : idle), array, 'incomplete'],
  [
    'a job above its memory request',
    () => idle,
    { memory_mib: 100 },
    'over_memory',
    '--memory 256M',
  ],
  [
    'a job with one core per GPU',
    () => idle,
    { gpus: 4 },
    'oversized',
    '--memory 256M --walltime 5m',
  ],
  [
    'a job that feeds two GPUs with 1.5 cores',
    () => ({ cpuMs: 54_000 }),
    { cores: 8, gpus: 2 },
    'oversized',
    '--cores 4 --memory 3G --walltime 5m',
  ],
  ['a very short job', () => ({ ...idle, seconds: 1 }), {}, 'too_short'],
  ['an unmeasured job', () => ({}), { walltime_seconds: 300 }, 'unmeasured'],
  [
    'a partly measured job',
    () => ({ ...idle, partial: ['cpu', 'memory'] }),
    {},
    'oversized',
    '--walltime 5m',
  ],
  ['a half-measured array', (task) => (task % 2 ? idle : {}), array, 'oversized', '--walltime 5m'],
  [
    'a serial job with unknown memory',
    () => ({ cpuMs: 37_000 }),
    {},
    'oversized',
    '--cores 1 --memory 3G --walltime 5m',
  ],
  [
    'an array whose largest task failed',
    (task) =>
      task === 7 ? { cpuMs: 100_000, memoryBytesPeak: 1_200 * mebibyte, exitCode: 1 } : idle,
    array,
    'oversized',
    '--memory 1536M --walltime 5m',
  ],
  ['a job that ran out of memory', () => ({ ...idle, how: 'memory' }), {}, 'killed', '--memory 6G'],
  [
    'an array with a timeout',
    (task) => (task === 7 ? { how: 'walltime' } : idle),
    array,
    'killed',
    '--walltime 24h',
  ],
  [
    'a job that nearly timed out',
    () => ({}),
    { walltime_seconds: 38 },
    'near_limit',
    '--walltime 5m',
  ],
]
for (const [name, runOf, request, verdict, options] of cases) {
  t(`${name} gets ${options ?? 'no advice'}`, () => {
    const { usage } = finish(runOf, request).detail
    assert.equal([usage!.verdict, usage!.advice?.options], [verdict, options])
  })
}

t('an unfinished or partly cancelled array gets no smaller request', () => {
  const { home, record } = finish(() => idle, array)
  for (const job of [
    { ...record, state: { kind: 'open' } as const },
    { ...record, cancelled: 1 },
  ]) {
    assert.equal(jobDetail(home.tables, job).usage!.advice, undefined)
  }
})

t('the median and maximum follow requeued tasks, and are stored in the archive', () => {
  const { world, home, record } = finish((task) => ({ memoryBytesPeak: task * 1_024 }), array)
  const overview = openOverview(home.tables, home.name)
  const memory = () => overview.profileOf(record.id).finished.memoryBytes
  const all = { tasks: 20, median: 10_240, max: 20_480 }
  assert.equal(memory(), all)
  for (const state of ['waiting', 'done'] as const) {
    const [draft, key] = [view(home), taskKey(record.id, 20)]
    draft.put('homeTasks', key, { ...draft.get('homeTasks', key)!, state })
    overview.writing(draft.writes())
    commit(home, draft.writes())
    assert.equal(memory(), state === 'done' ? all : { ...all, tasks: 19, max: 19_456 })
  }
  within(world, home, (turn) => archiveJob(turn, record as FinishedJob))
  assert.equal(view(home).get('archivedJobs', record.id)!.profile!.finished.memoryBytes, all)
  assert.equal(openOverview(home.tables, home.name).profileOf(record.id).finished.memoryBytes, all)
})

t('running tasks are shown separately, with their coverage', () => {
  const { detail } = finish(() => idle, array)
  const samples = [1, 2, 4].map((cores) => ({
    cpuMs: cores * 9_000,
    elapsedMs: 9_000,
    partial: ['cpu'] as const,
  }))
  const live = withRunning({ ...detail, tasks: { ...detail.tasks, running: 5 } }, samples, 0)
  const { title, rows, notes } = usageSections(live)[1]!
  assert.equal(
    [title, rows[0]!.used!.median.text, rows[0]!.used!.max.text, rows[1]!.used, notes[0]],
    [
      '5 running tasks',
      '>= 2 cores (50%)',
      '>= 4 cores (100%)',
      undefined,
      'Measured CPU in 3, time in 3 of the 5 tasks.',
    ],
  )
})

t(
  'a job on several nodes keeps its layout, and learns of idle cores only if all were measured',
  () => {
    const chunks = [{ nodes: 2, cores: 2, memory_mib: 1_536, gpus: 0 }]
    const whole = finish(() => ({ ...idle, partial: [] }), { chunks }).detail
    assert.equal(whole.usage!.advice!.options, '--walltime 5m')
    assert.match(adviceText(whole), 'request fewer cores or nodes')
    assert.ok(!adviceText(finish(() => idle, { chunks }).detail).includes('idle'))
  },
)

t('users who may not read the script get the measurements without the advice', () => {
  assert.equal(Object.keys(publicDetail(finish(() => idle).detail).usage!), ['finished'])
})
