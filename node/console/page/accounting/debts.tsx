// Shows who owes whom, according to the ledgers that the browser has verified.

import type { VerifyReport } from '../../../../protocol/accounting/verify/verify.ts'
import { Money, Table, type Column } from '../shared/components.tsx'
import type { Shown } from '../shared/html.ts'

type Pair = VerifyReport['pairs'][number]

/** Amounts from ledgers with faults prove nothing, so they are not shown. */
export function Debts({ report: { verdict, pairs } }: { report: VerifyReport }): Shown {
  const rows = pairs.filter(({ agreed, claimed, held }) => agreed !== 0n || claimed + held > 0n)
  if (verdict === 'broken' || rows.length === 0) return <></>
  return (
    <>
      <h2>Who owes whom</h2>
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
  { title: 'owes', cell: ({ creditor }) => creditor },
  ...(['agreed', 'claimed', 'held'] as const).map((name): Column<Pair> => ({
    title: name,
    number: true,
    cell: (pair) => <Money amount={String(pair[name])} />,
  })),
  { title: 'seen by', wide: true, cell: ({ seen }) => seen },
]
