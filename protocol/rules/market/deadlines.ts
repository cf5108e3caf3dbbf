// Decides which sites can still meet a job's deadline and latest start time. A task is assumed to
// use its full walltime at the site's speed, as in AWARD-1.

import type { Constraints } from '../jobs/constraints.ts'
import { unknownWaitSeconds } from './queue-wait.ts'

export interface Times {
  /** Time by which all tasks must finish; Infinity if unconstrained. */
  readonly endMs: number
  /** Time by which all tasks must start; Infinity if unconstrained. */
  readonly startMs: number
  readonly walltimeSeconds: number
}

/** Margin between the award and the start, for messages, staging and the host's scheduler. */
export const reserveMs = 15_000

/** Returns a job's time constraints, or undefined if it has none. */
export function timesOf(
  job: Pick<Constraints, 'deadline_ms' | 'start_by_ms'> & { readonly walltime_seconds: number },
): Times | undefined {
  const { deadline_ms: end = 0, start_by_ms: start = 0, walltime_seconds: walltimeSeconds } = job
  if (end === 0 && start === 0) return undefined
  return { endMs: end || Infinity, startMs: start || Infinity, walltimeSeconds }
}

export function runMs(walltimeSeconds: number, speedPermille: number): number {
  return Math.ceil((walltimeSeconds * 1_000_000) / speedPermille)
}

/** [AWARD-6] Returns the latest time at which a site of this speed may start a task. */
export function latestStart({ endMs, startMs, walltimeSeconds }: Times, speed: number): number {
  return Math.min(startMs, endMs - runMs(walltimeSeconds, speed) - reserveMs)
}

export interface TimedCapacity {
  readonly slots: number
  readonly queueSlots: number
  /** Maximum wait until a queue slot starts its task. */
  readonly queueSeconds: number
  readonly speedPermille: number
}

/** [AWARD-6] A task may try its own home's queue despite an unknown wait. LATE-1 ends the attempt. */
export function capacityAtHome(capacity: TimedCapacity): TimedCapacity {
  return capacity.queueSeconds < unknownWaitSeconds ? capacity : { ...capacity, queueSeconds: 0 }
}

/** [AWARD-6] Returns the slots of a site that can start their first task in time. */
export function capacityInTime(
  times: Times,
  capacity: TimedCapacity,
  nowMs: number,
): { readonly slots: number; readonly queueSlots: number } {
  const latest = latestStart(times, capacity.speedPermille)
  return {
    slots: nowMs <= latest ? capacity.slots : 0,
    queueSlots: nowMs + capacity.queueSeconds * 1_000 <= latest ? capacity.queueSlots : 0,
  }
}

/** Returns how many tasks a site can start in time, running them consecutively in its slots. */
export function tasksInTime(times: Times, capacity: TimedCapacity, nowMs: number): number {
  const { slots, queueSlots } = capacityInTime(times, capacity, nowMs)
  const left = latestStart(times, capacity.speedPermille) - nowMs
  if (slots + queueSlots === 0) return 0
  if (left === Infinity) return Infinity
  const run = runMs(times.walltimeSeconds, capacity.speedPermille)
  const [later, queuedLater] = [left, left - capacity.queueSeconds * 1_000].map(
    (ms) => 1 + Math.floor(Math.max(0, ms) / run),
  ) as [number, number]
  return slots * later + queueSlots * queuedLater
}
