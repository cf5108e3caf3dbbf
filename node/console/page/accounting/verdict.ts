// The verdict of a verification in the browser: verified, incomplete or failed.

import type { VerifyReport } from '../../../../protocol/accounting/verify/verify.ts'
import { plural } from '../shared/format.ts'

export interface Verdict {
  readonly kind: 'verified' | 'incomplete' | 'failed'
  readonly headline: string
  readonly detail: string
}

/**
 * Returns the sites whose ledgers are not in the report: those of `members`, the federation's current
 * sites, or if these are unknown, those that trade in the checked ledgers.
 */
export function uncheckedSites(
  { logs, pairs }: VerifyReport,
  members: readonly string[],
): string[] {
  const checked = new Set<string>(logs.map(({ site }) => site))
  const traders = pairs.flatMap(({ debtor, creditor }) => [debtor, creditor])
  return [...new Set(members.length > 0 ? members : traders)].filter((site) => !checked.has(site))
}

export function verdictOf(report: VerifyReport, members: readonly string[]): Verdict {
  const { verdict, findings, findingsMore, logs } = report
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
  if (verdict === 'holds' && missing.length === 0) {
    const detail = `${plural(logs.length, 'ledger')}, ${entries}.`
    return { kind: 'verified', headline: 'Verified', detail }
  }
  const total = checked.size + Math.max(missing.length, report.unusable.length)
  return {
    kind: 'incomplete',
    headline: `Incomplete: ${checked.size} of ${plural(total, 'ledger')}`,
    detail: [
      ...(checked.size > 0 ? [`No errors in ${entries}.`] : []),
      ...(missing.length > 0 ? [`Not checked: ${missing.join(', ')}.`] : []),
      ...(verdict === 'unusable' ? ['An input is not a ledger.'] : []),
    ].join(' '),
  }
}
