// Queries the daemon for the user's jobs whose copy-back is not complete.

import type { BatchRow } from '../../protocol/api/batch.ts'
import type { Context } from '../base/command.ts'
import { copyBack } from './copy-back.ts'
import type { Records } from './records.ts'

const idsMax = 1_000
/** Minimum age of a job to count as purged. A newer one may not have reached the daemon yet. */
const purgedAgeMs = 3_600_000

/** Copies back the outstanding results of all jobs. Returns true if it made progress. */
export async function copyBackOpen(
  context: Context,
  records: Records,
  onRows: (rows: readonly BatchRow[]) => void,
): Promise<boolean> {
  const before = JSON.stringify(records.open())
  const rows = await withOpen(context, records, [])
  onRows(rows)
  await copyBack(context, records, rows)
  return JSON.stringify(records.open()) !== before
}

/** Adds the jobs whose copy-back is not complete, querying them by id. */
export async function withOpen(
  context: Context,
  records: Records,
  rows: readonly BatchRow[],
): Promise<readonly BatchRow[]> {
  const known = new Set(rows.map(({ job }) => job))
  const others = records
    .open()
    .filter(({ job, node }) => node === context.directory && !known.has(job))
  const found: BatchRow[] = [...rows]
  for (const piece of inBatches(others.map(({ job }) => job))) {
    found.push(
      ...(await context.client().call('GET /v1/batch', {
        query: {
          jobs: piece.join(','),
          state: 'all',
          limit: idsMax,
        },
      })),
    )
  }
  const all = new Set(found.map(({ job }) => job))
  const longAgo = context.terminal.nowEpochMs() - purgedAgeMs
  for (const record of others) {
    // The daemon has purged the job, including the files that were not copied back.
    const isPurged = !all.has(record.job) && record.submittedEpochMs < longAgo
    if (isPurged) records.put({ ...record, whole: true })
  }
  return found
}

export function inBatches(jobs: readonly string[]): string[][] {
  const pieces: string[][] = []
  for (let at = 0; at < jobs.length; at += idsMax) pieces.push(jobs.slice(at, at + idsMax))
  return pieces
}
