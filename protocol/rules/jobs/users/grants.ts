// Divides the spending of a dated allowance among its grants, each of which has its own term. A
// charge uses the active grant that ends first.
//
// Invariant: the first grant has all spending that no other has, including that before their addition.

import { clampMicrocredits, type Microcredits } from '../../../base/units.ts'
import { limitsOf, type DatedAllowance } from './allowance.ts'
import { termState, type Term } from './term.ts'

export const grantsMax = 16

export interface GrantSpending {
  readonly spent: Microcredits
  /** The parts of `spent`, by the term of the grant. */
  readonly drawn?: Readonly<Record<string, Microcredits>>
}

export const termKey = ({ fromEpochMs, untilEpochMs }: Term): string =>
  `${fromEpochMs}_${untilEpochMs}`

/** A grant replaces one with the same term, so a repeated request changes nothing. */
export function withGrant(known: DatedAllowance, added: DatedAllowance): DatedAllowance {
  const all = [...(known.grants ?? [known]), added]
  const grants = [...new Map(all.map(({ gets, term }) => [termKey(term), { gets, term }])).values()]
  const { end, untilEpochMs } =
    added.term.untilEpochMs > known.term.untilEpochMs ? added.term : known.term
  const gets = clampMicrocredits(grants.reduce((sum, one) => sum + one.gets, 0n))
  return {
    ...added,
    // Only `slow` has an explicit overdraft; the default follows the total.
    ...(added.beyond !== 'slow' && limitsOf(gets, added.beyond, undefined)),
    gets,
    term: { ...known.term, end, untilEpochMs },
    ...(grants.length > 1 && { grants }),
  }
}

/** Returns `drawn` after a charge, or after a refund if `amount` is negative. */
export function drawnAfter(
  allowance: DatedAllowance,
  spending: GrantSpending,
  { amount, nowMs }: { readonly amount: bigint; readonly nowMs: number },
): Record<string, Microcredits> {
  const grants = usedGrants(allowance, spending)
  const drawn: Record<string, Microcredits> = {}
  let left = amount
  for (const { gets, term, used } of amount < 0n ? grants.toReversed() : grants) {
    const free = termState(term, nowMs) === 'active' ? positive(gets - used) : 0n
    const part = left < 0n ? -smaller(-left, used) : smaller(left, free)
    drawn[termKey(term)] = clampMicrocredits(used + part)
    left -= part
  }
  return drawn
}

/**
 * Returns the part of `gets` that has lapsed or is not available yet. `slicedBefore` returns what
 * was granted to other homes before a time, which counts as spent [SLICE-3].
 */
export function unavailable(
  allowance: DatedAllowance,
  spending: GrantSpending,
  {
    nowMs,
    slicedBefore,
  }: { readonly nowMs: number; readonly slicedBefore: (epochMs: number) => bigint },
): bigint {
  let [sum, sliced] = [0n, 0n]
  for (const { gets, term, used } of usedGrants(allowance, spending)) {
    const [state, unused] = [termState(term, nowMs), positive(gets - used)]
    if (state === 'active') continue
    const covered =
      state === 'ended' ? smaller(unused, slicedBefore(term.untilEpochMs) - sliced) : 0n
    sliced += covered
    sum += unused - covered
  }
  return sum
}

/** Returns the grants in the order in which they end. */
function usedGrants({ grants = [] }: DatedAllowance, { spent, drawn = {} }: GrantSpending) {
  const later = grants.slice(1).map((one) => ({ ...one, used: drawn[termKey(one.term)] ?? 0n }))
  const used = positive(later.reduce((rest: bigint, one) => rest - one.used, spent))
  return [...grants.slice(0, 1).map((one) => ({ ...one, used })), ...later].sort(
    (a, b) => a.term.untilEpochMs - b.term.untilEpochMs,
  )
}

const smaller = (a: bigint, b: bigint): bigint => (a < b ? a : b)
const positive = (amount: bigint): bigint => (amount > 0n ? amount : 0n)
