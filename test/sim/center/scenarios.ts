// Lists the scheduling scenarios, with their default sizes and limits of CPU time.

import { arrayBehindStream, costOfWaiting, jobBehindBacklog, orderAfterRestart } from './backlog.ts'
import { runCenter } from './center.ts'
import type { Measure } from './measure.ts'
import { nativeRuns, windows } from './native-load.ts'
import type { RunOptions } from './new-sites.ts'
import { silenceDuringTask } from './silence.ts'
import { tailBehindLongJob, taskBehindReservation } from './stuck.ts'
import { replayTraces } from './traces.ts'

export interface Scenario extends Omit<RunOptions, 'seed'> {
  /** The unit of `size`. */
  readonly unit: string
  /** The number of seeds over which its results are averaged. Default: 1. */
  readonly seeds?: number
  readonly run: (options: RunOptions) => readonly Measure[] | Promise<readonly Measure[]>
}

const backlog = { size: 10_000, unit: 'jobs', cpuSecondsMax: 120 }
const small = { size: 8, unit: 'slots', cpuSecondsMax: 30 }
const longTask = { size: 24, unit: 'hours', cpuSecondsMax: 60 }

type Scenarios = Readonly<Record<string, Scenario>>

const queue: Scenarios = {
  order: { ...backlog, cpuSecondsMax: 240, run: orderAfterRestart },
  'behind-backlog': { ...backlog, run: jobBehindBacklog },
  'behind-stream': { ...small, run: arrayBehindStream },
  waiting: { ...backlog, run: (one) => costOfWaiting(one, 1) },
  'waiting-sizes': { ...backlog, run: (one) => costOfWaiting(one, 1_000) },
  tail: { ...small, run: tailBehindLongJob },
  reservation: { ...small, run: taskBehindReservation },
  'host-down': { ...longTask, run: (one) => silenceDuringTask(one, 'host') },
  'home-down': { ...longTask, run: (one) => silenceDuringTask(one, 'home') },
  partition: { ...longTask, run: (one) => silenceDuringTask(one, 'partition') },
  traces: { size: 3, unit: 'days', cpuSecondsMax: 120, run: replayTraces },
}

const native: Scenarios = Object.fromEntries(
  nativeRuns.map(({ name, run }) => [
    name,
    { size: 5, unit: 'days', cpuSecondsMax: 300, seeds: 8, run },
  ]),
)

/** Loaded on demand, because the other scenarios also run against commits without the estimator. */
const accuracy = () => import('./saved-wait.ts')

const savedWait: Scenarios = Object.fromEntries(
  (Object.keys(windows) as (keyof typeof windows)[]).flatMap((name) =>
    (['model', 'overflow'] as const).map((way): [string, Scenario] => [
      `saved-wait-${name}-${way}`,
      {
        size: way === 'model' ? 20 : 5,
        unit: 'days',
        cpuSecondsMax: 300,
        seeds: 8,
        run: async (one) => (await accuracy()).checkWindow(name, way, one),
      },
    ]),
  ),
)

export const scenarios: Scenarios = {
  center: { size: 12, unit: 'hours', cpuSecondsMax: 180, run: (one) => runCenter(one).measures },
  ...queue,
  ...native,
  ...savedWait,
  'saved-wait-random': {
    size: 100,
    unit: 'federations',
    cpuSecondsMax: 300,
    run: async (one) => (await accuracy()).checkRandomLoads(one),
  },
}

/** The scenarios that `queue` stands for. */
export const queueScenarios = Object.keys(queue)

export const groups: ReadonlyMap<string, readonly string[]> = new Map([
  ['queue', queueScenarios],
  ['native', Object.keys(native).filter((name) => name.endsWith('-last'))],
  ['native-in-order', Object.keys(native).filter((name) => name.endsWith('-in-order'))],
  ['native-limit', Object.keys(native).filter((name) => name.endsWith('-last-limit'))],
  [
    'saved-wait',
    [...Object.keys(savedWait).filter((name) => name.endsWith('-model')), 'saved-wait-random'],
  ],
  ['saved-wait-overflow', Object.keys(savedWait).filter((name) => name.endsWith('-overflow'))],
])
