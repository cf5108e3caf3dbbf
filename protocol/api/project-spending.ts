// Prepares a project's spending for `gridnode billing project` and the console's project page.

import type { ProjectHomesResponse } from './relations.ts'
import type { ReportSumsResponse } from './report.ts'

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
