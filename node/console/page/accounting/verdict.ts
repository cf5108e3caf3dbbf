// The verdict of a verification in the browser: verified, incomplete or failed.

import { gapText } from '../../../../protocol/accounting/verify/report.ts'
import type { VerifyReport } from '../../../../protocol/accounting/verify/verify.ts'
import { plural } from '../shared/format.ts'

export interface Verdict {
  readonly kind: 'verified' | 'incomplete' | 'failed'
  readonly headline: string
  readonly detail: string
}

/**
 * Returns the sites whose ledgers are not in the report: those of `members`, the federation's current
 * sites, or if these are unknown, the members that the checked ledgers name.
 */
export function uncheckedSites(
  { logs, incomplete }: VerifyReport,
  members: readonly string[],
): string[] {
  const checked = new Set<string>(logs.map(({ site }) => site))
  const absent = incomplete.find(({ code }) => code === 'ledgers')?.subjects ?? []
  return [...new Set(members.length > 0 ? members : absent)].filter((site) => !checked.has(site))
}

export function verdictOf(report: VerifyReport, members: readonly string[]): Verdict {
  const { verdict, findings, findingsMore } = report
  const logs = report.logs.filter(({ role }) => role === 'newest')
  if (verdict === 'broken') {
    const detail = `The ledgers contain ${plural(findings.length + findingsMore, 'error')}.`
    return { kind: 'failed', headline: 'Failed', detail }
  }
  const checked = new Set<string>(logs.map(({ site }) => site))
  const missing = uncheckedSites(report, members)
  const entries = plural(
    logs.reduce((sum, log) => sum + log.entries, 0),
    'entry',
    'entries',
  )
  // The ledgers also name former members, which no longer serve theirs.
  const gaps = report.incomplete.filter(({ code }) => code !== 'ledgers')
  if (verdict === 'holds' && missing.length + gaps.length === 0) {
    const detail = `${plural(logs.length, 'ledger')}, ${entries}.`
    return { kind: 'verified', headline: 'Verified', detail }
  }
  const total = checked.size + Math.max(missing.length, report.unusable.length)
  return {
    kind: 'incomplete',
    headline:
      total === checked.size
        ? 'Incomplete'
        : `Incomplete: ${checked.size} of ${plural(total, 'ledger')}`,
    detail: [
      ...(checked.size > 0 ? [`No errors in ${entries}.`] : []),
      ...(missing.length > 0 ? [`Not checked: ${missing.join(', ')}.`] : []),
      ...gaps.map((gap) => `${gapText(gap).replace(/^./, (first) => first.toUpperCase())}.`),
      ...(verdict === 'unusable' ? ['An input is not a ledger.'] : []),
    ].join(' '),
  }
}
