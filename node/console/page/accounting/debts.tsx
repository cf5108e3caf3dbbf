// Shows the balances between sites according to the ledgers that the browser has verified.

import type { VerifyReport } from '../../../../protocol/accounting/verify/verify.ts'
import { Money, Table, type Column } from '../shared/components.tsx'
import type { Rendered } from '../shared/html.ts'
import { Card } from '../shared/layout.tsx'
import { instant } from './entry-fields.ts'

type Pair = VerifyReport['pairs'][number]

/** Shows nothing if verification failed, because the amounts are then unreliable. */
export function Debts({ report: { verdict, pairs } }: { report: VerifyReport }): Rendered {
  const rows = pairs.filter(({ agreed, claimed, held }) => agreed !== 0n || claimed + held > 0n)
  if (verdict === 'broken' || rows.length === 0) return <></>
  return (
    <Card title="Balances" subtitle="Who owes whom, according to the checked ledgers" flush>
      <Table
        label="debts"
        columns={columns}
        rows={rows}
        keyOf={({ debtor, creditor }) => `${debtor}>${creditor}`}
      />
    </Card>
  )
}

const amountTitles = { agreed: 'Owed (cr)', claimed: 'Claimed (cr)', held: 'Reserved (cr)' }

const columns: readonly Column<Pair>[] = [
  { title: 'Debtor', cell: ({ debtor }) => <b>{debtor}</b> },
  { title: 'Creditor', cell: ({ creditor }) => creditor },
  ...(['agreed', 'claimed', 'held'] as const).map((name): Column<Pair> => ({
    title: amountTitles[name],
    number: true,
    cell: (pair) => <Money amount={pair[name]} />,
  })),
  { title: 'Seen by', cell: ({ seen }) => (seen === 'both' ? 'Both' : seen) },
  {
    title: 'Complete up to',
    cell: ({ completeUntilEpochMs: at }) => (at === 0 ? '' : instant(at)),
  },
]
