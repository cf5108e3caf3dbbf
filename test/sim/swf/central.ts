// Schedulers that see every job on arrival, and use first come first served with EASY backfill,
// through the embedded executor's function. With several queues, each site's own jobs overtake
// pending guest jobs. One queue over all processors is the omniscient baseline for the market, and
// one over a site's processors is that site alone. Several queues need a function that assigns each
// job to one.

import { startable, type RunningTask } from '../../../node/scheduler/embedded/backfill.ts'
import type { TraceJob } from './workload.ts'

/** The outcome of a job. Times are relative to the start of the window. */
export interface Ran {
  readonly job: TraceJob
  readonly startMs: number
  readonly endMs: number
  /** The site where the job ran; undefined if the processors belong to no site. */
  readonly at?: number
  /** The amount that the home paid to the host, if the market has prices. */
  readonly paid?: bigint
}

export interface Running extends RunningTask {
  readonly endMs: number
  readonly interruptible?: { readonly startMs: number; readonly isPreempted?: boolean }
}

export interface Queue {
  readonly processors: number
  free: number
  /** In order of arrival. With several queues, guests come last. */
  readonly waiting: TraceJob[]
  running: readonly Running[]
}

/** Returns the queue that takes the job now, or undefined if none does yet. */
export type Choice = (job: TraceJob, queues: readonly Queue[], nowMs: number) => number | undefined

/** Lets other work start on a queue, or leave it, after jobs have arrived or finished there. */
export type AfterChange = (queue: Queue, at: number, nowMs: number) => void

/** Runs the jobs, in order of submission, on the given number of processors. */
export function runQueue(processors: number, jobs: readonly TraceJob[]): Ran[] {
  return runQueues([processors], jobs, () => 0).map(({ at: _, ...ran }) => ran)
}

export function runQueues(
  sizes: readonly number[],
  jobs: readonly TraceJob[],
  choose: Choice,
  afterChange?: AfterChange,
): Ran[] {
  const ran: Ran[] = []
  const queues = sizes.map((processors): Queue => ({
    processors,
    free: processors,
    waiting: [],
    running: [],
  }))
  const coming = jobs.toSorted((a, b) => a.submitMs - b.submitMs)
  let unplaced: TraceJob[] = []
  let next = 0
  const changed = new Set(queues.keys())
  const place = (job: TraceJob, nowMs: number): boolean => {
    const at = choose(job, queues, nowMs)
    if (at === undefined) return false
    changed.add(at)
    const { waiting } = queues[at]!
    const isOwn = queues.length > 1 && job.site === at
    const behind = isOwn ? waiting.findIndex((one) => one.site !== at) : -1
    waiting.splice(behind < 0 ? waiting.length : behind, 0, job)
    ran.push(...startMore(queues[at]!, nowMs).map((one) => ({ ...one, at })))
    return true
  }
  while (next < coming.length || queues.some(({ running }) => running.length > 0)) {
    const ends = queues.flatMap(({ running }) => running.map(({ endMs }) => endMs))
    const nowMs = ends.reduce(
      (least, endMs) => Math.min(least, endMs),
      coming[next]?.submitMs ?? Infinity,
    )
    for (const [at, queue] of queues.entries()) {
      if (endDue(queue, nowMs)) {
        changed.add(at)
        ran.push(...startMore(queue, nowMs).map((one) => ({ ...one, at })))
      }
    }
    for (; next < coming.length && coming[next]!.submitMs <= nowMs; next++) {
      unplaced.push(coming[next]!)
    }
    unplaced = unplaced.filter((job) => !place(job, nowMs))
    for (const at of changed) afterChange?.(queues[at]!, at, nowMs)
    changed.clear()
  }
  return ran
}

function endDue(queue: Queue, nowMs: number): boolean {
  const left = queue.running.filter(({ endMs }) => endMs > nowMs)
  const isSame = left.length === queue.running.length
  for (const { endMs, cores } of queue.running) if (endMs <= nowMs) queue.free += cores
  queue.running = left
  return !isSame
}

function startMore(queue: Queue, nowMs: number): Ran[] {
  const starts = startable({
    free: { cores: queue.free, memoryBytes: 0 },
    running: () => queue.running,
    queue: queue.waiting.map(({ cores, walltimeSeconds }) => ({
      cores,
      memoryBytes: 0,
      count: 1,
      walltimeMs: walltimeSeconds * 1_000,
    })),
    nowEpochMs: nowMs,
  })
  const ran: Ran[] = []
  for (let at = starts.length - 1; at >= 0; at--) {
    if (starts[at] !== 1) continue
    const [job] = queue.waiting.splice(at, 1) as [TraceJob]
    const endMs = nowMs + job.runMs
    queue.free -= job.cores
    const endsEpochMs = nowMs + job.walltimeSeconds * 1_000
    queue.running = [...queue.running, { cores: job.cores, memoryBytes: 0, endsEpochMs, endMs }]
    ran.push({ job, startMs: nowMs, endMs })
  }
  return ran
}
