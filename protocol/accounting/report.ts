// Sums the usage of months into the rows of a report. Amounts are never rounded here, so a report
// by month and site has the amounts of the invoices.

import { compareBytes } from '../base/ids.ts'
import { monthAfter } from '../base/months.ts'
import { ok, refuse, type Outcome } from '../base/outcome.ts'
import { addDetails, joinTimes, type RunTimes, type UsageDetails } from '../rules/jobs/run.ts'
import { isSameProject, projectKey } from '../rules/jobs/users/project-name.ts'

/** By which a report can be split, in the order of its columns. */
export const reportColumns = ['month', 'home', 'site', 'user', 'project', 'queue'] as const
export type ReportColumn = (typeof reportColumns)[number]
/** What can be asked for. A job brings its columns along. */
export const reportGroups = [...reportColumns, 'job'] as const
const ofJob = ['job', 'name', 'project', 'site'] as const
const withJob = ['month', 'home', 'user', 'queue', ...ofJob] as const
export type SplitColumn = ReportColumn | (typeof ofJob)[number]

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
    /** Absent in old records. */
    readonly jobs?: number
    /** Of what one job has used; absent in sums of many. */
    readonly job?: string
    readonly name?: string
    readonly ran?: RunTimes
  }

/**
 * own: jobs of this site's users, wherever they ran; others: jobs of other sites that ran here;
 * here: all that ran here.
 */
export const reportScopes = ['own', 'others', 'here'] as const
export type ReportScope = (typeof reportScopes)[number]

export interface ReportQuestion {
  readonly us: string
  readonly scope: ReportScope
  /** `2026-03`; both months are included. */
  readonly from: string
  readonly until: string
  readonly by: readonly SplitColumn[]
  /** Configured projects, whose spelling the rows use. Others get their first spelling. */
  readonly projects?: Iterable<string> | undefined
  /** Only what has these values. */
  readonly only: { readonly [column in ReportColumn]?: string | undefined }
  /** The first and the last month that the books know; absent: those with use. */
  readonly known?: { readonly from: string; readonly until: string } | undefined
}

export interface ReportRow extends ReportSums {
  /** The values of the columns that were asked for, in their order. */
  readonly of: readonly string[]
  /** By job, where it is known. */
  readonly ran?: RunTimes
}

export interface Report {
  readonly by: readonly SplitColumn[]
  readonly rows: readonly ReportRow[]
  readonly total: ReportSums
}

/** Nobody would read more. Fewer columns or a shorter period have fewer rows. */
export const reportRowsMax = 10_000

export interface TooManyRows {
  readonly reason: 'too_many_rows'
  readonly max: number
}

const nothing: ReportSums = { tasks: 0, failed: 0, core_s: 0, gib_s: 0, amount: 0n, jobs: 0 }

/** Reads a list of `reportGroups`. Undefined: something else is in it. */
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
 * A group that was used in one month has a row for each: a month without use is not left out. Jobs
 * have rows where they were used, the dearest first.
 */
export function reportOf(
  records: Iterable<MonthOfUsage>,
  asked: ReportQuestion,
): Outcome<Report, TooManyRows> {
  const isByJob = asked.by.includes('job')
  const by = (isByJob ? withJob : reportColumns).filter((column) => asked.by.includes(column))
  const groups = new Map<string, ReportRow>()
  const months = new Set<string>()
  const spellings = new Map([...(asked.projects ?? [])].map((name) => [projectKey(name), name]))
  let total = nothing
  for (const record of records) {
    if (!isMeant(record, asked)) continue
    const project = spellings.get(projectKey(record.project)) ?? record.project
    spellings.set(projectKey(project), project)
    const of = by.map((column) => (column === 'project' ? project : (record[column] ?? '')))
    const key = JSON.stringify(of)
    const known = groups.get(key)
    const ran = isByJob ? joinTimes(known?.ran, record.ran) : undefined
    groups.set(key, { of, ...added(known ?? nothing, record), ...(ran && { ran }) })
    months.add(record.month)
    total = added(total, record)
  }
  const { known } = asked
  if (known) {
    const first = asked.from > known.from ? asked.from : known.from
    const last = asked.until < known.until ? asked.until : known.until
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

function isMeant(record: MonthOfUsage, { us, scope, from, until, only }: ReportQuestion): boolean {
  if (record.month < from || record.month > until) return false
  const isOurs = record.home === us
  if (scope === 'own' ? !isOurs : record.site !== us || (scope === 'others' && isOurs)) return false
  return reportColumns.every((column) => {
    const wanted = only[column] ?? record[column]
    return column === 'project' ? isSameProject(wanted, record.project) : wanted === record[column]
  })
}

/** What `all` has and `part` has not. Undefined: nothing. */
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
      if (!groups.has(key)) groups.set(key, { of, ...nothing })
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
