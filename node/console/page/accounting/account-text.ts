// Formats accounts and their open items for the Accounts page.

import type { LedgerEntryRow, OpenRow } from '../../../../protocol/api/ledger.ts'
import { hundredths } from '../shared/format.ts'
import { percentText, type Used } from '../shared/limits.ts'

/** Returns whether the item requires a response from this site. */
export function waitsForUs({ kind, role, todo }: OpenRow): boolean {
  const [first = ''] = todo
  return (
    role === 'addressee' ||
    /--(agree|clause)\b/.test(first) ||
    (role === 'home' && kind === 'claim' && first !== '')
  )
}

/** Formats the usage of a credit limit, such as `91 % of 100.00 cr`. */
export function limitText(of: Used): string {
  return of.limit === 0n ? 'none' : `${percentText(of)} of ${hundredths(of.limit)} cr`
}

/**
 * Returns the date of the last agreed payment or forgiven debt. `settled` is sorted newest first.
 */
export function lastSettled(settled: readonly LedgerEntryRow[], site: string): string {
  const last = settled.find(
    ({ from, to, body }) =>
      (from === site || to === site) && body['side'] !== 'offer' && body['amount'] !== '0',
  )
  const at = last?.body['at']
  return typeof at === 'number' ? new Date(at).toISOString().slice(0, 10) : ''
}

/** Describes an open item, such as `birch.example claims 0.40 cr`. */
export function pendingItemText({ kind, site, role, asks, amount, payment }: OpenRow): string {
  const cr = hundredths(role === 'addressee' ? amount : asks)
  if (payment) {
    return `${site} reports that ${payment.debtor} paid ${cr} cr (reference: ${payment.reference})`
  }
  if (kind === 'refund') return `${site} requests a credit note of ${cr} cr`
  if (kind === 'proposal') return `${site} offers to resolve a credit hold at ${cr} cr`
  return role === 'host'
    ? `${site} has not responded to a claim of ${cr} cr`
    : `${site} claims ${cr} cr`
}
