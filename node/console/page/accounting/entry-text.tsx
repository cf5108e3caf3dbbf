// Labels and table columns for ledger entries.

import type { LedgerEntryRow } from '../../../../protocol/api/ledger.ts'
import { NameLink, type Column } from '../shared/components.tsx'
import { credits, grouped } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { linkTo } from '../shared/route.ts'
import { instant } from './entry-fields.ts'
import { entrySummary } from './entry-summary.ts'

const kindLink = ({ index, kind }: LedgerEntryRow): Rendered => (
  <NameLink href={linkTo(`ledger/${index}`)} name={kind} />
)

export const toText = ({ to }: LedgerEntryRow): string => (to === '*' || to === '' ? 'all' : to)

export const entryColumns: readonly Column<LedgerEntryRow>[] = [
  { title: 'Entry', number: true, cell: ({ index }) => grouped(index) },
  { title: 'Kind', cell: kindLink },
  { title: 'From', cell: ({ from }) => from },
  { title: 'To', cell: toText },
  { title: 'Summary', wide: true, cell: entrySummary },
  { title: 'Time', cell: ({ body }) => instant(body['at']) },
]

/** Returns the label and amount of one step in the history of a credit hold. */
export function describeStep({ kind, body }: LedgerEntryRow): { word: string; money: string } {
  const side = body['side']
  const word =
    kind === 'contract' && side === 'agree' ? 'agreed' : kind === 'resolve' ? String(side) : kind
  const amount = body['amount'] ?? body['contested']
  return { word, money: typeof amount === 'string' ? `${credits(amount)} cr` : '' }
}
