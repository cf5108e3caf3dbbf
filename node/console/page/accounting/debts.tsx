// Shows the balances between sites according to the ledgers that the browser has verified.

import type { VerifyReport } from '../../../../protocol/accounting/verify/verify.ts'
import { Money, Table, type Column } from '../shared/components.tsx'
import type { Shown } from '../shared/html.ts'

type Pair = VerifyReport['pairs'][number]

/** Shows nothing if verification failed, because the amounts are then unreliable. */
export function Debts({ report: { verdict, pairs } }: { report: VerifyReport }): Shown {
  const rows = pairs.filter(({ agreed, claimed, held }) => agreed !== 0n || claimed + held > 0n)
  if (verdict === 'broken' || rows.length === 0) return <></>
  return (
    <>
      <h2>Balances</h2>
      <Table
        label="debts"
        columns={columns}
        rows={rows}
        keyOf={({ debtor, creditor }: Pair) => `${debtor}>${creditor}`}
      />
    </>
  )
}

const columns: readonly Column<Pair>[] = [
  { title: 'debtor', cell: ({ debtor }) => <b>{debtor}</b> },
  { title: 'creditor', cell: ({ creditor }) => creditor },
  ...(['agreed', 'claimed', 'held'] as const).map((name): Column<Pair> => ({
    title: name === 'held' ? 'reserved' : name,
    number: true,
    cell: (pair) => <Money amount={String(pair[name])} />,
  })),
  { title: 'seen by', wide: true, cell: ({ seen }) => seen },
]
