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
  /** Absent if the home has not reported, because it was unreachable. */
  readonly spent?: string
  readonly users: readonly { readonly user: string; readonly spent: string }[]
}

export interface ProjectHomesResponse {
  readonly months: readonly string[]
  /** This site first. */
  readonly homes: readonly ProjectHomeRow[]
  /** The sum of all known amounts. */
  readonly spent: string
  readonly usage: ProjectUsage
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

/** The complete policy that a motion proposes. */
export interface MotionView {
  readonly id: string
  /** It replaces the governors without their vote, and applies only at sites that vote for it. */
  readonly isRecovery: boolean
  readonly governors: readonly string[]
  readonly threshold: number
  readonly witnesses: readonly string[]
  readonly quorum: number
  readonly authorities: readonly string[]
  /** `kept` lists the sites that an expelled site admitted and that stay in good standing. */
  readonly expelled: readonly { readonly site: string; readonly kept: readonly string[] }[]
  /** The other members whose admission derives from an expelled site. */
  readonly excluded: readonly string[]
  /** The sites whose administrators have voted for it. */
  readonly votes: readonly string[]
  /** The number of further votes that carried it, whose sites are not recorded. */
  readonly votesUnrecorded?: number
  /** How it differs from the preceding policy. Absent for the first decision. */
  readonly changes?: readonly string[]
}

export interface GovernanceView {
  /** The latest decision. Absent while the founder alone sets the policy. */
  readonly decision?: MotionView
  readonly motions: readonly OpenMotion[]
  readonly newMembers: readonly {
    readonly site: string
    readonly sponsor: string
    readonly state: 'new' | 'unapproved' | 'excluded'
    readonly sinceEpochMs: number
  }[]
  /** Members with a lower protocol number than this site's. */
  readonly outdated: readonly string[]
}

export interface OpenMotion extends MotionView {
  readonly voters: readonly string[]
  readonly needed: number
  /** This site may vote for it, and has not. */
  readonly awaitsVote?: boolean
}

/** Omitted parts of the policy stay as they are. */
export interface MotionRequest {
  readonly governors?: readonly string[]
  readonly threshold?: number
  readonly witnesses?: readonly string[]
  readonly quorum?: number
  readonly authorities?: readonly string[]
  readonly expel?: string
  readonly readmit?: string
  readonly recover?: number
}
