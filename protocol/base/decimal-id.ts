// Formats and parses the decimal ids that users and scripts see for jobs and array tasks.
//
// A job's home gives it a number, and gives an array a block of numbers for its tasks, in the order
// of their indices [JOB-19]. The decimal id of a job without a number
// is its hexadecimal id in base 10, which has at most 15 digits and is exact in a double.

import type { JobId } from './ids.ts'
import { limits } from './limits.ts'
import { parseRanges, type Ranges } from './ranges.ts'

/** A row, a summary or a record of a job. */
export interface NumberedJob {
  /** 12 hexadecimal digits. */
  readonly job: string
  readonly number?: number | undefined
  /** Set if the job belongs to another site, because the local one may have the same number. */
  readonly home?: string | undefined
  /** The number of the array task with the lowest index. */
  readonly firstTaskNumber?: number | undefined
  /** The indices of all tasks of the array, as canonical ranges. */
  readonly taskIndices?: string | undefined
}

export const jobNumberMax = 2 ** 31 - 1
/** A job's number or a prefix of its hexadecimal id, as the API and signed requests accept it. */
export const jobWordPattern = /^(?:[0-9a-f]{4,12}|[1-9][0-9]{0,2})$/
const idDigits = 12
/** Number of digits of the index in the decimal id of a task that has no number. */
export const taskDigits = 9

/** Returns the id for batch commands, file names and task variables. It is always decimal. */
export function shownId({ job, number }: NumberedJob): string {
  return number === undefined ? decimalOf(job) : String(number)
}

/** Returns the decimal id of an array task, which no other task or job has. */
export function shownTaskId(job: NumberedJob, index: number): string {
  const number = taskNumberOf(job, index)
  return number === undefined
    ? `${decimalOf(job.job)}${String(index).padStart(taskDigits, '0')}`
    : String(number)
}

/** Returns undefined unless the job is an array with numbers that has this index. */
export function taskNumberOf(job: NumberedJob, index: number): number | undefined {
  if (job.firstTaskNumber === undefined) return undefined
  const { ranges, before } = positionsOf(job.taskIndices)
  const at = lastAtMost(ranges.length, (one) => ranges[one]![0], index)
  if (at < 0 || index > ranges[at]![1]) return undefined
  return job.firstTaskNumber + before[at]! + index - ranges[at]![0]
}

/** Returns the index of the array task with this number, if the job has one. */
export function taskWithNumber(job: NumberedJob, number: number): number | undefined {
  if (job.firstTaskNumber === undefined) return undefined
  const { ranges, before } = positionsOf(job.taskIndices)
  const position = number - job.firstTaskNumber
  const at = lastAtMost(ranges.length, (one) => before[one]!, position)
  if (at < 0) return undefined
  const index = ranges[at]![0] + position - before[at]!
  return index <= ranges[at]![1] ? index : undefined
}

/** Returns undefined if the text cannot be the number of a job or task. */
export function parseJobNumber(text: string): number | undefined {
  return /^[1-9][0-9]{0,9}$/.test(text) && Number(text) <= jobNumberMax ? Number(text) : undefined
}

/** @param id a full job id of 12 hexadecimal digits */
export function decimalOf(id: JobId | string): string {
  return String(Number.parseInt(id, 16))
}

/** The inverse of `decimalOf`. Returns undefined if the text is not a valid decimal id. */
export function jobOfDecimal(text: string): JobId | undefined {
  if (!/^(0|[1-9][0-9]{0,14})$/.test(text)) return undefined
  const number = Number(text)
  if (number >= 2 ** 48) return undefined
  return number.toString(16).padStart(idDigits, '0') as string as JobId
}

interface Positions {
  readonly ranges: Ranges
  /** For each range, the number of indices in the earlier ones. */
  readonly before: readonly number[]
}

/** Has one entry, because a listing converts all tasks of an array in a row. */
const latest = new Map<string, Positions>()

function positionsOf(indices = ''): Positions {
  const known = latest.get(indices)
  if (known) return known
  const ranges = parseRanges(indices, { last: limits.taskNumberMax }) ?? []
  const before = [0]
  for (const [first, last] of ranges) before.push(before.at(-1)! + last - first + 1)
  latest.clear()
  latest.set(indices, { ranges, before })
  return { ranges, before }
}

/** Searches ascending values. Returns -1 if all are larger than `value`. */
function lastAtMost(count: number, valueAt: (at: number) => number, value: number): number {
  let [low, high] = [0, count]
  while (low < high) {
    const middle = (low + high) >> 1
    if (valueAt(middle) <= value) low = middle + 1
    else high = middle
  }
  return low - 1
}
