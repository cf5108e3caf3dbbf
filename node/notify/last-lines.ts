// Finds the last lines that the first failed task of a job has written, for the message about it.

import type { JobId } from '../../protocol/base/ids.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import type { JobNotice } from '../../protocol/machine/model/notice-records.ts'
import { taskKey } from '../../protocol/machine/model/tables.ts'
import { get } from '../loop/tables.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { fileBytes, isHere, resultFile } from '../views/jobs/job-streams.ts'
import { overviewOf } from '../views/jobs/overview.ts'
import type { FailNotice } from './notification-text.ts'

const linesMax = 20
const bytesMax = 8_192
/** In one message. */
const taskMax = 20

/** Those of its errors, or of its output if there are none; '' when nothing of it is here. */
export async function lastLines(tables: Tables, store: ChunkStore, job: JobId): Promise<string> {
  const number = overviewOf(tables)?.countsOf(job).failed?.task
  const task = number === undefined ? undefined : get(tables, 'homeTasks', taskKey(job, number))
  if (!task || !isHere(task)) return ''
  for (const stream of ['stderr', 'stdout']) {
    const file = await resultFile(store, task, stream)
    if (!file || file.sizeBytes === 0) continue
    const parts: Uint8Array[] = []
    const from = Math.max(0, file.sizeBytes - bytesMax)
    for await (const part of fileBytes(store, file, from)) parts.push(part)
    return endOf(Buffer.concat(parts).toString())
  }
  return ''
}

/**
 * A message may be about hundreds of failures, and the output of each may take megabytes to read:
 * one is read after the other, and only the first ones have lines.
 */
export async function withLines(
  notices: readonly JobNotice[],
  linesOf: (job: JobId) => Promise<string>,
): Promise<readonly FailNotice[]> {
  const told: FailNotice[] = []
  let left = taskMax
  for (const notice of notices) {
    const isRead = notice.kind === 'fail' && left-- > 0
    // A message without them is better than none.
    told.push(isRead ? { ...notice, lines: await linesOf(notice.job).catch(() => '') } : notice)
  }
  return told
}

export function endOf(text: string): string {
  return text.trimEnd().split('\n').slice(-linesMax).join('\n')
}
