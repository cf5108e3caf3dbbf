// Computes a host's account with an authority: the work charged to the authority's allocations, and
// its payments [GRANT-6]. This account is separate from the pair's balance, because the authority's
// log does not contain the credit holds.
//
// Invariant: each accepted amount is in exactly one of the two accounts.

import { compareBytes, type SiteName } from '../base/ids.ts'
import { allocationPaymentOf } from '../rules/ledger/allocation-payment.ts'
import type { History, HistoryEvent } from './history.ts'

export interface AllocationBalance {
  /** The authority that granted the allocation. */
  readonly site: SiteName
  readonly accepted: bigint
  readonly paid: bigint
  /** The amount that the authority still owes the host. */
  readonly net: bigint
}

/**
 * Rewrites an event with the authority as the debtor, so that invoices and debt ages are computed
 * as for any other account. Returns undefined if the event does not belong to an allocation account
 * of the log's site.
 */
export function chargedToAuthority(
  event: HistoryEvent,
  history: History,
): HistoryEvent | undefined {
  if (event.kind === 'settled') {
    const isReceipt = event.how === 'forgiven' && event.creditor === history.log
    if (isReceipt && event.creditNote) {
      const { grant, amount } = event.creditNote
      const debtor = history.authorityOf(grant)
      return debtor === undefined || debtor === history.log
        ? undefined
        : { ...event, debtor, amount }
    }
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
  /** Adds an event returned by `chargedToAuthority`. */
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
