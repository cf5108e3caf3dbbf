// Formats the section of `gridnode billing balance` that lists what authorities owe for work charged to
// their allocations.

import type { AllocationBalance } from '../../protocol/accounting/allocation-account.ts'
import type { Context } from '../base/command.ts'
import { credits, itemTable } from '../base/output.ts'

export function allocationText(context: Context, rows: readonly AllocationBalance[]): string {
  if (rows.length === 0) return ''
  return (
    itemTable(context, rows, [
      { title: 'SITE ALLOCATIONS OF', shrinkTo: 14, cell: (row) => row.site },
      { title: 'WORK', align: 'right', cell: (row) => credits(row.accepted) },
      { title: 'PAID', align: 'right', cell: (row) => credits(row.paid) },
      { title: 'OWED TO US', align: 'right', cell: (row) => credits(row.net) },
    ]) + "\nfor these, add --allocations to 'billing invoice' and 'billing ledger settle'\n"
  )
}
