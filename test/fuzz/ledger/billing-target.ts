// Fuzzes the parsers of the structured references in `settle` statements.

import { microcredits, microcreditsMax } from '../../../protocol/base/units.ts'
import {
  creditNoteOf,
  creditRefusalOf,
  creditRequestOf,
  dateIn,
  gpuTermsOf,
} from '../../../protocol/rules/ledger/billing-references.ts'
import { requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

const sid = '0123456789abcdef'.repeat(4)

export const billingTarget: Target = {
  name: 'billing-references',
  cost: 1,
  seeds: () => [
    `credit note, hold ${sid}, job 0123456789ab: refund (dated 1750000000000)`,
    `credit note, hold ${sid}, job 0123456789ab, 9223372036854775807 microcredits of 0123456789abcdef: x`,
    `credit request, hold ${sid}, 5 microcredits: slow`,
    `credit declined, hold ${sid}: no`,
    `contract ${sid}, 2 GPUs per 1 cores, 36 microcredits per core-hour, 3600 per GPU-hour`,
  ],
  check(reference) {
    requireThat(!Number.isNaN(new Date(dateIn(reference) ?? 0).getTime()), 'the date is valid')
    for (const amount of [0n, 7n]) {
      const fields = { amount: microcredits(amount), reference }
      const [note, request, gpu] = [
        creditNoteOf(fields),
        creditRequestOf(fields),
        gpuTermsOf(fields),
      ]
      const meanings = [note, request, gpu, creditRefusalOf(fields)].filter(Boolean)
      requireThat(meanings.length <= 1, 'a reference has one meaning')
      const credited = (note ?? request)?.amount ?? 1n
      requireThat(credited > 0n && credited <= microcreditsMax, 'the amount is in range')
      requireThat(
        amount === 0n || meanings.length === 0 || note?.amount === amount,
        'no reference hides a transfer',
      )
      requireThat(!gpu || gpu.cores > 0, 'the cores can be a divisor')
    }
  },
}
