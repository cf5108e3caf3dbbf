// Manages the bookings of the embedded executor: the cores and memory that it keeps free for
// rentals that have not started [RENT-7]. Pure.
//
// Invariants: a booking is accepted only if it fits beside all running tasks and other bookings, by
// their walltimes. Its tasks then start on time without another check, so they may overlap with the
// grace period of a task that ignores SIGTERM.

import { formatBytes } from '../../../protocol/base/units.ts'
import { lateStartMs } from '../../../protocol/rules/market/bookings.ts'
import type { Submission, SubmitRefusal } from '../driver.ts'
import { fits, freeDuring, profileOf, times, type Need, type Span } from './profile.ts'
import type { Task, TaskQueue, Tranche } from './queue.ts'

/** Timers do not follow changes of the wall clock, so a long wait is split. */
const waitMsMax = 10_000

/** Returns why a rental cannot be booked, or undefined if it can. */
export function bookingRefusal(
  taskQueue: TaskQueue,
  submission: Submission,
  { nowEpochMs, offered }: { readonly nowEpochMs: number; readonly offered: Iterable<Task> },
): SubmitRefusal | undefined {
  if (submission.startsEpochMs === undefined) return undefined
  if (isMissed(submission, nowEpochMs)) {
    return { reason: 'refused', words: 'the start of the rental has passed' }
  }
  const offeredPools = new Set([...offered].map(({ tranche }) => tranche.pool))
  const running = [...taskQueue.running].map(({ tranche, status }) => {
    // A supervisor may be starting an offered task in this slot right now.
    const isKnown = status.kind === 'running' && !offeredPools.has(tranche.pool)
    const gateMs = (tranche.submission.gateSeconds ?? 0) * 1_000
    const startedEpochMs = isKnown ? status.startedEpochMs : nowEpochMs + gateMs
    const span = spanOf(tranche.submission, 1, tranche.submission.startsEpochMs ?? startedEpochMs)
    return { ...span, startsEpochMs: Math.min(span.startsEpochMs, nowEpochMs) }
  })
  const total = { cores: taskQueue.coresTotal, memoryBytes: taskQueue.memoryBytesTotal }
  const profile = profileOf(total, [...running, ...bookingsOf(taskQueue, nowEpochMs, 0)])
  const wanted = spanOf(submission, submission.tasks.length, submission.startsEpochMs)
  const free = freeDuring(profile, wanted)
  if (fits(free, wanted) > 0) return undefined
  const words = `the rental needs ${describe(wanted)}, but only ${describe(free)} are free then`
  return { reason: 'full', words }
}

/** Returns the bookings, each extended by the grace period. */
export function bookingsOf(taskQueue: TaskQueue, nowEpochMs: number, graceSeconds: number): Span[] {
  return openBookings(taskQueue, nowEpochMs).map(({ submission, queued }) => {
    const span = spanOf(submission, queued.size, submission.startsEpochMs!)
    return { ...span, endsEpochMs: span.endsEpochMs + graceSeconds * 1_000 }
  })
}

/** Returns the booked tasks whose start has come. */
export function dueTasks(taskQueue: TaskQueue, nowEpochMs: number): Task[] {
  return openBookings(taskQueue, nowEpochMs).flatMap(({ submission, queued }) =>
    submission.startsEpochMs! <= nowEpochMs ? [...queued] : [],
  )
}

/** Returns the start of the next booking, or Infinity if there is none. */
export function nextBookingEpochMs(taskQueue: TaskQueue, nowEpochMs: number): number {
  return openBookings(taskQueue, nowEpochMs).reduce(
    (first, { submission }) => Math.min(first, submission.startsEpochMs!),
    Infinity,
  )
}

/** Returns the delay until the bookings must be checked again, or undefined if there are none. */
export function bookingWaitMs(taskQueue: TaskQueue, nowEpochMs: number): number | undefined {
  const waitMs = nextBookingEpochMs(taskQueue, nowEpochMs) - nowEpochMs
  return waitMs === Infinity ? undefined : Math.max(0, Math.min(waitMs, waitMsMax))
}

/** Returns the whole seconds of a rental that have passed. A late start does not move its end. */
export function rentalElapsedMs({ startsEpochMs }: Submission, nowEpochMs: number): number {
  return startsEpochMs === undefined ? 0 : Math.floor((nowEpochMs - startsEpochMs) / 1_000) * 1_000
}

/** A missed rental stays queued until the daemon cancels it, but occupies nothing. */
function openBookings({ booked }: TaskQueue, nowEpochMs: number): Tranche[] {
  return [...booked].filter(({ submission }) => !isMissed(submission, nowEpochMs))
}

/** [RENT-11] */
function isMissed({ startsEpochMs, resources }: Submission, nowEpochMs: number): boolean {
  return nowEpochMs - startsEpochMs! >= Math.min(lateStartMs, resources.walltimeSeconds * 1_000)
}

function spanOf({ resources }: Submission, count: number, startsEpochMs: number): Span {
  return {
    ...times(count, { cores: resources.coresPerTask, memoryBytes: resources.memoryBytesPerTask }),
    startsEpochMs,
    endsEpochMs: startsEpochMs + resources.walltimeSeconds * 1_000,
  }
}

function describe({ cores, memoryBytes }: Need): string {
  const count = Math.max(0, cores)
  const memory = formatBytes(Math.max(0, memoryBytes))
  return `${count} ${count === 1 ? 'core' : 'cores'} and ${memory} of memory`
}
