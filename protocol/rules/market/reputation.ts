// Computes a site's reputation from the value of the commitments that it fulfilled and of those
// that it failed. Older values have less weight.

import { assert } from '../../base/assert.ts'
import { microcredits, mulDivDown, type Microcredits } from '../../base/units.ts'

/** The prior m: an unknown site is treated as having fulfilled and failed this amount each. */
export const priorMicrocredits = 10_000_000n

/** Maximum weight of one credit hold, which can move an unknown site's score to 666 or 333. */
export const holdWeightMax = 10_000_000n

export const halfLifeMs = 90 * 86_400_000

/** The value of fulfilled (`kept`) and failed commitments, in microcredits. */
export interface Weights {
  readonly kept: Microcredits
  readonly failed: Microcredits
}

/**
 * Decays `value` by `ageMs`: halved for each full half-life, and linear in between. The result is
 * value × (2H - rest) / (2H × 2^halvings), rounded down once.
 */
export function weighByAge(value: bigint, ageMs: number): Microcredits {
  assert(
    value >= 0n && Number.isSafeInteger(ageMs) && ageMs >= 0,
    'value and age must be non-negative integers',
  )
  const half = BigInt(halfLifeMs)
  const [halvings, rest] = [BigInt(ageMs) / half, BigInt(ageMs) % half]
  // After this many halvings any 64-bit amount is zero.
  if (halvings > 63n) return microcredits(0n)
  return microcredits(mulDivDown(value, 2n * half - rest, (2n * half) << halvings))
}

/** Returns (R + m) / (R + S + 2m) in permille, rounded down; halved while a challenge is open. */
export function scoreOf({ kept, failed }: Weights, challenged = false): number {
  const score = mulDivDown(1_000n, kept + priorMicrocredits, kept + failed + 2n * priorMicrocredits)
  return Number(challenged ? score / 2n : score)
}

/**
 * [RECALL-5] Reduces a score by up to half, in proportion to the promised starts that the site
 * missed. The numbers are in thousandths. Ten kept starts are assumed, so one miss costs little.
 */
export function withMissedStarts(
  score: number,
  { kept, missed }: { readonly kept: number; readonly missed: number },
): number {
  return score - Math.floor((score * missed) / (2 * (kept + missed + 10_000)))
}
