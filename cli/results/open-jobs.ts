// Queries the daemon for the user's jobs whose copy-back is not complete.

import type { BatchRow } from '../../protocol/api/batch.ts'
import { shownId } from '../../protocol/base/decimal-id.ts'
import { rangesOf, rangesValues, subtractRanges } from '../../protocol/base/ranges.ts'
import type { Context } from '../base/command.ts'
import { printable } from '../base/output.ts'
import { taskRanges } from '../jobs/task-rows.ts'
import { expiredJobs, type JobRecord, type Records } from './records.ts'
import { appendToErrorFile } from './report-outcome.ts'
import { rowOfRecord } from './stream-files.ts'

export const idsMax = 1_000
/** Minimum age of a job to count as purged. A newer one may not have reached the daemon yet. */
const purgedAgeMs = 3_600_000

/** Adds the jobs whose copy-back is not complete, querying them by id. */
export async function withOpen(
  context: Context,
  records: Records,
  rows: readonly BatchRow[],
): Promise<readonly BatchRow[]> {
  const known = new Set(rows.map(({ job }) => job))
  const open = records.open()
  const others = open.filter(({ job, node }) => node === context.directory && !known.has(job))
  // [COMMIT-6] A lost record no longer shows which daemon has the job.
  const recorded = new Set(open.map(({ job }) => job))
  const lost = records.begunIds().filter((job) => !recorded.has(job) && !known.has(job))
  const found = [...rows, ...(await rowsOf(context, [...others.map(({ job }) => job), ...lost]))]
  const all = new Set(found.map(({ job }) => job))
  const longAgo = context.terminal.nowEpochMs() - purgedAgeMs
  for (const record of others) {
    // The daemon has purged the job, including the files that were not copied back.
    const isPurged = !all.has(record.job) && record.submittedEpochMs < longAgo
    // After a failure, such as a full disk, the record stays open for the next command.
    if (isPurged) await closeExpired(records, record).catch(() => undefined)
  }
  return found
}

/** Omits the jobs that the daemon does not have. */
export async function rowsOf(context: Context, jobs: readonly string[]): Promise<BatchRow[]> {
  const rows: BatchRow[] = []
  for (const piece of inBatches(jobs)) {
    const query = { jobs: piece.join(','), state: 'all', limit: idsMax } as const
    rows.push(...(await context.client().call('GET /v1/batch', { query })))
  }
  return rows
}

/** Returns whether the job depends on jobs that are not yet copied back, which must go first. */
export function followsOpen(records: Records, job: string): boolean {
  // The parent of a `singleton` dependency is stored as ''.
  return (records.get(job)?.after ?? []).some((parent) => parent !== '' && records.isOpen(parent))
}

/** Reports the loss in the error file of the first missing task, and through the next command. */
async function closeExpired(records: Records, { job }: JobRecord): Promise<void> {
  const release = await records.lockFiles()
  if (!release) return
  try {
    const record = records.get(job)
    if (!record || record.whole) return
    const { naming, brought } = record
    const missing = subtractRanges(taskRanges(naming?.tasks ?? ''), rangesOf(brought))
    const task = missing[0]?.[0]
    const text =
      `gridnode: job ${shownId(record)}: its results were not copied back to ` +
      `${printable(record.directory)}: the job has expired, or never reached its site\n`
    if (naming && task !== undefined) {
      const row = rowOfRecord(record, naming)
      await appendToErrorFile(records, { record, row, task }, { key: 'expired', text })
    }
    if (!naming || task !== undefined) records.addNotes(expiredJobs, text)
    // [COMMIT-6] A restore can bring the job back, and it must not seem copied back then.
    const rejected = [...(record.rejected ?? []), ...rangesValues(missing)]
    records.put({ ...record, ...(rejected.length > 0 && { rejected }), whole: true })
  } finally {
    release()
  }
}

export function inBatches<Item>(all: readonly Item[], size = idsMax): Item[][] {
  const pieces: Item[][] = []
  for (let at = 0; at < all.length; at += size) pieces.push(all.slice(at, at + size))
  return pieces
}
