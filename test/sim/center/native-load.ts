// Measures placement on busy clusters. Three sites replay real traces, and only a tenth of the jobs
// go through gridnode. Their waits are compared with those of the same jobs staying at home, and
// with the ideal of queuing everywhere at no cost.

import { seededRandom } from '../random.ts'
import type { GuestOrder } from '../swf/easy-scheduler.ts'
import { readWorkloads } from '../swf/replay.ts'
import { mean, quantile } from '../swf/results.ts'
import type { TraceJob } from '../swf/workload.ts'
import { goal, type Measure } from './measure.ts'
import { replayModel, type MixedLoad, type Replay } from './native-replay.ts'
import { hourMs, minuteMs, type NewSites, type RunOptions } from './new-sites.ts'
import { ampleCredit, fewerMessages, peakSeconds, tracePaths } from './traces.ts'

const dayMs = 24 * hourMs
/** Native jobs alone fill the queues first, and keep arriving after the last grid job. */
const [daysBefore, daysAfter] = [3, 7]
const gridPermille = 100

export const windows = {
  ctc: {
    paths: tracePaths.map(() => tracePaths[1]!),
    fromSeconds: [0, 10, 20].map((days) => peakSeconds[1]! + days * 86_400),
  },
  peak: { paths: tracePaths, fromSeconds: peakSeconds },
  median: { paths: tracePaths, fromSeconds: [16_670_250, 17_798_400, 4_060_800] },
}

const variants = [
  { way: 'native', guests: 'last', isAmple: true },
  { way: 'overflow', guests: 'last', isAmple: true },
  { way: 'native', guests: 'last', isAmple: false },
  { way: 'native', guests: 'in order', isAmple: true },
  { way: 'native', guests: 'in order', isAmple: false },
] as const

/** `size` is the number of days with grid jobs. `-limit` keeps the credit limit of a new site. */
export const nativeRuns = Object.entries(windows).flatMap(([name, window]) =>
  variants.map(({ way, guests, isAmple }) => ({
    name: `${way}-${name}-${guests.replace(' ', '-')}${isAmple ? '' : '-limit'}`,
    async run(options: RunOptions): Promise<Measure[]> {
      // The other scenarios also run against commits that have no hand-over.
      const { replayProduction } = await import('./native-production.ts')
      const load = loadOf(window, guests, options)
      const set = { ...fewerMessages, ...(isAmple && ampleCredit) }
      return measuresOf(load, replayProduction(load, options, set, way))
    },
  })),
)

export function loadOf(
  window: typeof windows.peak,
  guests: GuestOrder,
  { seed, size }: RunOptions,
): MixedLoad {
  const hours = (daysBefore + size + daysAfter) * 24
  const workloads = readWorkloads({ ...window, hours, ranks: [], hasUsers: true }, () => undefined)
  const random = seededRandom(seed, 'grid jobs')
  const chosen = workloads
    .flatMap(({ jobs }) => jobs)
    .filter(({ submitMs }) => submitMs >= daysBefore * dayMs)
    .filter(({ submitMs }) => submitMs < (daysBefore + size) * dayMs)
    .filter(() => random.bernoulli(gridPermille))
  return { workloads, gridJobs: new Set(chosen), guests, untilMs: hours * hourMs }
}

/** A job that has not started counts as starting at the end of the run, and as late. */
export function measuresOf(load: MixedLoad, ours: Replay & { sites: NewSites }): Measure[] {
  const [home, ideal] = [replayModel(load, 'at home'), replayModel(load, 'everywhere')]
  const grid = [...load.gridJobs]
  const times = grid.map(({ submitMs }) => submitMs)
  const [fromMs, toMs] = [Math.min(...times), Math.max(...times)]
  const native = load.workloads
    .flatMap(({ jobs }) => jobs)
    .filter((job) => !load.gridJobs.has(job) && job.submitMs >= fromMs && job.submitMs <= toMs)
  const pending = (run: Replay, jobs: readonly TraceJob[]): number =>
    jobs.filter((job) => !run.starts.has(job)).length
  const waits = (run: Replay, jobs = grid): number[] => jobs.map((job) => waitMinutes(run, job))
  const weighted = (run: Replay): number =>
    grid.reduce((sum, job) => sum + waitMinutes(run, job) * job.cores * job.runMs, 0)
  const percent = (has: (job: TraceJob) => boolean): number =>
    (100 * grid.filter(has).length) / grid.length
  const beside =
    (peerName: string, peer: Replay) =>
    (
      name: string,
      unit: string,
      of: (run: Replay) => number,
      boundBy: TraceJob[] = [],
    ): Measure => ({
      name,
      unit,
      value: of(ours),
      isLowerBound: pending(ours, boundBy) > 0,
      peer: { name: peerName, value: of(peer) },
    })
  const [besideHome, besideIdeal] = [beside('at home', home), beside('ideal model', ideal)]
  const relative = (name: string, jobs: TraceJob[]): Measure =>
    besideIdeal(name, '', (run) => mean(waits(run, jobs)) / mean(waits(home, jobs)), jobs)
  return [
    { name: 'grid jobs', unit: '', value: grid.length },
    besideHome('grid jobs not started', '', (run) => pending(run, grid)),
    besideHome('native jobs not started', '', (run) => pending(run, native)),
    besideHome('mean wait', 'min', (run) => mean(waits(run)), grid),
    besideHome('median wait', 'min', (run) => quantile(waits(run), 0.5), grid),
    besideHome('longest wait', 'min', (run) => quantile(waits(run), 1), grid),
    relative('mean wait, relative to home', grid),
    besideIdeal(
      'the same, weighted by core time',
      '',
      (run) => weighted(run) / weighted(home),
      grid,
    ),
    besideIdeal('over an hour later than at home', '%', (run) =>
      percent((job) => !run.starts.has(job) || waitMinutes(run, job) > waitMinutes(home, job) + 60),
    ),
    relative('mean wait of native jobs, relative', native),
    besideIdeal('run at another site', '%', (run) =>
      percent((job) => (run.starts.get(job)?.at ?? job.site) !== job.site),
    ),
    ...costsOf(ours.sites, grid),
  ]
}

export function waitMinutes({ starts, untilMs }: Replay, job: TraceJob): number {
  return Math.max(0, (starts.get(job)?.startMs ?? untilMs) - job.submitMs) / minuteMs
}

/** The time at gates includes that of the winners, and is a share of the grid jobs' core time. */
function costsOf({ machines, time, calls }: NewSites, grid: readonly TraceJob[]): Measure[] {
  const jobs = grid.length
  const usedMs = grid.reduce((sum, job) => sum + job.cores * job.runMs, 0)
  const lostMs = machines
    .flatMap(({ scheduler }) => scheduler.gates.waits)
    .reduce((sum, { cores, fromMs, end }) => sum + cores * ((end?.atMs ?? time.now()) - fromMs), 0)
  return [
    {
      name: 'core time lost at gates',
      unit: '%',
      value: (100 * lostMs) / Math.max(1, usedMs),
      peer: goal(0.5),
    },
    ...(['submissions', 'cancellations', 'tests'] as const).map((kind) => ({
      name: `${kind} per job`,
      unit: '',
      value: machines.reduce((sum, { scheduler }) => sum + scheduler.commands[kind], 0) / jobs,
    })),
    { name: 'calls for bids per job', unit: '', value: calls() / jobs },
  ]
}
