// Decides which sites can still run a task by the times that its owner has set. A task counts with
// its whole walltime at the speed of the site, as in AWARD-1.

import type { Constraints } from '../jobs/constraints.ts'

export interface Times {
  /** Every task has ended by then; Infinity: whenever. */
  readonly endMs: number
  /** Every task has started by then; Infinity: whenever. */
  readonly startMs: number
  readonly walltimeSeconds: number
}

/** Between the award and the start lie messages, staging and the host's scheduler. */
export const reserveMs = 15_000

/** Undefined: the job may start and end whenever. */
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

/** [AWARD-6] The last moment at which a site of this speed may start a task. */
export function latestStart({ endMs, startMs, walltimeSeconds }: Times, speed: number): number {
  return Math.min(startMs, endMs - runMs(walltimeSeconds, speed) - reserveMs)
}

export interface TimedRoom {
  readonly slots: number
  readonly queueSlots: number
  /** When a queue slot would start its task at the latest. */
  readonly queueSeconds: number
  readonly speedPermille: number
}

/** [AWARD-6] The slots of a site that start their first task in time. */
export function roomInTime(
  times: Times,
  room: TimedRoom,
  nowMs: number,
): { readonly slots: number; readonly queueSlots: number } {
  const latest = latestStart(times, room.speedPermille)
  return {
    slots: nowMs <= latest ? room.slots : 0,
    queueSlots: nowMs + room.queueSeconds * 1_000 <= latest ? room.queueSlots : 0,
  }
}

/** How many tasks a site can start in time, one after the other in its slots. */
export function tasksInTime(times: Times, room: TimedRoom, nowMs: number): number {
  const { slots, queueSlots } = roomInTime(times, room, nowMs)
  const left = latestStart(times, room.speedPermille) - nowMs
  if (slots + queueSlots === 0) return 0
  if (left === Infinity) return Infinity
  const run = runMs(times.walltimeSeconds, room.speedPermille)
  const [later, queuedLater] = [left, left - room.queueSeconds * 1_000].map(
    (ms) => 1 + Math.floor(Math.max(0, ms) / run),
  ) as [number, number]
  return slots * later + queueSlots * queuedLater
}
