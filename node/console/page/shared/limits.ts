// Computes what sites owe each other, and how much of a credit limit is used.

import type { LedgerSummary } from '../../../../protocol/api/ledger.ts'

type Pair = LedgerSummary['pairs'][number]

/** The amount owed or reserved, and the limit. */
export interface Used {
  readonly used: bigint
  readonly limit: bigint
}

/** The creditor's credit holds cover future claims, so they count against the debtor's limit. */
const usedOf = (owed: bigint, held: string, limit: string): Used => {
  const sum = owed + BigInt(held)
  return { used: sum > 0n ? sum : 0n, limit: BigInt(limit) }
}

export const usedOfOurs = ({ balance, heldByThem, weOweLimit }: Pair): Used =>
  usedOf(-BigInt(balance), heldByThem, weOweLimit)
export const usedOfTheirs = ({ balance, heldByUs, theyOweLimit }: Pair): Used =>
  usedOf(BigInt(balance), heldByUs, theyOweLimit)

/** Sums the positive balances, or with a `sign` of -1 the negative ones. */
export function totalOwed(
  rows: readonly { readonly balance: string | bigint }[],
  sign: 1n | -1n,
): bigint {
  return rows.reduce((total, { balance }) => {
    const owed = BigInt(balance) * sign
    return owed > 0n ? total + owed : total
  }, 0n)
}

/** Formats the used share, such as `91 %` or `<1 %`. */
export function percentText({ used, limit }: Used): string {
  const percent = (used * 100n) / limit
  return `${percent === 0n && used > 0n ? '<1' : percent} %`
}
