// Matches the rows of the scheduler's output to tasks. Pure.

import type { BatchRow } from './dialect.ts'

/**
 * Maps each of a submission's `tasks` positions to its row of job `jobId`, if there is one. A row
 * without positions applies to all positions that no other row covers. Such a row describes a
 * non-array job, or an array whose indexes are no longer reported.
 */
export function indexRows(
  rows: readonly BatchRow[],
  jobId: string,
  tasks: number,
): Map<number, BatchRow> {
  const rowsByPosition = new Map<number, BatchRow>()
  const own = rows.filter((row) => row.jobId === jobId)
  for (const row of own) {
    for (const position of row.positions ?? []) {
      if (position < tasks) rowsByPosition.set(position, row)
    }
  }
  for (const row of own.filter(({ positions }) => positions === undefined)) {
    for (let position = 0; position < tasks; position++) {
      rowsByPosition.getOrInsert(position, row)
    }
  }
  return rowsByPosition
}
