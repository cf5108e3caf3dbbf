// The verdict of a verification in the browser, and the debts that the checked ledgers show.

import type { VerifyReport } from '../../../../protocol/books/verify/verify.ts'
import type { Shown } from '../shared/html.ts'
import { html } from '../shared/html.ts'
import type { Column } from '../shared/parts.ts'
import { Money, Table } from '../shared/parts.ts'
import { plural } from '../shared/words.ts'

type Pair = VerifyReport['pairs'][number]

export interface Verdict {
  readonly kind: 'verified' | 'incomplete' | 'failed'
  readonly headline: string
  readonly detail: string
}

/** `members`: the federation's sites, if known. Sites that the ledgers trade with count too. */
export function verdictOf(report: VerifyReport, members: readonly string[]): Verdict {
  const { verdict, findings, findingsMore, logs, pairs } = report
  if (verdict === 'broken') {
    const detail = `${plural(findings.length + findingsMore, 'fault')}.`
    return { kind: 'failed', headline: 'Failed', detail }
  }
  const checked = new Set<string>(logs.map(({ site }) => site))
  const traders = pairs.flatMap(({ debtor, creditor }) => [debtor, creditor])
  const all = new Set([...checked, ...members, ...traders])
  const missing = [...all].filter((site) => !checked.has(site))
  const entries = plural(logs.reduce((sum, log) => sum + log.entries, 0), 'entry', 'entries')
  if (verdict === 'holds' && missing.length === 0) {
    const detail = `${plural(logs.length, 'ledger')}, ${entries}.`
    return { kind: 'verified', headline: 'Verified', detail }
  }
  const total = Math.max(all.size, checked.size + report.unusable.length)
  return {
    kind: 'incomplete',
    headline: `Incomplete: ${checked.size} of ${plural(total, 'ledger')}`,
    detail: [
      ...(checked.size > 0 ? [`No fault in ${entries}.`] : []),
      ...(missing.length > 0 ? [`Not checked: ${missing.join(', ')}.`] : []),
      ...(verdict === 'unusable' ? ['An input is not a ledger.'] : []),
    ].join(' '),
  }
}

/** Amounts from ledgers with faults prove nothing, so they are not shown. */
export function Debts({ report: { verdict, pairs } }: { report: VerifyReport }): Shown {
  const rows = pairs.filter(({ agreed, claimed, held }) => agreed !== 0n || claimed + held > 0n)
  return html`${verdict !== 'broken' && rows.length > 0 && html`<h2>Who owes whom</h2>
    <${Table} label="debts" columns=${columns} rows=${rows}
      keyOf=${({ debtor, creditor }: Pair) => `${debtor}>${creditor}`} />`}`
}

const columns: readonly Column<Pair>[] = [
  { title: 'debtor', cell: ({ debtor }) => html`<b>${debtor}</b>` },
  { title: 'owes', cell: ({ creditor }) => creditor },
  ...(['agreed', 'claimed', 'held'] as const).map((name): Column<Pair> => ({
    title: name, number: true, cell: (pair) => html`<${Money} amount=${String(pair[name])} />`,
  })),
  { title: 'seen by', wide: true, cell: ({ seen }) => seen },
]
