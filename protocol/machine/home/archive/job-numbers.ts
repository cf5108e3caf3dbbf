// [JOB-19] Assigns the numbers of jobs and array tasks, and names the index entries that find them.
//
// Invariant: the counter repeats no number until it wraps.

import { jobNumberMax } from '../../../base/decimal-id.ts'
import { limits } from '../../../base/limits.ts'
import type { View } from '../../../base/tables.ts'
import type { EventOf } from '../../model/events.ts'
import type { HomeTask, Job } from '../../model/home-records.ts'
import type { CoreTables } from '../../model/tables.ts'
import { answer, type Turn } from '../../model/turn.ts'

export type JobNumbers = Pick<Job, 'number' | 'firstTaskNumber'>

/** Above the ids of Slurm (at most 67,043,328), and of Grid Engine, PBS and LSF by default. */
export const firstJobNumber = 100_000_001
const [nextKey, usedKey] = ['nextJob', 'jobEpochMs']
const restoreGap = { min: 1_000_000, perSecond: 10, max: 500_000_000 }

/** @param given the job's id in the site's own scheduler, and the numbers reserved for its tasks */
export function assignNumbers(
  turn: Turn,
  { arrayTasks, given }: { readonly arrayTasks: number; readonly given: JobNumbers },
): JobNumbers {
  const { number, firstTaskNumber: reserved } = given
  const isReserved = reserved !== undefined && reserved + arrayTasks - 1 <= jobNumberMax
  const count = (number === undefined ? 1 : 0) + (isReserved ? 0 : arrayTasks)
  const first = takeNumbers(turn, count)
  return {
    number: number ?? first,
    ...(arrayTasks > 0 && { firstTaskNumber: isReserved ? reserved : first + count - arrayTasks }),
  }
}

export function onTaskNumbersRequested(turn: Turn, event: EventOf<'taskNumbersRequested'>): void {
  answer(turn, event.request, { kind: 'numbered', first: takeNumbers(turn, event.count) })
}

/** Returns the first of `count` consecutive numbers. */
function takeNumbers({ view, now }: Turn, count: number): number {
  const next = view.get('offerSequence', nextKey) ?? firstJobNumber
  const first = next + count - 1 > jobNumberMax ? firstJobNumber : next
  if (count > 0) setCounter(view, { next: first + count, now })
  return first
}

/** Skips the numbers that the site may have assigned after its backup was taken. */
export function skipLostNumbers(view: View<CoreTables>, now: number): void {
  const seconds = Math.floor(Math.max(0, now - (view.get('offerSequence', usedKey) ?? now)) / 1_000)
  const gap = Math.min(restoreGap.max, restoreGap.min + restoreGap.perSecond * seconds)
  const offset = (view.get('offerSequence', nextKey) ?? firstJobNumber) - firstJobNumber + gap
  setCounter(view, { next: firstJobNumber + (offset % (jobNumberMax - firstJobNumber)), now })
}

function setCounter(view: View<CoreTables>, { next, now }: { next: number; now: number }): void {
  view.put('offerSequence', nextKey, next)
  view.put('offerSequence', usedKey, now)
}

/**
 * Returns the id of a job for a message. A command in a message has the hexadecimal id instead,
 * because the user may run it at another site.
 */
export function shownJob({ id, number }: Pick<Job, 'id' | 'number'>): string {
  return String(number ?? id)
}

/** Like `shownJob`, for a job that may no longer exist. */
export function labelOf(view: Pick<View<CoreTables>, 'get'>, id: string): string {
  return String(view.get('jobs', id)?.number ?? id)
}

export function jobNumbers({ number, firstTaskNumber }: JobNumbers): JobNumbers {
  return {
    ...(number !== undefined && { number }),
    ...(firstTaskNumber !== undefined && { firstTaskNumber }),
  }
}

export function numberScope({ number }: Pick<Job, 'number'>): string | undefined {
  return number === undefined ? undefined : `j${number}`
}

/** The scheduler's IDs of array tasks are not consecutive, so each has an index entry. */
export function nativeTaskScope({ nativeId }: Pick<HomeTask, 'nativeId'>): string | undefined {
  return nativeId === undefined ? undefined : `r${nativeId}`
}

/**
 * A block of task numbers has one index entry, under its member with the most trailing zero bits.
 * That member can be found from any other by rounding.
 */
export function blockScope({ firstTaskNumber: first, total }: Job): string | undefined {
  if (first === undefined) return undefined
  return `t${roundings(first).findLast((one) => one >= first && one < first + total)}`
}

/** Returns the scopes among which is that of the block with this task number. */
export function blockScopesNear(number: number): string[] {
  return Array.from(new Set(roundings(number)), (one) => `t${one}`)
}

/** Rounds down and up to each power of two, up to one that no block can contain twice. */
function roundings(number: number): number[] {
  const all: number[] = []
  for (let unit = 1; unit < 2 * limits.tasksPerJob; unit *= 2) {
    all.push(number - (number % unit), number + ((unit - (number % unit)) % unit))
  }
  return all
}
