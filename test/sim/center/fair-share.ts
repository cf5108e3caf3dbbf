// An ideal central scheduler with fair share and EASY backfill. It sees every job and every core at
// once and has no latency, but knows only the requested walltimes. The next task belongs to the
// user with the least usage, and is that user's oldest. Usage has a half-life of a week, and a
// running task counts with its whole walltime.
//
// Invariant: no cluster uses more cores than it has, and backfill never delays the first task.

import type { Ran } from '../swf/central.ts'
import type { TraceJob } from '../swf/workload.ts'

interface Cluster {
  free: number
  running: Ran[]
}

interface Waiting {
  readonly job: TraceJob
  tasks: number
}

/** Where and when the first pending task starts at the latest, and the cores left beside it. */
interface Reservation {
  readonly cluster: Cluster
  readonly startMs: number
  readonly spare: number
}

const halfLifeMs = 7 * 86_400_000

/** Returns one entry per task. A task runs within one cluster; `sizes` has the cores of each. */
export function runFairShare(sizes: readonly number[], jobs: readonly TraceJob[]): Ran[] {
  const clusters = sizes.map((free): Cluster => ({ free, running: [] }))
  const coming = jobs.toSorted((a, b) => a.submitMs - b.submitMs)
  const usage = new Map<string | undefined, number>()
  const ran: Ran[] = []
  let waiting: Waiting[] = []
  let [nowMs, next] = [0, 0]
  const usageOf = ({ job }: Waiting): number => usage.get(job.user) ?? 0
  // Weighting later usage more is equivalent to decaying all earlier usage.
  const charge = ({ job, startMs }: Ran, ms: number): void => {
    const weight = 2 ** (startMs / halfLifeMs)
    usage.set(job.user, (usage.get(job.user) ?? 0) + job.cores * ms * weight)
  }
  const start = (one: Waiting, cluster: Cluster): void => {
    const { job } = one
    const task = { job, startMs: nowMs, endMs: nowMs + job.runMs, at: clusters.indexOf(cluster) }
    cluster.free -= job.cores
    cluster.running.push(task)
    ran.push(task)
    charge(task, job.walltimeSeconds * 1_000)
    if (--one.tasks === 0) waiting = waiting.filter((other) => other !== one)
  }
  const startOne = (): boolean => {
    waiting.sort((a, b) => usageOf(a) - usageOf(b) || a.job.submitMs - b.job.submitMs)
    const tightestFirst = clusters.toSorted((a, b) => a.free - b.free)
    let reservation: Reservation | undefined
    for (const one of waiting) {
      const cluster = tightestFirst.find((each) => mayStart(one.job, each, reservation, nowMs))
      if (cluster) {
        start(one, cluster)
        return true
      }
      reservation ??= reserve(one.job, clusters)
    }
    return false
  }
  for (;;) {
    const running = clusters.flatMap((cluster) => cluster.running)
    nowMs = Math.min(coming[next]?.submitMs ?? Infinity, ...running.map(({ endMs }) => endMs))
    if (nowMs === Infinity) return ran
    for (const task of running.filter(({ endMs }) => endMs <= nowMs)) {
      const cluster = clusters[task.at!]!
      cluster.free += task.job.cores
      cluster.running = cluster.running.filter((other) => other !== task)
      charge(task, task.job.runMs - task.job.walltimeSeconds * 1_000)
    }
    for (; coming[next]?.submitMs === nowMs; next++) {
      waiting.push({ job: coming[next]!, tasks: coming[next]!.tasks ?? 1 })
    }
    while (startOne());
  }
}

function mayStart(
  { cores, walltimeSeconds }: TraceJob,
  cluster: Cluster,
  reservation: Reservation | undefined,
  nowMs: number,
): boolean {
  if (cores > cluster.free) return false
  if (reservation?.cluster !== cluster) return true
  return nowMs + walltimeSeconds * 1_000 <= reservation.startMs || cores <= reservation.spare
}

function reserve({ cores }: TraceJob, clusters: readonly Cluster[]): Reservation | undefined {
  const limitMs = ({ job, startMs }: Ran): number => startMs + job.walltimeSeconds * 1_000
  let earliest: Reservation | undefined
  for (const cluster of clusters) {
    let [spare, startMs] = [cluster.free - cores, 0]
    for (const task of cluster.running.toSorted((a, b) => limitMs(a) - limitMs(b))) {
      if (spare >= 0 && limitMs(task) > startMs) break
      spare += task.job.cores
      startMs = limitMs(task)
    }
    if (spare >= 0 && startMs < (earliest?.startMs ?? Infinity)) {
      earliest = { cluster, startMs, spare }
    }
  }
  return earliest
}
