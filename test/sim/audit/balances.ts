// Computes the balance between two sites from their statements, without the ledger's rules.

import { holdSums } from '../checks/sums.ts'
import type { Entry } from './exports.ts'

type Balance = Record<'agreed' | 'settled' | 'limit' | 'asked' | 'held' | 'claimed', bigint>

const amountOf = (entry: Entry | undefined, field = 'amount'): bigint =>
  BigInt((entry?.body[field] as string | undefined) ?? 0)

/** All entries must be between the creditor and one other site. */
export function balanceOf(entries: readonly Entry[], creditor: string): Balance {
  const bySid = new Map<unknown, Entry>(entries.map((one) => [one.sid, one]))
  // A proposal takes effect with the other site's agreement.
  const effective = entries
    .filter(({ body }) => body['side'] !== 'offer')
    .flatMap((one) => (one.body['side'] === 'agree' ? (bySid.get(one.body[one.kind]) ?? []) : one))
  const credit = entries.findLast(({ kind, from }) => kind === 'credit' && from === creditor)
  const sums = { settled: 0n, limit: amountOf(credit, 'limit'), asked: 0n, held: 0n, claimed: 0n }
  let net = 0n
  for (const one of effective.filter(({ kind }) => kind === 'settle')) {
    const payer = one.body['payer'] === 'author' ? one.from : one.to
    if (payer === creditor) net += amountOf(one)
    else sums.settled += amountOf(one)
  }
  const byHold = Map.groupBy(effective, ({ body }) => body['hold'])
  for (const [sid, { host, grant, accepted }] of holdSums(entries.map(({ note }) => note))) {
    if (grant !== '') continue
    net += host === creditor ? accepted : -accepted
    const steps = byHold.get(sid) ?? []
    if (host !== creditor || steps.some((step) => endsHold(step, accepted))) continue
    sums[steps.length === 0 ? 'asked' : 'held'] += amountOf(bySid.get(sid)) - accepted
    sums.claimed += amountOf(steps.findLast(({ kind }) => kind === 'usage')) - accepted
  }
  return { ...sums, agreed: net > sums.settled ? net - sums.settled : 0n }
}

function endsHold(step: Entry, accepted: bigint): boolean {
  const { kind, body } = step
  const isDemand =
    (kind === 'usage' && body['final'] === 1) || (kind === 'resolve' && body['side'] !== 'clause')
  return isDemand ? amountOf(step) <= accepted : kind === 'void' || kind === 'declined'
}
