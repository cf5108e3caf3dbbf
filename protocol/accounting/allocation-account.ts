// Computes a host's account with an authority: the work on its allocations, and its payments
// [GRANT-6]. It is separate from the balance of the pair, because the authority's log does not have
// the holds. Invariant: each accepted amount is in exactly one of the two accounts.

import { compareBytes, type SiteName } from '../base/ids.ts'
import { allocationPaymentOf } from '../rules/ledger/allocation-payment.ts'
import type { History, HistoryEvent } from './history.ts'

export interface AllocationBalance {
  /** The authority. */
  readonly site: SiteName
  readonly accepted: bigint
  readonly paid: bigint
  /** What the authority still owes the host. */
  readonly net: bigint
}

/**
 * The event with the authority as its debtor, so that invoices and ages of debts are computed as
 * for any other account. Undefined if it does not belong to such an account of the log's site.
 */
export function chargedToAuthority(
  event: HistoryEvent,
  history: History,
): HistoryEvent | undefined {
  if (event.kind === 'settled') {
    const isReceipt = event.how === 'forgiven' && event.creditor === history.log
    const payment = isReceipt ? allocationPaymentOf(event) : undefined
    return payment && { ...event, ...payment, how: 'paid' }
  }
  if (event.kind !== 'accepted' && event.kind !== 'claimed') return undefined
  const { hold } = event
  const authority = hold.grant === '' ? undefined : history.authorityOf(hold.grant)
  if (hold.host !== history.log || authority === undefined || authority === hold.host) {
    return undefined
  }
  return { ...event, hold: { ...hold, home: authority, grant: '' } }
}

export function openAllocationBalances(): {
  /** Takes the results of `chargedToAuthority`. */
  take(event: HistoryEvent): void
  result(): readonly AllocationBalance[]
} {
  const sums = new Map<SiteName, { readonly accepted: bigint; readonly paid: bigint }>()
  const add = (site: SiteName, accepted: bigint, paid: bigint): void => {
    const before = sums.get(site) ?? { accepted: 0n, paid: 0n }
    sums.set(site, { accepted: before.accepted + accepted, paid: before.paid + paid })
  }
  return {
    take(event) {
      if (event.kind === 'accepted') add(event.hold.home, event.moved, 0n)
      if (event.kind === 'settled') add(event.debtor, 0n, event.amount)
    },
    result: () =>
      [...sums]
        .toSorted(([a], [b]) => compareBytes(a, b))
        .map(([site, { accepted, paid }]) => ({ site, accepted, paid, net: accepted - paid })),
  }
}
