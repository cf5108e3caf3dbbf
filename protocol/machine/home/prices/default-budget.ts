// Computes the budget of a job that sets none, from its size and the price lists in known offers.
//
// Invariant: the result depends neither on the load nor on the time of day, so a job that waits is
// not priced out of its own budget, and `quote` and `submit` agree.

import { limits } from '../../../base/limits.ts'
import { parseRanges, rangesSize } from '../../../base/ranges.ts'
import type { View } from '../../../base/tables.ts'
import {
  clampMicrocredits,
  microcredits,
  microcreditsMax,
  type Microcredits,
} from '../../../base/units.ts'
import { defaultBudgetMin } from '../../../rules/jobs/budget.ts'
import type { JobDocument } from '../../../rules/jobs/job.ts'
import { needsOf } from '../../../rules/jobs/needs.ts'
import { compileRequirement } from '../../../rules/jobs/requirements.ts'
import { mayExport } from '../../../rules/jobs/users/account-map.ts'
import { allocationNamed } from '../../../rules/jobs/users/allowance.ts'
import {
  allocatedFor,
  unitRequestOf,
  type AllocationUnit,
} from '../../../rules/market/allocation-unit.ts'
import { ineligibilityOf, type IneligibleReason } from '../../../rules/market/announce.ts'
import {
  offerAttributes,
  priceAttributes,
  pricesOf,
  type ClusterOffer,
} from '../../../rules/market/offer.ts'
import {
  pricedTask,
  ratesFor,
  rowsAtAnyTime,
  type PriceList,
} from '../../../rules/market/prices.ts'
import { needsApproval, remainingPeers } from '../../ledger/credit-limits.ts'
import { isFrozen } from '../../ledger/evidence.ts'
import { mayBeReachable } from '../../links/reach.ts'
import { priceListOf } from '../../model/configured-prices.ts'
import { hasSoftware, mismatchAt, softwareMissingAtHome } from '../../model/site-platforms.ts'
import type { CoreTables, Self } from '../../model/tables.ts'
import { taskCapOf } from './task-cap.ts'

interface Reader {
  readonly view: Pick<View<CoreTables>, 'get' | 'entries'>
  readonly self: Self
  readonly now: number
}

export interface DefaultBudget {
  readonly budget: Microcredits
  /** The cost of all tasks at their full walltime. It exceeds `budget` above the site's limit. */
  readonly needed: Microcredits
}

const credit = 1_000_000n

/** [JOB-15] Returns a budget for the entire job, between the minimum and the site's limit. */
export function defaultBudget(reader: Reader, document: JobDocument): DefaultBudget {
  const tasks = rangesSize(parseRanges(document.tasks, { last: limits.taskNumberMax }) ?? [])
  const [own, foreign] = [capAtHome(reader, document), capElsewhere(reader, document)]
  const cost = (own > foreign ? own : foreign) * BigInt(tasks)
  const needed = clampMicrocredits(((cost + credit - 1n) / credit) * credit)
  const wanted = needed > defaultBudgetMin ? needed : defaultBudgetMin
  const limit = reader.self.defaultBudgetMax ?? defaultBudgetMin
  return { budget: wanted < limit ? wanted : limit, needed }
}

/** [ALLOW-4] Returns zero unless the site charges its own users. */
function capAtHome(reader: Reader, document: JobDocument): bigint {
  const { view, self } = reader
  const offer = view.get('offers', self.site)?.offer
  const factor = self.people?.ownWorkPermille ?? 0
  if (factor === 0 || (offer && whyUnfit(reader, document, offer) === 'placement')) return 0n
  return capAtOwnPrices(reader, document, factor)
}

/** The site has no offer until its scheduler and its login shell have responded. */
function capAtOwnPrices(reader: Reader, document: JobDocument, factor?: number): bigint {
  const offer = reader.view.get('offers', reader.self.site)?.offer
  if (offer) return highestCap(reader, document, pricesOf(offer), factor, offer.units)
  // The limits of the scheduler's queues are unknown, so the job may or may not fit their rows.
  const all = priceListOf(reader.self)
  const withoutQueues = { ...all, rows: all.rows.filter(({ queue }) => queue === undefined) }
  return [all, withoutQueues]
    .map((prices) => highestCap(reader, document, prices, factor))
    .reduce((max, cap) => (cap > max ? cap : max))
}

/** Uses the lower median across sites, so that one site cannot inflate budgets with its prices. */
function capElsewhere(reader: Reader, document: JobDocument): bigint {
  const caps = capsElsewhere(reader, document).sort((a, b) => Number(a - b))
  return caps[Math.floor((caps.length - 1) / 2)] ?? 0n
}

/** Returns the caps at other sites that could run the job now, or else of all permitted sites. */
function capsElsewhere(reader: Reader, document: JobDocument): bigint[] {
  const { view, self } = reader
  const mayLeave =
    document.place !== 'home' &&
    (document.sites.length === 0 || document.sites.some((site) => site !== self.site))
  if (!mayLeave) return []
  const others = [...view.entries('offers')]
    .filter(([site]) => site !== self.site)
    .map(([, { offer }]) => ({ offer, reason: whyUnfit(reader, document, offer) }))
    .filter(({ reason }) => reason !== 'placement' && reason !== 'account')
  const fit = others.filter(({ reason }) => reason === undefined)
  const priced = fit.length > 0 ? fit : others
  if (priced.length > 0)
    return priced.map(({ offer }) =>
      highestCap(reader, document, pricesOf(offer), undefined, offer.units),
    )
  // Offers are not persisted. Until they arrive after startup, local prices serve as the estimate.
  const isFederated = remainingPeers(view, self.site).length > 0
  return isFederated ? [capAtOwnPrices(reader, document)] : []
}

/**
 * [PLATFORM-5] Returns the sites that the job's platform excludes, if it may run at the home and at
 * no other site. Otherwise returns none.
 */
export function sitesWithoutPlatform(
  reader: Reader,
  document: JobDocument,
): readonly { readonly site: string; readonly detail: string }[] {
  const { view, self } = reader
  const own = view.get('offers', self.site)?.offer
  if (!own || !document.platform || whyUnfit(reader, document, own)) return []
  const excluded = []
  for (const [site, { offer }] of view.entries('offers')) {
    if (site === self.site) continue
    const reason = whyUnfit(reader, document, offer)
    if (reason === undefined) return []
    const mismatch = reason === 'requirements' && mismatchAt(reader, document, offer)
    if (mismatch) excluded.push({ site, detail: mismatch.detail })
  }
  return excluded
}

/**
 * [PLATFORM-8] Returns the software of the job's scripts that the home lacks, and a site that has it
 * and can run the job, if there is one.
 */
export function homeSoftwareGap(
  reader: Reader & { readonly view: View<CoreTables> },
  document: JobDocument,
): { readonly missing: string; readonly site?: string } | undefined {
  const { view, self, now } = reader
  const needs = document.platform
  const missing = needs && softwareMissingAtHome(reader, needs)
  if (!needs || missing === undefined) return undefined
  for (const [site, { offer, expiresEpochMs }] of view.entries('offers')) {
    if (site === self.site || expiresEpochMs <= now || !hasSoftware(reader, needs, offer)) continue
    if (isFrozen(view, offer.site) || !mayBeReachable(reader, offer.site)) continue
    if (!whyUnfit(reader, document, offer, document.budget)) return { missing, site }
  }
  return { missing }
}

/** Ignores connections and open debts, which may change while the job waits. */
export function whyUnfit(
  { view, self, now }: Reader,
  document: JobDocument,
  offer: ClusterOffer,
  budget = microcredits(microcreditsMax),
): IneligibleReason | undefined {
  const own = offer.site === self.site
  const compiled =
    document.requirements === '' ? undefined : compileRequirement(document.requirements)
  const usesCredit = !own && allocationNamed(self.people, document) === undefined
  const owner = { user: document.user, project: document.project ?? '' }
  return ineligibilityOf(document, compiled?.ok ? compiled.value : undefined, budget, {
    offer,
    own,
    up: true,
    rank: 0n,
    mismatch: mismatchAt({ view, self }, document, offer),
    attributes: {
      ...offerAttributes(offer),
      ...priceAttributes(offer, pricedTask(self.site, document), now),
    },
    mayGo: own || mayExport(self.accounts, owner, offer.site),
    isUnapproved: needsApproval(view, offer.site),
    taskCap: highestCap({ self }, document, pricesOf(offer), 1_000),
    creditLeft: !usesCredit
      ? undefined
      : (view.get('ledgerCredits', `${offer.site}>${self.site}`)?.limit ??
        offer.credit ??
        microcredits(0n)),
  })?.reason
}

/**
 * Returns the cost of one task at the site's most expensive hour; at full load unless `factor` is
 * set.
 */
function highestCap(
  { self }: Pick<Reader, 'self'>,
  document: JobDocument,
  prices: PriceList,
  factor?: number,
  units: readonly AllocationUnit[] = [],
): Microcredits {
  const task = pricedTask(self.site, document)
  const request = unitRequestOf(document, {
    tasks: rangesSize(parseRanges(document.tasks, { last: limits.taskNumberMax }) ?? []) || 1,
    needs: needsOf(document),
    isRental: task.startEpochMs !== undefined,
  })
  const [allocated] = units
    .flatMap((unit) => allocatedFor(request, unit) ?? [])
    .sort((a, b) => b.millicores - a.millicores)
  const metered = { ...task, cores: allocated?.cores ?? task.cores }
  return rowsAtAnyTime(prices, task)
    .map((row) =>
      taskCapOf(document, ratesFor(row, metered), factor ?? row.factor_permille_max, allocated),
    )
    .reduce((max, cap) => (cap > max ? cap : max))
}
