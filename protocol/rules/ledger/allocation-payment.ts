// Encodes a host's receipt for an authority's payment for work charged to its allocations
// [GRANT-6].
//
// That work is not in the pair's accounts, so the payment must not change their balance. The
// receipt is therefore a `settle` `forgive` of amount 0 whose reference contains the amount. Every
// verifier accepts it, both logs contain it, and a restore recovers it.

import { microcredits, microcreditsMax, type Microcredits } from '../../base/units.ts'

export interface AllocationPayment {
  readonly amount: Microcredits
  readonly reference: string
}

// Signed statements contain this prefix and sites parse it on replay, so it must not change.
const pattern = /^allocations paid, ([1-9]\d{0,18}) microcredits: (.+)$/su

export function paymentReference({ amount, reference }: AllocationPayment): string {
  return `allocations paid, ${amount} microcredits: ${reference}`
}

/**
 * Parses a `settle` `forgive` from a host to an authority; undefined if it is not such a receipt.
 */
export function allocationPaymentOf(forgiven: AllocationPayment): AllocationPayment | undefined {
  if (forgiven.amount !== 0n) return undefined
  const [, digits, reference] = pattern.exec(forgiven.reference) ?? []
  if (digits === undefined || reference === undefined) return undefined
  const amount = BigInt(digits)
  return amount > microcreditsMax ? undefined : { amount: microcredits(amount), reference }
}
