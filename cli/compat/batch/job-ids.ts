// Parses job ids in Slurm, PBS, Torque, LSF and Grid Engine syntax. An id selects an entire job,
// one array task, or a set of tasks.

import { decimalOf, jobOfDecimal } from '../../../protocol/base/decimal-id.ts'
import { addRanges, emptyRanges, type Ranges } from '../../../protocol/base/ranges.ts'
import { readArrayPart } from '../../../protocol/scripts/options/array-part.ts'

export interface NamedJob {
  readonly job: string
  /** The selected tasks; undefined selects all. */
  readonly tasks: Ranges | undefined
}

/**
 * Matches `12` and `12[]`, or with tasks `12_3`, `12_[1-3,7]`, `12[1-9:2]`, `12.3` and `12.1-9:2`.
 * Each form may have a server suffix, as in `12.site` or `12[3]@site`.
 */
const idPattern = new RegExp(
  '^(\\d{1,15})' +
    '(?:_?\\[([\\d,:%-]*|\\*)\\]|[_.](\\d{1,9}(?:-\\d{1,9}(?::\\d{1,9})?)?))?' +
    '(?:[.@][A-Za-z]\\S*)?$',
)

/** Number of digits of the task number that is appended to the array's id. */
const taskDigits = 9

/** Returns a purely numeric id for an array task. */
export function plainTaskId(id: string, task: number): string {
  return `${id}${String(task).padStart(taskDigits, '0')}`
}

/** Parses a job id. Returns undefined if it is invalid. */
export function readId(text: string): NamedJob | undefined {
  if (/^\d{16,24}$/.test(text)) {
    const job = jobOfDecimal(text.slice(0, -taskDigits))
    const task = Number(text.slice(-taskDigits))
    return job && { job, tasks: [[task, task]] }
  }
  const match = idPattern.exec(text)
  const job = match && jobOfDecimal(match[1]!)
  if (!job) return undefined
  const list = match[2] ?? match[3] ?? ''
  if (list === '' || list === '*') return { job, tasks: undefined }
  const tasks = readTasks(list)
  return tasks && { job, tasks }
}

/** Parses a task list: `3`, `1-3,7`, `1-9:2`, or squeue's `4-9%2`. Returns undefined if invalid. */
export function readTasks(list: string): Ranges | undefined {
  let tasks = emptyRanges
  for (const part of list.replace(/%\d+$/, '').split(',')) {
    const ranges = readArrayPart(part)
    if (ranges === undefined || ranges === 'too_many') return undefined
    tasks = addRanges(tasks, ranges)
  }
  return tasks
}

/** Splits `1,2` and `3_[4,5] 6` into unique ids. A comma in brackets is part of the id. */
export function splitIds(texts: readonly string[]): string[] {
  const words = texts.flatMap((text) => text.match(/(?:\[[^\]]*\]|[^\s,])+/g) ?? [])
  return [...new Set(words)]
}

/** Combines an id with a task list from a separate option, such as `-t 1-3,7`. */
export function withTasks(id: string, list: string | undefined): string {
  const named = list === undefined ? undefined : readId(id)
  return named ? `${decimalOf(named.job)}[${list}]` : id
}
