// Response types of the local API for blocked guests and the spending of a project, with the
// functions that both interfaces use to display that spending.

import type { ReportSumsResponse } from './report.ts'

export interface BlockRow {
  readonly site: string
  /** The blocked user. Absent if the entire site is blocked. */
  readonly user?: string
  readonly reason: string
  readonly sinceEpochMs: number
}

/** Amounts are microcredits. */
export interface ProjectHomeRow {
  readonly home: string
  /** Total of the slices that started in these months. Absent in this site's own row. */
  readonly granted?: string
  /** Absent if the home has not reported, because it was unreachable or runs an older version. */
  readonly spent?: string
  readonly users: readonly { readonly user: string; readonly spent: string }[]
}

export interface ProjectHomesResponse {
  readonly months: readonly string[]
  /** This site first. */
  readonly homes: readonly ProjectHomeRow[]
  /** The sum of all known amounts. */
  readonly spent: string
  /** Absent in responses of 0.3.0 and older. */
  readonly usage?: ProjectUsage
  /** Set if the site hides the spending of other users. All amounts are then this user's. */
  readonly onlyUser?: string
}

/** The usage of a project by this site's users. */
export interface ProjectUsage {
  readonly users: readonly (ReportSumsResponse & { readonly user: string })[]
  /** The most expensive jobs. Absent if the period has too many jobs to rank. */
  readonly jobs?: readonly ProjectJobRow[]
}

export interface ProjectJobRow extends ReportSumsResponse {
  readonly job: string
  readonly name: string
  readonly user: string
}

export interface Spender {
  /** The user of another home is `user@home`. */
  readonly user: string
  readonly spent: string
  /** Other homes report only the amount. */
  readonly usage: ReportSumsResponse | undefined
}

/** Returns the users of all homes, highest spending first. */
export function spendersOf({ homes, usage }: ProjectHomesResponse): readonly Spender[] {
  const local = new Map(usage?.users.map((row) => [row.user, row]))
  return homes
    .flatMap(({ home, users, granted }) =>
      users.map(({ user, spent }) => ({
        user: `${user || '(none)'}${granted === undefined ? '' : `@${home}`}`,
        spent,
        usage: granted === undefined ? local.get(user) : undefined,
      })),
    )
    .toSorted((a, b) => Number(BigInt(b.spent) - BigInt(a.spent)))
}

/** Formats the months as the period of a report, such as `2026-01..2026-03`. */
export function reportPeriod({ months }: ProjectHomesResponse): string {
  return months.length > 1 ? `${months[0]}..${months.at(-1)}` : months[0]!
}
