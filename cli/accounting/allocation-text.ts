// Formats the section of `gridnode balance` that lists what authorities owe for work charged to
// their allocations.

import type { AllocationBalance } from '../../protocol/accounting/allocation-account.ts'
import type { Context } from '../base/command.ts'
import { table } from '../base/output.ts'
import { amountText } from './invoice-text.ts'

export function allocationText(
  { terminal, style }: Context,
  rows: readonly AllocationBalance[],
): string {
  if (rows.length === 0) return ''
  return (
    table(
      [
        { title: 'ALLOCATIONS OF', shrinkTo: 14 },
        { title: 'WORK', align: 'right' },
        { title: 'PAID', align: 'right' },
        { title: 'OWED TO US', align: 'right' },
      ],
      rows.map(({ site, accepted, paid, net }) => [site, ...[accepted, paid, net].map(amountText)]),
      { width: terminal.out.columns(), style },
    ) + "\nuse --allocations with 'gridnode invoice' and 'gridnode ledger settle' for these\n"
  )
}
