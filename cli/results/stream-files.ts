// Resolves a task's output files from the user's file name patterns, in the scheduler's syntax.

import type { BatchRow } from '../../protocol/api/batch.ts'
import type { NumberedJob } from '../../protocol/base/decimal-id.ts'
import { expandPattern } from '../../protocol/rules/jobs/output-paths.ts'
import type { JobRecord } from './records.ts'

/** What the names of a job's output files depend on. */
export type NamedRow = Pick<BatchRow, 'user' | 'array' | 'taskRows'> & NumberedJob

/** Placeholder for the job's sequence number in a PBS pattern, without server or task. */
export const sequence = '$GN_ID'

/** Returns a row that names the output files of a job without a query to the daemon. */
export function rowOfRecord(record: JobRecord, naming: NonNullable<JobRecord['naming']>): NamedRow {
  const { job, number, firstTaskNumber } = record
  return { ...naming, job, number, firstTaskNumber, taskIndices: naming.tasks, taskRows: [] }
}

/** Returns the output and error paths; '' for none. They are equal if the streams are joined. */
export function streamFiles(
  record: Pick<JobRecord, 'dialect' | 'name' | 'streams'>,
  row: NamedRow,
  task: number,
): { readonly out: string; readonly error: string } {
  const { dialect, name } = record
  const site = row.taskRows.find((one) => one.task === task)?.site ?? ''
  const facts = { ...row, dialect, name }
  // In `host:/path` the host is ignored.
  const expand = (pattern: string): string =>
    expandPattern(facts, { task, site }, pattern.replace(/^[A-Za-z0-9.-]*:(?=\/)/, ''))
  const { out, error, join } = record.streams
  const first = expand(out)
  return { out: first, error: join || error === out ? first : expand(error) }
}
