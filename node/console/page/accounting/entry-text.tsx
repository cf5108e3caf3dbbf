// The words for an entry of the ledger, in lists and by itself.

import type { LedgerEntryRow } from '../../../http/api/ledger.ts'
import type { Column } from '../shared/components.tsx'
import { credits, grouped } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { linkTo } from '../shared/route.ts'
import { instant } from './entry-fields.ts'
import { says } from './entry-summary.ts'

const kindLink = ({ index, kind }: LedgerEntryRow): Shown => (
  <a class="name" href={linkTo(`ledger/${index}`)}>
    {kind}
  </a>
)

export const toText = ({ to }: LedgerEntryRow): string => (to === '*' || to === '' ? 'all' : to)

export const entryColumns: readonly Column<LedgerEntryRow>[] = [
  { title: 'entry', number: true, cell: ({ index }) => grouped(index) },
  { title: 'kind', cell: kindLink },
  { title: 'from', cell: ({ from }) => from },
  { title: 'to', cell: toText },
  { title: 'says', wide: true, cell: says },
  { title: 'when', cell: ({ body }) => instant(body['at']) },
]

/** A step on the way of a hold: what was said, and the money that it names. */
export function stepWords({ kind, body }: LedgerEntryRow): { word: string; money: string } {
  const side = body['side']
  const word =
    kind === 'contract' && side === 'agree' ? 'agreed' : kind === 'resolve' ? String(side) : kind
  const amount = body['amount'] ?? body['contested']
  return { word, money: typeof amount === 'string' ? `${credits(amount)} cr` : '' }
}
