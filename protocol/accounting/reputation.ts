// Computes a site's reputation for one observer, using only signed statements and integer
// arithmetic, so the same logs always give the same result. A counterparty's weight is capped by
// the credit that the observer grants it. Sybil sites have no credit, whereas a global score could
// not resist them (Cheng and Friedman 2005). The score is the mean of a beta distribution (Jøsang
// and Ismail 2002) weighted by value: (R + m) / (R + S + 2m).
//
// Invariants: without evidence the score is 500. Each counterparty changes R and S by at most the
// observer's credit to it. Weights only decay over time.

import { compareBytes, type SiteName } from '../base/ids.ts'
import { microcredits, type Microcredits } from '../base/units.ts'
import { holdWeightMax, scoreOf, weighByAge, type Weights } from '../rules/market/reputation.ts'
import type { StatementRef } from './history.ts'
import { countsAs, type HoldOutcome } from './hold-outcomes.ts'

/** Maximum number of entries returned with a score, newest first. The rest are only counted. */
export const reputationEntriesMax = 1_000

interface ReputationTerms {
  readonly observer: SiteName
  readonly subject: SiteName
  /** The reference time for ages. Later outcomes have age 0. */
  readonly asOfEpochMs: number
  /** Returns the credit limit that the observer grants a site; 0 for none. */
  readonly credit: (site: SiteName) => Microcredits
}

interface CounterpartyWeights {
  readonly site: SiteName
  /** Undefined for the observer itself, whose own experience is capped only per credit hold. */
  readonly credit: Microcredits | undefined
  /** Age-weighted totals, before the cap. */
  readonly weighed: Weights
  /** The part that contributes to R and S. */
  readonly counted: Weights
}

/** An outcome with its age-adjusted weight. */
interface WeighedOutcome extends HoldOutcome {
  readonly weight: Microcredits
}

export interface Reputation {
  readonly observer: SiteName
  readonly subject: SiteName
  readonly asOfEpochMs: number
  /** 0 to 1,000; 500 for an unknown site. */
  readonly scorePermille: number
  /** R and S. */
  readonly total: Weights
  /** Sorted by name. */
  readonly counterparties: readonly CounterpartyWeights[]
  /** Newest first. */
  readonly entries: readonly WeighedOutcome[]
  readonly entriesMore: number
  /** The observer's own evidence against the subject; any makes the score 0. */
  readonly evidence: readonly StatementRef[]
  /**
   * The site has failed to respond to a challenge that an honest site always meets. This halves the
   * score.
   */
  readonly challenged: boolean
}

interface Score {
  /**
   * Adds an outcome, ignoring those of other sites. Each credit hold must come from only one log.
   */
  add(outcome: HoldOutcome): void
  /** Adds a proof of misbehavior that the observer has verified and logged. */
  accuse(ref: StatementRef): void
  result(options?: { readonly challenged?: boolean }): Reputation
}

/** Accumulates the outcomes of a site. Memory use grows only with the number of counterparties. */
export function openScore(terms: ReputationTerms): Score {
  const sums = new Map<SiteName, { kept: bigint; failed: bigint }>()
  const holds = openHoldBound()
  const evidence: StatementRef[] = []
  let entries: WeighedOutcome[] = []
  let count = 0
  return {
    add(outcome) {
      if (outcome.site !== terms.subject || outcome.counterparty === terms.subject) return
      const counts = countsAs(outcome.how)
      const age = Math.max(0, terms.asOfEpochMs - outcome.endedEpochMs)
      const value = counts === 'neither' ? 0n : holds.bound(outcome, counts)
      const weight = weighByAge(value, age)
      const sum = sums.get(outcome.counterparty) ?? { kept: 0n, failed: 0n }
      if (counts !== 'neither') sum[counts] += weight
      sums.set(outcome.counterparty, sum)
      count += 1
      entries.push({ ...outcome, weight })
      if (entries.length >= 2 * reputationEntriesMax) entries = newest(entries)
    },
    accuse: (ref) => void evidence.push(ref),
    result({ challenged = false } = {}) {
      const counterparties = [...sums]
        .toSorted(([a], [b]) => compareBytes(a, b))
        .map(([site, sum]) => boundByCredit(terms, site, sum))
      const total = {
        kept: sumOf(counterparties.map(({ counted }) => counted.kept)),
        failed: sumOf(counterparties.map(({ counted }) => counted.failed)),
      }
      const shown = newest(entries)
      return {
        observer: terms.observer,
        subject: terms.subject,
        asOfEpochMs: terms.asOfEpochMs,
        scorePermille: evidence.length > 0 ? 0 : scoreOf(total, challenged),
        total,
        counterparties,
        entries: shown,
        entriesMore: count - shown.length,
        evidence,
        challenged,
      }
    },
  }
}

/** Caps the total weight of one credit hold, which may have several outcomes. */
function openHoldBound(): {
  bound(outcome: HoldOutcome, counts: 'kept' | 'failed'): bigint
} {
  // The outcomes of a hold arrive consecutively, when it ends.
  let hold = ''
  let left = { kept: 0n, failed: 0n }
  return {
    bound(outcome, counts) {
      if (outcome.hold !== hold) {
        hold = outcome.hold
        left = { kept: holdWeightMax, failed: holdWeightMax }
      }
      const taken = smaller(outcome.value, left[counts])
      left[counts] -= taken
      return taken
    },
  }
}

function boundByCredit(
  { observer, credit }: ReputationTerms,
  site: SiteName,
  { kept, failed }: { readonly kept: bigint; readonly failed: bigint },
): CounterpartyWeights {
  const weighed = { kept: microcredits(kept), failed: microcredits(failed) }
  if (site === observer) return { site, credit: undefined, weighed, counted: weighed }
  const limit = credit(site)
  const counted = {
    kept: microcredits(smaller(kept, limit)),
    failed: microcredits(smaller(failed, limit)),
  }
  return { site, credit: limit, weighed, counted }
}

function newest(entries: readonly WeighedOutcome[]): WeighedOutcome[] {
  return entries
    .toSorted(
      (a, b) =>
        b.endedEpochMs - a.endedEpochMs ||
        compareBytes(a.log, b.log) ||
        b.index - a.index ||
        compareBytes(a.how, b.how),
    )
    .slice(0, reputationEntriesMax)
}

function smaller(left: bigint, right: bigint): bigint {
  return left < right ? left : right
}

function sumOf(amounts: readonly bigint[]): Microcredits {
  return microcredits(amounts.reduce((sum, amount) => sum + amount, 0n))
}
