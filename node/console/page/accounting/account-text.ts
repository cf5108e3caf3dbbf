// What the page of accounts says of an account, and of what is open in it.

import type { LedgerEntryRow, OpenRow } from '../../../http/api/ledger.ts'
import { hundredths } from '../shared/format.ts'
import { percentText, type Used } from '../shared/limits.ts'

/** Whether the next word is this site's. */
export function waitsForUs({ kind, role, todo }: OpenRow): boolean {
  const [first = ''] = todo
  return (
    role === 'addressee' ||
    /--(agree|clause)\b/.test(first) ||
    (role === 'home' && kind === 'claim' && first !== '')
  )
}

/** `91 % of 100.00` */
export function limitText(of: Used): string {
  return of.limit === 0n ? 'none' : `${percentText(of)} of ${hundredths(String(of.limit))}`
}

/** The day on which both had agreed to a payment, or a debt was forgiven; entries newest first. */
export function lastSettled(settled: readonly LedgerEntryRow[], site: string): string {
  const last = settled.find(
    ({ from, to, body }) => (from === site || to === site) && body['side'] !== 'offer',
  )
  const at = last?.body['at']
  return typeof at === 'number' ? new Date(at).toISOString().slice(0, 10) : ''
}

/** Who asks for what, such as `birch.example claims 0.40 cr`. */
export function questionText({ kind, site, role, asks, amount, payment }: OpenRow): string {
  const cr = hundredths(role === 'addressee' ? amount : asks)
  if (payment) {
    return `${site} says: ${payment.debtor} paid ${cr} cr (reference: ${payment.reference})`
  }
  if (kind === 'proposal') return `${site} would end a hold at ${cr} cr`
  return role === 'host'
    ? `${site} has not answered a claim of ${cr} cr`
    : `${site} claims ${cr} cr`
}
