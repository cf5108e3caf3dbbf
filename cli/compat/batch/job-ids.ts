// Reads ids of jobs: a whole job, one task of an array, or some of its tasks, in the forms of
// Slurm, PBS, Torque, LSF and Grid Engine.

import { decimalOf, jobOfDecimal } from '../../../protocol/base/decimal-id.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { addRanges, emptyRanges, rangesOf, type Ranges } from '../../../protocol/base/ranges.ts'

export interface NamedJob {
  readonly job: string
  /** Undefined: all of them. */
  readonly tasks: Ranges | undefined
}

/**
 * `12`, `12[]`; with tasks `12_3`, `12_[1-3,7]`, `12[1-9:2]`, `12.3`, `12.1-9:2`. Each may have the
 * server at its end, as in `12.site` or `12[3]@site`.
 */
const idPattern = new RegExp(
  '^(\\d{1,15})' +
    '(?:_?\\[([\\d,:%-]*|\\*)\\]|[_.](\\d{1,9}(?:-\\d{1,9}(?::\\d{1,9})?)?))?' +
    '(?:[.@][A-Za-z]\\S*)?$',
)

/** The number of digits of the task, behind the id of the array. */
const taskDigits = 9

/** One plain number for a task of an array. */
export function plainTaskId(id: string, task: number): string {
  return `${id}${String(task).padStart(taskDigits, '0')}`
}

/** Undefined for anything but an id. */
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

/** `3`, `1-3,7`, `1-9:2`, and `4-9%2` as squeue prints it. Undefined for anything else. */
export function readTasks(list: string): Ranges | undefined {
  let tasks = emptyRanges
  for (const part of list.replace(/%\d+$/, '').split(',')) {
    const match = /^(\d{1,9})(?:-(\d{1,9})(?::(\d{1,9}))?)?$/.exec(part)
    if (!match) return undefined
    const first = Number(match[1])
    const [last, step] = [Number(match[2] ?? first), Number(match[3] ?? 1)]
    if (last < first || step === 0) return undefined
    const count = Math.floor((last - first) / step) + 1
    if (step > 1 && count > limits.tasksPerJob) return undefined
    tasks = addRanges(
      tasks,
      step === 1
        ? [[first, last]]
        : rangesOf(Array.from({ length: count }, (_, at) => first + at * step)),
    )
  }
  return tasks
}

/** Splits `1,2` and `3_[4,5] 6` into ids, each once. A comma in brackets belongs to the id. */
export function splitIds(texts: readonly string[]): string[] {
  const words = texts.flatMap((text) => text.match(/(?:\[[^\]]*\]|[^\s,])+/g) ?? [])
  return [...new Set(words)]
}

/** An id with a list of tasks, which was given in an option of its own: `-t 1-3,7`. */
export function withTasks(id: string, list: string | undefined): string {
  const named = list === undefined ? undefined : readId(id)
  return named ? `${decimalOf(named.job)}[${list}]` : id
}
