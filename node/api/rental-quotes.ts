// Searches for the starts at which sites can rent out machines, by a series of quotes [RENT-5].

import type {
  PlanRow,
  QuotedSite,
  QuoteResponse,
  RentalQuoteResponse,
} from '../../protocol/api/quotes.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { ok } from '../../protocol/base/outcome.ts'
import { microcredits, minuteMs } from '../../protocol/base/units.ts'
import type { Rental } from '../../protocol/rules/jobs/constraints.ts'
import { undominated } from '../../protocol/rules/market/plans.ts'
import type { Reply } from '../http/refusal.ts'

export interface RentalSearch {
  readonly earliestEpochMs: number
  readonly latestEpochMs: number
  /** The machines at each site, or empty for all plans. */
  readonly machines: Rental['machines']
}

interface SearchParts {
  /** Requests one quote. `sites` restricts it to these sites. */
  round(startEpochMs: number, sites: readonly SiteName[] | undefined): Reply<QuoteResponse>
  now(): number
  sleep(milliseconds: number): Promise<void>
}

/** On a busy cluster, machines become free one by one, so the first plan may take many rounds. */
const roundsMax = { all: 256, fromFirstPlan: 16 } as const
/** [RENT-16] For hosts that are still reading their scheduler's calendar. */
const repeats = { max: 20, pauseMs: 500 } as const
const searchMsMax = 60_000
/** The limit of `rentals.lead_time_max`. */
const aheadMsMax = 90 * 86_400_000
/** A quote for "now" must still be in the future when the hosts receive it. */
const probeMs = 5_000

export async function searchRentals(
  parts: SearchParts,
  { earliestEpochMs, latestEpochMs, machines }: RentalSearch,
): Reply<RentalQuoteResponse> {
  const beganEpochMs = parts.now()
  const plans: PlanRow[] = []
  const responses = new Map<string, QuotedSite>()
  const isFromNow = earliestEpochMs <= beganEpochMs + 1_000
  const probe = Math.min(latestEpochMs, roundUp(beganEpochMs + probeMs, 1_000))
  // Like a host's `next_ms`, the first start from now leaves a minute to choose and book.
  const comfortable = roundUp(beganEpochMs + minuteMs, minuteMs)
  const offeredFrom = isFromNow && comfortable <= latestEpochMs ? comfortable : 0
  let start = isFromNow ? probe : earliestEpochMs
  let cheapest: QuoteResponse['unaffordable']
  let called: readonly SiteName[] | undefined
  let lastRound: number = roundsMax.all
  let repeatsLeft: number = repeats.max
  for (let rounds = 1; ; rounds++) {
    const quoted = await parts.round(start, called)
    if (!quoted.ok) return quoted
    const { sites, unnamed, tasks, budget, queue, unaffordable } = quoted.value
    for (const row of sites) {
      if (!called || called.includes(row.site as SiteName)) responses.set(row.site, row)
    }
    const isUnrestricted = !called
    // A silent site would delay every round by the bidding window.
    if (sites.some(({ verdict }) => verdict === 'silent')) {
      called = sites.filter(hasResponded).map(({ site }) => site as SiteName)
    }
    const isOffered = start >= offeredFrom
    if (isOffered && sites.some(isReading) && start > parts.now() + probeMs && repeatsLeft-- > 0) {
      await parts.sleep(repeats.pauseMs)
      lastRound++
      continue
    }
    if (isOffered) plans.push(...quoted.value.plans)
    if (unaffordable && (!cheapest || BigInt(unaffordable.cost) < BigInt(cheapest.cost))) {
      cheapest = unaffordable
    }
    if (plans.length > 0 || cheapest)
      lastRound = Math.min(lastRound, rounds + roundsMax.fromFirstPlan - 1)
    const changes = sites.map((row) =>
      !isOffered && row.verdict === 'bid' ? offeredFrom : nextStart(row.nextEpochMs, start),
    )
    // Nothing starts while the job's queue at the home is closed.
    const next = Math.max(
      offeredFrom,
      ...sites
        .filter((row) => lacksShare(row, machines))
        .map((row) => nextStart(row.nextEpochMs, start)),
      queue ? nextStart(queue.opensEpochMs, start) : Math.min(...changes),
    )
    const isComplete = next > Math.min(latestEpochMs, beganEpochMs + aheadMsMax)
    if (isComplete || rounds === lastRound || parts.now() > beganEpochMs + searchMsMax) {
      return ok({
        madeEpochMs: parts.now(),
        machines: tasks,
        budget,
        plans: tableOf(plans, beganEpochMs),
        lastStartEpochMs: start,
        ...(!isComplete && { resumeEpochMs: next }),
        sites: [...responses.values()],
        ...(unnamed && isUnrestricted && { unnamed }),
        ...(queue && { queue }),
        ...(cheapest && { unaffordable: cheapest }),
      })
    }
    start = next
  }
}

function isReading({ reason, nextEpochMs }: QuotedSite): boolean {
  return reason === 'scheduler_unknown' && nextEpochMs !== undefined
}

/** No common start precedes the next start of a site that has fewer machines than the user named. */
function lacksShare(
  { site, slots = 0, nextEpochMs }: QuotedSite,
  machines: Rental['machines'],
): boolean {
  return nextEpochMs !== undefined && machines.some((one) => one.site === site && slots < one.count)
}

function hasResponded({ verdict }: QuotedSite): boolean {
  return verdict === 'bid' || verdict === 'refused'
}

/** Returns the first whole minute from a time after `start`. Otherwise, there is no next start. */
function nextStart(epochMs: number | undefined, start: number): number {
  return epochMs !== undefined && epochMs > start ? roundUp(epochMs, minuteMs) : Infinity
}

/** [QUOTE-3] Drops dominated plans, and numbers the others in the order of their starts. */
function tableOf(rows: readonly PlanRow[], fromEpochMs: number): RentalQuoteResponse['plans'] {
  const plans = rows.map((row) => ({
    row,
    shares: row.sites.map(({ site, tasks }) => ({ host: site as SiteName, tasks })),
    startSeconds: (row.startsEpochMs - fromEpochMs) / 1_000,
    doneSeconds: (row.doneEpochMs - fromEpochMs) / 1_000,
    cost: microcredits(BigInt(row.atMost)),
    rank: 0n,
  }))
  const front = new Set(undominated(plans))
  return plans
    .filter((plan) => front.has(plan))
    .sort((a, b) => a.startSeconds - b.startSeconds || Number(a.cost - b.cost))
    .map(({ row }, at) => ({
      number: at + 1,
      sites: row.sites.map(({ site, tasks }) => ({ site, machines: tasks })),
      startEpochMs: row.startsEpochMs,
      endEpochMs: row.doneEpochMs,
      atMost: row.atMost,
    }))
}

function roundUp(epochMs: number, unitMs: number): number {
  return Math.ceil(epochMs / unitMs) * unitMs
}
