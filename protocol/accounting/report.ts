// Aggregates monthly usage into the rows of a report. Amounts are never rounded here, so a report
// by month and site matches the invoices.

import { compareBytes } from '../base/ids.ts'
import { monthAfter } from '../base/months.ts'
import { ok, refuse, type Outcome } from '../base/outcome.ts'
import { addDetails, joinTimes, type RunTimes, type UsageDetails } from '../rules/jobs/run.ts'
import { isSameProject, projectKey } from '../rules/jobs/users/project-name.ts'

/** The columns by which a report can be grouped, in output order. */
export const reportColumns = ['month', 'home', 'site', 'user', 'project', 'queue'] as const
type ReportColumn = (typeof reportColumns)[number]
/** The groupings that can be requested. Grouping by job adds the job's own columns. */
export const reportGroups = [...reportColumns, 'job'] as const
const ofJob = ['job', 'name', 'project', 'site'] as const
const withJob = ['month', 'home', 'user', 'queue', ...ofJob] as const
type SplitColumn = ReportColumn | (typeof ofJob)[number]

export interface ReportSums extends UsageDetails {
  readonly tasks: number
  readonly failed: number
  readonly core_s: number
  readonly gib_s: number
  /** Microcredits. */
  readonly amount: bigint
  /** The part of `amount` that was refunded to users. */
  readonly refunded?: bigint
  readonly jobs: number
}

export type MonthOfUsage = Readonly<Record<ReportColumn, string>> &
  Omit<ReportSums, 'jobs'> & {
    /** Number of jobs. Absent if the record counts none. */
    readonly jobs?: number
    /** Set in the record of a single job; absent in aggregates. */
    readonly job?: string
    readonly name?: string
    readonly ran?: RunTimes
  }

/**
 * `own`: jobs of this site's users, wherever they ran. `others`: jobs of other sites that ran here.
 * `here`: all jobs that ran here.
 */
export const reportScopes = ['own', 'others', 'here'] as const
export type ReportScope = (typeof reportScopes)[number]

export interface ReportQuery {
  readonly us: string
  readonly scope: ReportScope
  /** A month such as `2026-03`. Both `from` and `until` are inclusive. */
  readonly from: string
  readonly until: string
  readonly by: readonly SplitColumn[]
  /**
   * Configured projects, whose spelling the rows use. Other projects use the first spelling seen.
   */
  readonly projects?: Iterable<string> | undefined
  /** Restricts the report to records with these values. */
  readonly only: { readonly [column in ReportColumn]?: string | undefined }
  /** The first and last month on record. If absent, the months with usage determine the range. */
  readonly known?: { readonly from: string; readonly until: string } | undefined
}

interface ReportRow extends ReportSums {
  /** The values of the requested columns, in column order. */
  readonly of: readonly string[]
  /** Run times, if known, in a report by job. */
  readonly ran?: RunTimes
}

export interface Report {
  readonly by: readonly SplitColumn[]
  readonly rows: readonly ReportRow[]
  readonly total: ReportSums
}

/** Maximum number of rows. Fewer columns or a shorter period yield fewer rows. */
export const reportRowsMax = 10_000

interface TooManyRows {
  readonly reason: 'too_many_rows'
  readonly max: number
}

const zeroSums: ReportSums = { tasks: 0, failed: 0, core_s: 0, gib_s: 0, amount: 0n, jobs: 0 }

/** Parses a comma-separated list of `reportGroups`. Returns undefined if it is invalid. */
export function parseSplit(text: string): readonly SplitColumn[] | undefined {
  const named = text.split(',')
  const known = reportGroups.filter((group) => named.includes(group))
  if (known.length !== named.length) return undefined
  return named.includes('job')
    ? withJob.filter((one) => isOneOf(ofJob, one) || isOneOf(known, one))
    : known
}

function isOneOf(all: readonly string[], one: string): boolean {
  return all.includes(one)
}

/**
 * Builds a report. When grouping by month, a group with any usage gets a row for every month,
 * including idle ones. Jobs get rows only where they have usage, most expensive first.
 */
export function reportOf(
  records: Iterable<MonthOfUsage>,
  query: ReportQuery,
): Outcome<Report, TooManyRows> {
  const isByJob = query.by.includes('job')
  const by = (isByJob ? withJob : reportColumns).filter((column) => query.by.includes(column))
  const groups = new Map<string, ReportRow>()
  const months = new Set<string>()
  const spellings = new Map([...(query.projects ?? [])].map((name) => [projectKey(name), name]))
  let total = zeroSums
  for (const record of records) {
    if (!matchesQuery(record, query)) continue
    const project = spellings.get(projectKey(record.project)) ?? record.project
    spellings.set(projectKey(project), project)
    const of = by.map((column) => (column === 'project' ? project : (record[column] ?? '')))
    const key = JSON.stringify(of)
    const known = groups.get(key)
    const ran = isByJob ? joinTimes(known?.ran, record.ran) : undefined
    groups.set(key, { of, ...added(known ?? zeroSums, record), ...(ran && { ran }) })
    months.add(record.month)
    total = added(total, record)
  }
  const { known } = query
  if (known) {
    const first = query.from > known.from ? query.from : known.from
    const last = query.until < known.until ? query.until : known.until
    if (first <= last) months.add(first).add(last)
  }
  if (by[0] === 'month' && !isByJob) addIdleMonths(groups, months, by.length === 1)
  if (groups.size > reportRowsMax) return refuse({ reason: 'too_many_rows', max: reportRowsMax })
  const rows = [...groups.values()].toSorted(
    (left, right) =>
      (isByJob ? Number(right.amount - left.amount) : 0) || inOrder(left.of, right.of),
  )
  return ok({ by, rows, total })
}

export function matchesQuery(
  record: MonthOfUsage,
  { us, scope, from, until, only }: Omit<ReportQuery, 'by'>,
): boolean {
  if (record.month < from || record.month > until) return false
  const isOurs = record.home === us
  if (scope === 'own' ? !isOurs : record.site !== us || (scope === 'others' && isOurs)) return false
  return reportColumns.every((column) => {
    const required = only[column] ?? record[column]
    return column === 'project'
      ? isSameProject(required, record.project)
      : required === record[column]
  })
}

/** Subtracts `part` from `all`. Returns undefined if nothing remains. */
export function restOf(all: ReportSums, part: ReportSums): ReportSums | undefined {
  const over = (name: 'tasks' | 'failed' | 'core_s' | 'gib_s' | 'jobs'): number =>
    Math.max(0, all[name] - part[name])
  const amount = all.amount > part.amount ? all.amount - part.amount : 0n
  const rest = {
    tasks: over('tasks'),
    failed: over('failed'),
    core_s: over('core_s'),
    gib_s: over('gib_s'),
    amount,
    jobs: over('jobs'),
  }
  return rest.tasks > 0 || amount > 0n ? rest : undefined
}

export function totalOf(records: readonly MonthOfUsage[]): ReportSums {
  return records.reduce(added, zeroSums)
}

function added(left: ReportSums, right: MonthOfUsage): ReportSums {
  const refunded = (left.refunded ?? 0n) + (right.refunded ?? 0n)
  return {
    ...(refunded > 0n && { refunded }),
    ...addDetails(left, right),
    tasks: left.tasks + right.tasks,
    failed: left.failed + right.failed,
    core_s: left.core_s + right.core_s,
    gib_s: left.gib_s + right.gib_s,
    amount: left.amount + right.amount,
    jobs: left.jobs + (right.jobs ?? 0),
  }
}

function addIdleMonths(
  groups: Map<string, ReportRow>,
  used: ReadonlySet<string>,
  isByMonth: boolean,
): void {
  const known = [...used].toSorted(compareBytes)
  const [first, last] = [known[0], known.at(-1)]
  if (first === undefined || last === undefined) return
  const others = new Map(
    [...groups.values()].map(({ of: [, ...rest] }) => [JSON.stringify(rest), rest]),
  )
  if (isByMonth) others.set('[]', [])
  for (let month = first; month <= last; month = monthAfter(month)) {
    for (const rest of others.values()) {
      if (groups.size > reportRowsMax) return
      const of = [month, ...rest]
      const key = JSON.stringify(of)
      if (!groups.has(key)) groups.set(key, { of, ...zeroSums })
    }
  }
}

function inOrder(left: readonly string[], right: readonly string[]): number {
  for (const [at, value] of left.entries()) {
    const order = compareBytes(value, right[at] ?? '')
    if (order !== 0) return order
  }
  return 0
}
