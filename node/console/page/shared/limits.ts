// How much of a limit of credit is used.

import type { LedgerSummary } from '../../../http/api/ledger.ts'

type Pair = LedgerSummary['pairs'][number]

/** What is owed or held of a limit. */
export interface Used {
  readonly used: bigint
  readonly limit: bigint
}

/** A creditor holds for what may be claimed, so its holds count against what the other may owe. */
const usedOf = (owed: bigint, held: string, limit: string): Used => {
  const sum = owed + BigInt(held)
  return { used: sum > 0n ? sum : 0n, limit: BigInt(limit) }
}

export const usedOfOurs = ({ balance, heldByThem, weOweLimit }: Pair): Used =>
  usedOf(-BigInt(balance), heldByThem, weOweLimit)
export const usedOfTheirs = ({ balance, heldByUs, theyOweLimit }: Pair): Used =>
  usedOf(BigInt(balance), heldByUs, theyOweLimit)

/** `91 %`; of little `<1 %`. */
export function percentText({ used, limit }: Used): string {
  const percent = (used * 100n) / limit
  return `${percent === 0n && used > 0n ? '<1' : percent} %`
}
