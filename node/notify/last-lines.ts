// Reads the last output lines of a job's first failed task, for its notification.

import { buffer } from 'node:stream/consumers'
import type { JobId } from '../../protocol/base/ids.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import type { JobNotice } from '../../protocol/machine/model/notice-records.ts'
import { taskKey } from '../../protocol/machine/model/tables.ts'
import { resultFile } from '../home/stored-results.ts'
import { get } from '../loop/tables.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { fileBytes, hasResultsAtHome } from '../views/jobs/job-streams.ts'
import { overviewOf } from '../views/jobs/overview.ts'
import type { FailNotice } from './notification-text.ts'

const linesMax = 20
const bytesMax = 8_192
/** Maximum number of tasks whose output is included in one message. */
const taskMax = 20

/**
 * Returns the end of stderr, or of stdout if stderr is empty; '' if the output is not stored here.
 */
export async function lastLines(tables: Tables, store: ChunkStore, job: JobId): Promise<string> {
  const number = overviewOf(tables)?.countsOf(job).failed?.task
  const task = number === undefined ? undefined : get(tables, 'homeTasks', taskKey(job, number))
  if (!task || !hasResultsAtHome(task)) return ''
  for (const stream of ['stderr', 'stdout']) {
    const file = await resultFile(store, task, stream)
    if (!file || file.sizeBytes === 0) continue
    const from = Math.max(0, file.sizeBytes - bytesMax)
    return endOf((await buffer(fileBytes(store, file, from))).toString())
  }
  return ''
}

/**
 * Adds output lines to failure notices. A message may cover hundreds of failures, and each may
 * require megabytes of reads, so outputs are read sequentially and only for the first notices.
 */
export async function withLines(
  notices: readonly JobNotice[],
  linesOf: (job: JobId) => Promise<string>,
): Promise<readonly FailNotice[]> {
  const result: FailNotice[] = []
  let left = taskMax
  for (const notice of notices) {
    const isRead = notice.kind === 'fail' && left-- > 0
    // The notification is sent even if the output cannot be read.
    result.push(isRead ? { ...notice, lines: await linesOf(notice.job).catch(() => '') } : notice)
  }
  return result
}

export function endOf(text: string): string {
  return text.trimEnd().split('\n').slice(-linesMax).join('\n')
}
