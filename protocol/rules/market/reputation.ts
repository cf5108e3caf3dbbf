// Computes a site's reputation from its past: the value that it kept and the value that it failed,
// where older values count less.

import { assert } from '../../base/assert.ts'
import { microcredits, mulDivDown, type Microcredits } from '../../base/units.ts'

/** m: an unknown site counts as if it had kept this much, and failed this much. */
export const priorMicrocredits = 10_000_000n

/** The most that one hold counts: it moves an unknown site to 666 or 333 at the most. */
export const holdWeightMax = 10_000_000n

export const halfLifeMs = 90 * 86_400_000

/** Value kept and failed, in microcredits. */
export interface Weights {
  readonly kept: Microcredits
  readonly failed: Microcredits
}

/**
 * `value` after `ageMs`: halved for each whole half-life, with a straight line between. That is
 * value × (2H - rest) / (2H × 2^halvings), rounded down once.
 */
export function weighByAge(value: bigint, ageMs: number): Microcredits {
  assert(value >= 0n && Number.isSafeInteger(ageMs) && ageMs >= 0, 'a value and an age')
  const half = BigInt(halfLifeMs)
  const [halvings, rest] = [BigInt(ageMs) / half, BigInt(ageMs) % half]
  // After so many halvings nothing is left of a 64-bit amount.
  if (halvings > 63n) return microcredits(0n)
  return microcredits(mulDivDown(value, 2n * half - rest, (2n * half) << halvings))
}

/** (R + m) / (R + S + 2m) in permille, rounded down; half of it while a challenge is open. */
export function scoreOf({ kept, failed }: Weights, challenged = false): number {
  const score = mulDivDown(1_000n, kept + priorMicrocredits, kept + failed + 2n * priorMicrocredits)
  return Number(challenged ? score / 2n : score)
}
