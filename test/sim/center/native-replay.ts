// Replays a workload in a model without daemons. Most of its jobs are native: they go only to their
// site's scheduler. The others are the grid jobs.

import { easyScheduler, type GuestOrder } from '../swf/easy-scheduler.ts'
import type { TraceJob, Workload } from '../swf/workload.ts'
import { virtualTime } from '../virtual-time.ts'

export interface MixedLoad {
  readonly workloads: readonly Pick<Workload, 'processors' | 'jobs'>[]
  readonly gridJobs: ReadonlySet<TraceJob>
  readonly guests: GuestOrder
  readonly untilMs: number
}

export interface Start {
  readonly startMs: number
  readonly at: number
  /** Set if the replay has rounded the run time. */
  readonly endMs?: number
}

export interface Replay {
  /** It lacks the jobs that have not started by `untilMs`. */
  readonly starts: ReadonlyMap<TraceJob, Start>
  readonly untilMs: number
}

/** `everywhere` is the ideal: a job queues at all sites, and the losers vanish at no cost. */
export function replayModel(load: MixedLoad, model: 'at home' | 'everywhere'): Replay {
  const { workloads, gridJobs, guests, untilMs } = load
  const time = virtualTime(0)
  const starts = new Map<TraceJob, Start>()
  const unused = { runMs: () => 0, started: () => undefined, ended: () => undefined }
  const schedulers = workloads.map(({ processors: cores }) => {
    const size = { cores, memoryMib: cores * 1_024, walltimeSecondsMax: Infinity }
    return easyScheduler({ ...unused, time, size, guests, reservesForAll: true })
  })
  const submit = (job: TraceJob): void => {
    const hosts = model === 'everywhere' && gridJobs.has(job) ? workloads.keys() : []
    const cancels: (() => void)[] = []
    for (const at of new Set([job.site, ...hosts])) {
      if (starts.has(job) || job.cores > workloads[at]!.processors) continue
      const run = (): number => {
        if (starts.has(job)) return 0
        starts.set(job, { startMs: time.now(), at })
        time.after(0, () => cancels.forEach((cancel) => cancel()))
        return job.runMs
      }
      cancels.push(schedulers[at]!.submitNative({ ...job, guest: at !== job.site }, run))
    }
  }
  for (const job of workloads.flatMap(({ jobs }) => jobs)) {
    time.after(job.submitMs, () => submit(job))
  }
  time.runUntil(untilMs)
  return { starts, untilMs }
}
