// Response types of the local API for blocked guests and the homes of a shared project.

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
