// Fetches the rows of a job's tasks that are no longer waiting. The daemon limits the number of
// rows per response, so several requests may be needed.

import { namedRowsMax, taskRowsMax, type JobDetail, type TaskRow } from '../../protocol/api/jobs.ts'
import { jobLabel } from '../../protocol/api/shown-state.ts'
import { limits } from '../../protocol/base/limits.ts'
import {
  commonRanges,
  formatRanges,
  parseRanges,
  takeRanges,
  type Ranges,
} from '../../protocol/base/ranges.ts'
import { failure } from '../base/failure.ts'
import type { JobReader } from './job-home.ts'

/**
 * Returns the rows of `tasks` (default: all) in index order. Throws if the job has none of them.
 */
export async function taskRowsOf(
  job: JobReader,
  detail: JobDetail,
  tasks?: string,
): Promise<readonly TaskRow[]> {
  const all = taskRanges(detail.taskNumbers)
  let left: Ranges = tasks === undefined ? all : commonRanges(all, taskRanges(tasks))
  if (left.length === 0) {
    const has = detail.taskNumbers.slice(0, 80)
    throw failure('not_found', `job ${jobLabel(detail)} has no task ${tasks}; its tasks are ${has}`)
  }
  if (tasks === undefined && detail.tasks.total <= taskRowsMax) return detail.taskRows
  const rows: TaskRow[] = []
  while (left.length > 0) {
    const { taken, rest } = takeRanges(left, namedRowsMax)
    const { taskRows } = await job.status(formatRanges(taken))
    rows.push(...taskRows)
    left = rest
  }
  return rows
}

export function taskRanges(text: string): Ranges {
  return parseRanges(text, { last: limits.taskNumberMax }) ?? []
}
