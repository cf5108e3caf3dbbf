// [JOB-19] Assigns the numbers of jobs and array tasks, and names the index entries that find them.
//
// Invariant: the counter repeats no number until it wraps.

import { jobNumberMax } from '../../../base/decimal-id.ts'
import { limits } from '../../../base/limits.ts'
import type { Job, JobCounter } from '../../model/home-records.ts'
import type { Turn } from '../../model/turn.ts'

export type JobNumbers = Pick<Job, 'number' | 'firstTaskNumber'>

/** Above the ids of Slurm (at most 67,043,328), and of Grid Engine, PBS and LSF by default. */
export const firstJobNumber = 100_000_001
const restoreGap = { min: 1_000_000, perSecond: 10, max: 500_000_000 }

/** @param given the id of the job in the site's own scheduler, which becomes its number */
export function assignNumbers(
  { view, now }: Turn,
  { arrayTasks, given }: { readonly arrayTasks: number; readonly given: number | undefined },
): JobNumbers {
  const count = (given === undefined ? 1 : 0) + arrayTasks
  const next = view.get('jobCounter', 'own')?.next ?? firstJobNumber
  const first = next + count - 1 > jobNumberMax ? firstJobNumber : next
  if (count > 0) view.put('jobCounter', 'own', { next: first + count, epochMs: now })
  return {
    number: given ?? first,
    ...(arrayTasks > 0 && { firstTaskNumber: first + count - arrayTasks }),
  }
}

/** Skips the numbers that the site may have assigned after its backup was taken. */
export function counterAfterRestore(saved: JobCounter | undefined, epochMs: number): JobCounter {
  const seconds = Math.max(0, Math.floor((epochMs - (saved?.epochMs ?? epochMs)) / 1_000))
  const gap = Math.min(restoreGap.max, restoreGap.min + restoreGap.perSecond * seconds)
  const offset = (saved?.next ?? firstJobNumber) - firstJobNumber + gap
  return { next: firstJobNumber + (offset % (jobNumberMax - firstJobNumber)), epochMs }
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
