// Replays a workload like the ideal model of native-replay.ts, but fast enough for millions of jobs:
// schedulers run in cycles, plan with a coarser resolution, and see only the head of their queues.
//
// Invariants: every job that fits its home starts exactly once, and no site exceeds its cores.

import { backfilled, testedMax } from '../../swf/conservative-backfill.ts'
import type { TraceJob } from '../../swf/workload.ts'
import type { MixedLoad, Replay, Start } from '../native-replay.ts'

/** The default of `bf_interval`. */
const cycleMs = 30_000

interface Queue {
  readonly jobs: TraceJob[]
  /** The waiting jobs before `next`. */
  head: TraceJob[]
  next: number
}

interface Site {
  readonly at: number
  readonly processors: number
  coresFree: number
  isChanged: boolean
  readonly own: Queue
  readonly guests: Queue
  /** The cores in use, by the cycle in which their time limits end. */
  readonly planned: Map<number, number>
}

/** Hosts serve guests last. Runs until all jobs have started. */
export function replayInCycles(load: Pick<MixedLoad, 'workloads' | 'gridJobs'>): Replay {
  const starts = new Map<TraceJob, Start>()
  const sites = load.workloads.map(({ processors }, at): Site => ({
    at,
    processors,
    coresFree: processors,
    isChanged: false,
    own: { jobs: [], head: [], next: 0 },
    guests: { jobs: [], head: [], next: 0 },
    planned: new Map(),
  }))
  const arrivals = load.workloads
    .flatMap(({ jobs, processors }) => jobs.filter(({ cores }) => cores <= processors))
    .sort((a, b) => a.submitMs - b.submitMs)
  const ends = new Map<number, (() => void)[]>()
  let [cycle, arrived] = [0, 0]

  const start = (site: Site, job: TraceJob): void => {
    // Rounding to the nearest cycle preserves the load.
    const end = cycle + Math.max(1, Math.round(job.runMs / cycleMs))
    const limit = plannedEnd(cycle, job)
    const take = (cores: number): void => {
      const planned = (site.planned.get(limit) ?? 0) + cores
      if (planned === 0) site.planned.delete(limit)
      else site.planned.set(limit, planned)
      site.coresFree -= cores
      site.isChanged = true
    }
    take(job.cores)
    if (!ends.has(end)) ends.set(end, [])
    ends.get(end)!.push(() => take(-job.cores))
    starts.set(job, { startMs: cycle * cycleMs, endMs: end * cycleMs, at: site.at })
    if (site.at !== job.site) sites[job.site]!.isChanged = true
  }

  const headOf = (queue: Queue): TraceJob[] => {
    queue.head = queue.head.filter((job) => !starts.has(job))
    while (queue.head.length < testedMax && queue.next < queue.jobs.length) {
      const job = queue.jobs[queue.next++]!
      if (!starts.has(job)) queue.head.push(job)
    }
    return queue.head
  }

  const schedule = (site: Site, withGuests: boolean): void => {
    while (site.coresFree > 0) {
      const own = headOf(site.own)
      const guests = withGuests && own.length < testedMax ? headOf(site.guests) : []
      if (withGuests && !guests.some(({ cores }) => cores <= site.coresFree)) return
      const queue = [...own, ...guests]
      const chosen = backfilled(
        { coresFree: site.coresFree, nowEpochMs: cycle * cycleMs },
        () => [...site.planned].map(([end, cores]) => ({ cores, endsEpochMs: end * cycleMs })),
        queue.map((job) => ({ cores: job.cores, walltimeMs: limitCycles(job) * cycleMs })),
      )
      for (const at of chosen) start(site, queue[at]!)
      if (chosen.length === 0 || queue.length < testedMax) return
    }
  }

  for (; starts.size < arrivals.length; cycle++) {
    for (const end of ends.get(cycle) ?? []) end()
    ends.delete(cycle)
    for (; (arrivals[arrived]?.submitMs ?? Infinity) <= cycle * cycleMs; arrived++) {
      const job = arrivals[arrived]!
      for (const site of load.gridJobs.has(job) ? sites : [sites[job.site]!]) {
        if (job.cores <= site.processors)
          site[site.at === job.site ? 'own' : 'guests'].jobs.push(job)
        site.isChanged = true
      }
    }
    const changed = sites.filter((site) => site.isChanged)
    for (const site of changed) site.isChanged = false
    // A job that can start at home does not leave.
    for (const site of changed) schedule(site, false)
    for (const site of changed) schedule(site, true)
  }
  return { starts, untilMs: cycle * cycleMs }
}

function limitCycles({ walltimeSeconds }: TraceJob): number {
  return Math.ceil((walltimeSeconds * 1_000) / cycleMs)
}

/** Rounds by at most a sixteenth of the limit, so that a plan has few distinct times. */
function plannedEnd(cycle: number, job: TraceJob): number {
  const resolution = 2 ** Math.max(0, Math.floor(Math.log2(limitCycles(job) / 8)))
  return Math.round((cycle + limitCycles(job)) / resolution) * resolution
}
