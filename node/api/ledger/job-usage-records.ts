// Reads the usage records of individual jobs, whether they are resident or archived.

import {
  matchesQuery,
  reportRowsMax,
  type ReportQuery,
} from '../../../protocol/accounting/report.ts'
import { compareBytes } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { JobUsage } from '../../../protocol/machine/model/log-records.ts'
import { sorted } from '../../loop/tables.ts'
import { archivedRange } from '../../store/archive-range.ts'

const pageSize = 256

/**
 * Returns the records that match a report's query, in the order of their keys. Stops once they have
 * more jobs than a report has rows. Of a group that does not match, only one record is read.
 */
export async function jobUsageFor(
  tables: Tables,
  query: Omit<ReportQuery, 'by'>,
): Promise<JobUsage[]> {
  const found = new Map<string, JobUsage>()
  const jobs = new Set<string>()
  const add = (rows: readonly (readonly [string, unknown])[]): void => {
    for (const [key, record] of rows as (readonly [string, JobUsage])[]) {
      if (!matchesQuery(record, query)) continue
      found.set(key, record)
      jobs.add(record.job)
    }
  }
  // A record may move in either direction during the scan, so memory is read before and after it.
  add(sorted(tables, 'jobUsage'))
  for (let [after, limit] = [query.from, 1]; jobs.size <= reportRowsMax;) {
    const range = { after, before: `${query.until}/~` }
    const { records, isFull } = await archivedRange(tables, 'jobUsage', range, limit)
    add(records)
    const [last = ''] = records.at(-1) ?? []
    if (!isFull) break
    after = found.has(last) ? last : `${last.slice(0, last.lastIndexOf('/'))}/~`
    limit = found.has(last) ? pageSize : 1
  }
  add(sorted(tables, 'jobUsage'))
  return [...found].sort(([a], [b]) => compareBytes(a, b)).map(([, record]) => record)
}

/** Returns the month of the oldest record. */
export async function firstMonthOfJobs(tables: Tables): Promise<string | undefined> {
  const { records } = await archivedRange(tables, 'jobUsage', { after: '', before: '~' }, 1)
  const first = [...records, ...sorted(tables, 'jobUsage').slice(0, 1)]
  return first.map(([, record]) => (record as JobUsage).month).sort(compareBytes)[0]
}

/** Returns the ids of charged jobs that start with `prefix`: all, or at least two. */
export async function chargedJobs(tables: Tables, prefix: string): Promise<string[]> {
  const resident = sorted(tables, 'jobUsage').map(([, { job }]) => job)
  const range = { after: prefix, before: `${prefix}~` }
  const { records } = await archivedRange(tables, 'jobUsageKeys', range, 2)
  const ids = [...resident.filter((id) => id.startsWith(prefix)), ...records.map(([id]) => id)]
  return [...new Set(ids)]
}
