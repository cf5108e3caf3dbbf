// The verdict of a verification in the browser: verified, incomplete or failed.

import type { VerifyReport } from '../../../../protocol/accounting/verify/verify.ts'
import { plural } from '../shared/format.ts'

export interface Verdict {
  readonly kind: 'verified' | 'incomplete' | 'failed'
  readonly headline: string
  readonly detail: string
}

/**
 * Summarizes a report. Sites that appear in the ledgers are expected in addition to `members`, the
 * federation's known sites.
 */
export function verdictOf(report: VerifyReport, members: readonly string[]): Verdict {
  const { verdict, findings, findingsMore, logs, pairs } = report
  if (verdict === 'broken') {
    const detail = `${plural(findings.length + findingsMore, 'error')}.`
    return { kind: 'failed', headline: 'Failed', detail }
  }
  const checked = new Set<string>(logs.map(({ site }) => site))
  const traders = pairs.flatMap(({ debtor, creditor }) => [debtor, creditor])
  const all = new Set([...checked, ...members, ...traders])
  const missing = [...all].filter((site) => !checked.has(site))
  const entries = plural(
    logs.reduce((sum, log) => sum + log.entries, 0),
    'entry',
    'entries',
  )
  if (verdict === 'holds' && missing.length === 0) {
    const detail = `${plural(logs.length, 'ledger')}, ${entries}.`
    return { kind: 'verified', headline: 'Verified', detail }
  }
  const total = Math.max(all.size, checked.size + report.unusable.length)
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
