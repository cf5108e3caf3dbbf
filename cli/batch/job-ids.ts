// Parses job ids in Slurm, PBS, Torque, LSF and Grid Engine syntax, and finds their jobs. An id
// selects an entire job, one array task, or a set of tasks.

import type { BatchRow } from '../../protocol/api/batch.ts'
import {
  jobOfDecimal,
  parseJobNumber,
  taskDigits,
  taskWithNumber,
} from '../../protocol/base/decimal-id.ts'
import { addRanges, emptyRanges, type Ranges } from '../../protocol/base/ranges.ts'
import { readArrayPart } from '../../protocol/scripts/options/array-part.ts'
import type { Context } from '../base/command.ts'
import { inBatches } from '../results/open-jobs.ts'

export interface WrittenId {
  /** The decimal id of a job or a task, without a task list or server. */
  readonly id: string
  readonly tasks: Ranges | undefined
}

export interface NamedJob {
  /** 12 hexadecimal digits. */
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

/** A request names each id in two forms, and its header is limited to 16 KiB. */
const idsPerQuery = 500

/** Parses a job id. Returns undefined if it is invalid. */
export function readId(text: string): WrittenId | undefined {
  if (/^\d{16,24}$/.test(text)) {
    const [id, task] = [text.slice(0, -taskDigits), Number(text.slice(-taskDigits))]
    return jobOfDecimal(id) && { id, tasks: [[task, task]] }
  }
  const match = idPattern.exec(text)
  const id = match?.[1] ?? ''
  if (!match || !jobOfDecimal(id)) return undefined
  const list = match[2] ?? match[3] ?? ''
  if (list === '' || list === '*') return { id, tasks: undefined }
  const tasks = readTasks(list)
  return tasks && { id, tasks }
}

/** Returns the job and tasks that each text means. A text that means none may be omitted. */
export async function resolveIds(
  context: Context,
  texts: readonly string[],
): Promise<ReadonlyMap<string, NamedJob>> {
  const isNumber = (text: string): boolean => parseJobNumber(readId(text)?.id ?? '') !== undefined
  const { named } = await rowsOfIds(context, texts.filter(isNumber))
  // A long id contains the job's id, so it needs no query.
  for (const text of texts) {
    const written = readId(text)
    if (written && !isNumber(text))
      named.set(text, { job: jobOfDecimal(written.id)!, tasks: written.tasks })
  }
  return named
}

/** Queries the jobs with these ids. `named` omits the ids that match no job. */
export async function rowsOfIds(
  context: Context,
  texts: readonly string[],
  user?: string,
): Promise<{ readonly rows: readonly BatchRow[]; readonly named: Map<string, NamedJob> }> {
  const ids = [...new Set(texts.flatMap((text) => readId(text)?.id ?? []))]
  const rows = new Map<string, BatchRow>()
  const meant = new Map<string, NamedJob | undefined>()
  for (const piece of inBatches(ids, idsPerQuery)) {
    const jobs = piece.map((id) => jobOfDecimal(id)).join(',')
    const numbers = piece.filter((id) => parseJobNumber(id) !== undefined).join(',')
    const found = await context.client().call('GET /v1/batch', {
      query: { jobs, state: 'all', user, limit: 10_000, ...(numbers !== '' && { numbers }) },
    })
    for (const row of found) rows.set(row.job, row)
    for (const id of piece) meant.set(id, meaningOf(id, found))
  }
  const named = new Map<string, NamedJob>()
  for (const text of texts) {
    const written = readId(text)
    const found = written && meant.get(written.id)
    // The number of a task takes no index.
    if (!found || (found.tasks && written.tasks)) continue
    named.set(text, { job: found.job, tasks: written.tasks ?? found.tasks })
  }
  return { rows: [...rows.values()], named }
}

/** [JOB-20] The rows are sorted newest first. */
function meaningOf(id: string, rows: readonly BatchRow[]): NamedJob | undefined {
  for (const row of rows) {
    if (row.number === Number(id)) return { job: row.job, tasks: undefined }
    const task = taskWithNumber(row, Number(id))
    if (task !== undefined) return { job: row.job, tasks: [[task, task]] }
  }
  const job = jobOfDecimal(id)!
  return rows.some((row) => row.job === job) ? { job, tasks: undefined } : undefined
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
  return named ? `${named.id}[${list}]` : id
}
