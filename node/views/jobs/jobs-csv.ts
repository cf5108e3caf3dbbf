// Streams a list of jobs as CSV, with exact amounts and full timestamps.

import { csvRows, csvText, type Cell } from '../../../protocol/accounting/csv.ts'
import type { JobSummary } from '../../../protocol/api/jobs.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { creditsText } from '../../../protocol/scripts/options/table/entry.ts'
import { jobSummary } from './job-view.ts'
import { asSeen, type Reader } from './visibility.ts'

// Scripts rely on the titles and positions of the columns, so the zone has a column of its own.
const header = [
  'job',
  'name',
  'user',
  'state',
  'note',
  'submitted',
  'ended',
  'tasks',
  'done',
  'failed',
  'cancelled',
  'spent_credits',
  'held_credits',
  'sites',
  'queue',
  'project',
  'time_zone',
  'number',
]
const rowsPerBatch = 500

export async function* jobsCsv(
  tables: Tables,
  jobs: AsyncIterable<Job>,
  reader: Reader,
): AsyncGenerator<Uint8Array, void, undefined> {
  // The byte order mark lets spreadsheets detect UTF-8.
  yield Buffer.from(`\ufeff${csvText(header, [])}`)
  const rows: (readonly Cell[])[] = []
  for await (const job of jobs) {
    rows.push(cellsOf(asSeen(tables, reader, jobSummary(tables, job))))
    if (rows.length === rowsPerBatch) yield Buffer.from(csvRows(rows.splice(0)))
  }
  if (rows.length > 0) yield Buffer.from(csvRows(rows))
}

function cellsOf({ tasks, ...job }: JobSummary): readonly Cell[] {
  return [
    job.job,
    job.name,
    job.user,
    job.state,
    job.note,
    dateText(job.submittedEpochMs),
    job.endedEpochMs === undefined ? '' : dateText(job.endedEpochMs),
    tasks.total,
    tasks.done,
    tasks.failed,
    tasks.cancelled,
    credits(job.spent),
    credits(job.held),
    job.sites.join(' '),
    job.queue ?? '',
    job.project ?? '',
    'UTC',
    job.number ?? '',
  ]
}

const credits = (amount: string): Cell => ({ decimal: creditsText(BigInt(amount)) })

/** Formats a time as `2026-11-20 14:05:09`, UTC. */
function dateText(epochMs: number): string {
  return new Date(epochMs).toISOString().slice(0, 19).replace('T', ' ')
}
