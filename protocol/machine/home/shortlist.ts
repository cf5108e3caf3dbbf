// Selects the sites to call in an auction round, records why each other site is excluded, and
// creates the call for bids.

import { sha256Hex } from '../../base/crypto.ts'
import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { formatCredits, zeroMicrocredits, type Microcredits } from '../../base/units.ts'
import { usableAttributes } from '../../rules/jobs/container-program.ts'
import { sourceBytesFor } from '../../rules/jobs/data/data-needs.ts'
import { originsMax } from '../../rules/jobs/data/job-data.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import { needsOf } from '../../rules/jobs/needs.ts'
import { ownInputBytes } from '../../rules/jobs/platform/home-software.ts'
import { compileRank, type Attributes } from '../../rules/jobs/requirements.ts'
import { mayExport } from '../../rules/jobs/users/account-map.ts'
import { allocationNamed } from '../../rules/jobs/users/allowance.ts'
import {
  compareCandidates,
  sealAnnouncement,
  type Candidate,
  type Ineligibility,
  type IneligibleReason,
} from '../../rules/market/announce.ts'
import {
  currentPriceOf,
  isBuyerOnly,
  offerAttributes,
  offerForRentals,
  priceAttributes,
  type ClusterOffer,
  type StoredOffer,
} from '../../rules/market/offer.ts'
import { pricedTask } from '../../rules/market/prices.ts'
import { ownProtocol } from '../../rules/market/protocol-number.ts'
import { freeSlots, sitesToFill } from '../../rules/market/round-width.ts'
import { needsApproval } from '../ledger/credit-limits.ts'
import { requestModules } from '../links/module-lists.ts'
import { protocolGaps } from '../links/protocols.ts'
import { mayBeReachable } from '../links/reach.ts'
import { whyNoWorkWith } from '../links/readiness.ts'
import { whyNotLinked } from '../links/routes.ts'
import type { Auction, AuctionEntry, Unnamed } from '../model/home-records.ts'
import type { Calls } from '../model/quote-records.ts'
import { mismatchAt } from '../model/site-platforms.ts'
import type { Turn } from '../model/turn.ts'
import type { AuctionRequest } from './auction-request.ts'
import { avoidanceOf } from './failures/avoidance.ts'
import { isBarred, withoutRefusers } from './failures/refusers.ts'
import { transferTo } from './locality/site-pieces.ts'
import { homeSoftwareGap } from './prices/default-budget.ts'
import { ownTaskCap } from './prices/local-price.ts'
import { taskCapOf } from './prices/task-cap.ts'
import { firstExclusion, requirementOf } from './queue/site-checks.ts'
import { atOnceLeft, grantFor, openContracts, payableFor } from './records.ts'
import { reputationOf } from './reputation.ts'
import { whyAllocationSuspended } from './users/allocations.ts'
import { allowanceFor } from './users/allowances.ts'
import { budgetName, tokenBalance } from './users/token-budgets.ts'

export type Entries = Record<string, AuctionEntry>

/** Creates the calls of a round. `callTo` selects the one that a site receives. */
export function callsFor(
  turn: Turn,
  auctionRequest: AuctionRequest,
  auction: Pick<Auction, 'id' | 'entries'>,
): Calls {
  const { interruptible, as_owner: asOwner } = auctionRequest.document
  const own = asOwner?.in_place ? { ...auctionRequest, inputsBytes: 0 } : auctionRequest
  return {
    call: callFor(turn, auctionRequest, auction),
    ...((asOwner?.in_place || interruptible === 1) && {
      ownCall: callFor(turn, own, auction, { isOwn: true }),
    }),
  }
}

export function callTo({ self }: Turn, site: SiteName, { call, ownCall }: Calls): string {
  return (site === self.site ? ownCall : undefined) ?? call
}

export function callFor(
  turn: Turn,
  { document, tasks, inputsBytes }: AuctionRequest,
  auction: Pick<Auction, 'id' | 'entries'>,
  { isOwn = false } = {},
): string {
  const grant = grantFor(turn, document)?.sid
  // Inherited sources may add origins beyond the limit of a call. The shortlist has checked all.
  const data = document.data && {
    ...document.data,
    origins: document.data.origins.slice(0, originsMax),
  }
  const needs = needsOf(
    { ...document, ...(data && { data }) },
    isOwn && !!document.as_owner?.in_place,
  )
  const { gpuModel } = pricedTask(turn.self.site, document)
  return sealAnnouncement(
    {
      protocol: ownProtocol(turn.self),
      fed: turn.self.federation,
      auction: auction.id,
      home: turn.self.site,
      tasks,
      cores: document.cores,
      memory_mib: document.memory_mib,
      walltime_seconds: document.walltime_seconds,
      inputs_bytes: ownInputBytes(document, inputsBytes),
      ...(document.data && { data_bytes: sourceBytesFor(document.data, tasks) }),
      ...(needs && { needs }),
      ...(needsOwner(turn, auction) && {
        owner: { user: document.user, project: document.project ?? '' },
      }),
      ...(grant !== undefined && { grant }),
      ...(document.rental && { start_ms: document.rental.start_ms }),
      ...(gpuModel !== undefined && { gpu_model: gpuModel }),
      // [SPARE-1] A site does not preempt its own jobs.
      ...(document.interruptible === 1 && !isOwn && { interruptible: 1 }),
      window_ms: turn.self.market.windowMs,
    },
    turn.self.signer.statement,
  )
}

export interface Shortlist {
  readonly asked: readonly SiteName[]
  /**
   * The called sites, and the reasons for those excluded sites that are listed by name
   * [ANNOUNCE-15].
   */
  readonly entries: Entries
  readonly unnamed: Unnamed
  /** [ANNOUNCE-20] Whether sites that are not called could start tasks of a wide array now. */
  readonly hasMoreSites: boolean
}

/** [ANNOUNCE-14] Returns the sites to call, and a reason for every other site. */
export function shortlist(turn: Turn, auctionRequest: AuctionRequest): Shortlist {
  const entries: Entries = {}
  const unnamed: { [reason in IneligibleReason]?: number } = {}
  let named = 0
  const exclude = (site: SiteName, why: Ineligibility): void => {
    if (named++ < limits.unfitSitesNamed) entries[site] = { kind: 'unfit', ...why }
    else unnamed[why.reason] = (unnamed[why.reason] ?? 0) + 1
  }
  const { job, pieces, document, budgetLeft, passedOver } = auctionRequest
  const skipped = new Set(passedOver)
  const fit: Candidate[] = []
  let requested = 0
  for (const { site, why, candidate, awaitsModules } of judged(turn, auctionRequest)) {
    if (awaitsModules && requested++ < limits.shortlistSites) requestModules(turn, site)
    if (why) exclude(site, why)
    else if (skipped.has(site)) exclude(site, alreadyCalled)
    else fit.push({ ...candidate, transferSeconds: transferTo(turn, site, pieces)?.seconds })
  }
  const limit = Math.max(turn.self.market.shortlistSites, document.rental?.machines.length ?? 0)
  // Sites that returned tasks are called only if no other site is eligible or has responded.
  const able =
    !job || (job.idleRounds > 0 && openContracts(turn, job).length === 0)
      ? fit
      : withoutRefusers(turn, job, fit, ({ offer }) => offer.site)
  for (const { offer } of fit.filter((one) => !able.includes(one))) {
    const detail = 'it returned tasks of this job; other sites are called first'
    exclude(offer.site, { reason: 'gave_back', detail })
  }
  const preferred = new Set(auctionRequest.preferred)
  const compare = (left: Candidate, right: Candidate): number =>
    Number(preferred.has(right.offer.site)) - Number(preferred.has(left.offer.site)) ||
    compareCandidates(left, right, document)
  const ranked =
    able.length <= limit
      ? able.toSorted(compare)
      : able.map((one) => ({ ...one, lot: lotOf(auctionRequest, one.offer.site) })).sort(compare)
  const tasks = tasksToSpread(turn, auctionRequest)
  // Periodic retries stay narrow, because the same sites would refuse or lose again.
  const isWide = job?.round === 0 || passedOver !== undefined
  const best = sitesToFill(ranked, limit, {
    job: document,
    tasks: isWide ? tasks : 0,
    budgetLeft,
  })
  // [QUEUE-14] The job needs the home's bid for its place there, whichever sites look better.
  const needsHome = job && turn.view.get('openRounds', job.id)?.limits[turn.self.site]?.isAssured
  const chosen = [...best, ...ranked.filter((one) => needsHome && one.own && !best.includes(one))]
  const others = ranked.filter((one) => !chosen.includes(one))
  for (const { offer } of others) {
    const detail = `only the ${chosen.length} most promising sites were called`
    exclude(offer.site, { reason: 'not_shortlisted', detail })
  }
  const called = chosen.map(({ offer }) => offer.site)
  for (const site of called) entries[site] = { kind: 'asked' }
  const hasMoreSites =
    tasks > limit && others.some((one) => !one.transferSeconds && freeSlots(document, one) > 0)
  return { asked: called, entries, unnamed, hasMoreSites }
}

const alreadyCalled: Ineligibility = {
  reason: 'not_shortlisted',
  detail: 'it was called in a preceding round; other sites are called first',
}

const barred: Ineligibility = {
  reason: 'gave_back',
  detail: 'it did not start tasks of this job, which can run at its home',
}

/** [ANNOUNCE-19] Quotes, plans and jobs with a site limit choose a few sites from the shortlist. */
function tasksToSpread(turn: Turn, { job, document, tasks }: AuctionRequest): number {
  const isNarrow = document.sites_max || document.whole || document.rental
  return !job || isNarrow || job.waiting.length === 0 ? 0 : Math.min(tasks, atOnceLeft(turn, job))
}

/** `awaitsModules`: the site may be eligible once its module list has arrived [PLATFORM-3]. */
type Judged = { readonly site: SiteName; readonly awaitsModules?: boolean } & (
  | { readonly why: Ineligibility; readonly candidate?: undefined }
  | { readonly why?: undefined; readonly candidate: Candidate }
)

/** Yields every site with a valid offer or another protocol number, as a candidate or with the reason it is ineligible. */
export function* judged(turn: Turn, auctionRequest: AuctionRequest): Iterable<Judged> {
  const judge = siteJudge(turn, auctionRequest)
  const taken = new Set(auctionRequest.taken)
  for (const [, cached] of turn.view.entries('offers')) {
    if (taken.has(cached.offer.site) || cached.expiresEpochMs <= turn.now) continue
    const verdict = judge(cached)
    if (verdict) yield verdict
  }
  for (const { site, detail } of protocolGaps(turn)) {
    if (!taken.has(site) && isAllowed(turn, auctionRequest.document, site)) {
      yield { site, why: { reason: 'ability', detail } }
    }
  }
}

export function isAllowed({ self }: Turn, { sites, place }: JobDocument, site: string): boolean {
  return (
    (sites.length === 0 || sites.some((one) => one === site)) &&
    place !== (site === self.site ? 'remote' : 'home')
  )
}

/** Returns a function that judges one site. It returns undefined for a site that is not listed. */
export function siteJudge(
  turn: Turn,
  auctionRequest: AuctionRequest,
): (cached: StoredOffer) => Judged | undefined {
  const { job, document } = auctionRequest
  const judge = eligibilityJudge(turn, auctionRequest)
  if (document.rental) return judge
  const whyBarred = (site: SiteName): Ineligibility | undefined =>
    job && isBarred(turn, job, site) ? barred : undefined
  const isUsable = (one: StoredOffer): boolean =>
    !whyBarred(one.offer.site) && !!judge(one)?.candidate
  const whyAvoided = avoidanceOf(turn, job, isUsable)
  return (cached) => {
    const verdict = judge(cached)
    const why = verdict?.candidate && (whyBarred(verdict.site) ?? whyAvoided(verdict.site))
    return why ? { site: verdict.site, why } : verdict
  }
}

/** Like `siteJudge`, but ignores where tasks have failed. */
export function eligibilityJudge(
  turn: Turn,
  auctionRequest: AuctionRequest,
): (cached: StoredOffer) => Judged | undefined {
  const { document } = auctionRequest
  const { rental } = document
  const compiled = requirementOf(document)
  return (cached) => {
    const { site } = cached.offer
    if (rental?.machines.length && !rental.machines.some((one) => one.site === site))
      return undefined
    // [BUY-1] Other buyers are listed only if the job names them.
    if (isBuyerOnly(cached.offer) && site !== turn.self.site && !document.sites.includes(site))
      return undefined
    const stored = rental ? { ...cached, offer: offerForRentals(cached.offer) } : cached
    const candidate = candidateOf(turn, document, stored)
    const { mismatch, mayGo } = candidate
    const why = firstExclusion({ turn, auctionRequest, compiled, site, cached, candidate, mayGo })
    const awaitsModules = mismatch?.kind === 'pending' && why?.detail === mismatch.detail
    return why
      ? { site, why: namingAllowance(turn, auctionRequest, why), awaitsModules }
      : { site, candidate }
  }
}

/** [ANNOUNCE-12] Returns whether a site that has responded to a gossiped call is excluded. */
export function isRuledOut(turn: Turn, auctionRequest: AuctionRequest, site: SiteName): boolean {
  const { document } = auctionRequest
  const cached = turn.view.get('offers', site)
  const candidate = cached && candidateOf(turn, document, cached)
  const mayGo = isExportAllowed(turn, document, site)
  const compiled = requirementOf(document)
  const subject = { turn, auctionRequest, compiled, site, cached, candidate, mayGo }
  return firstExclusion({ ...subject, hasResponded: true }) !== undefined
}

/** Names the allowance or token if it, rather than the job's budget, limits `budgetLeft`. */
function namingAllowance(
  turn: Turn,
  { document, budgetLeft }: AuctionRequest,
  why: Ineligibility,
): Ineligibility {
  if (why.reason !== 'budget') return why
  const remainingIn = (limit: string): Ineligibility => ({
    ...why,
    detail: `one task may cost more than the ${formatCredits(budgetLeft)} remaining in ${limit}`,
  })
  const ofToken = tokenBalance(turn.view, document.key)
  if (ofToken?.left === budgetLeft) return remainingIn(budgetName(ofToken.token))
  const found = allowanceFor(turn, document)
  if (found?.standing.left !== budgetLeft) return why
  return remainingIn(`the allocation of ${found.payer.name}`)
}

/** [ANNOUNCE-11] Breaks ties between equal sites, so that each is called equally often. */
function lotOf({ lot }: AuctionRequest, site: SiteName): string {
  return sha256Hex(`gridnode/v1/lot\n${lot} ${site}`)
}

export function isExportAllowed(
  turn: Turn,
  { user, project }: JobDocument,
  site: SiteName | '*',
): boolean {
  return mayExport(turn.self.accounts, { user, project: project ?? '' }, site)
}

/** Returns whether any called site runs tasks under per-owner accounts. */
function needsOwner(turn: Turn, { entries }: Pick<Auction, 'entries'>): boolean {
  return Object.entries(entries).some(
    ([site, { kind }]) =>
      kind === 'asked' && turn.view.get('offers', site)?.offer.abilities?.includes('accounts'),
  )
}

/** Lowest rank, for sites that do not publish the attributes that the expression uses. */
const unranked = -(2n ** 63n)

/** [AWARD-1] Evaluates the job's `rank` expression for a site. Returns 0 if it has none. */
export function rankOf(turn: Turn, document: JobDocument, offer: ClusterOffer): bigint {
  const { rank } = document
  if (rank === undefined || rank === '') return 0n
  const compiled = compileRank(rank)
  if (!compiled.ok) return 0n
  const value = compiled.value(attributesOf(turn, document, offer, rank))
  return value.ok ? value.value : unranked
}

/**
 * Returns a site's attributes for an expression. Expensive ones are computed only if it uses them.
 */
export function attributesOf(
  turn: Turn,
  document: JobDocument,
  offer: ClusterOffer,
  text: string,
): Attributes {
  const offered = usableAttributes(offerAttributes(offer), document, offer.site === turn.self.site)
  if (!text.includes('price_') && !text.includes('reputation')) return offered
  return {
    ...offered,
    ...(text.includes('price_') &&
      priceAttributes(
        offer,
        pricedTask(turn.self.site, document),
        turn.now,
        turn.self.people?.ownWorkPermille,
      )),
    ...(text.includes('reputation') && { reputation_permille: reputationOf(turn, offer.site) }),
  }
}

export function candidateOf(turn: Turn, document: JobDocument, cached: StoredOffer): Candidate {
  const own = cached.offer.site === turn.self.site
  const offer = own ? { ...cached.offer, ...turn.view.get('ownFigures', 'own') } : cached.offer
  const isGranted = !own && allocationNamed(turn.self.people, document) !== undefined
  const price = currentPriceOf(offer, pricedTask(turn.self.site, document), turn.now)
  return {
    offer,
    own,
    up: mayBeReachable(turn, offer.site),
    whyDown: whyNotLinked(turn, offer.site),
    apart:
      whyNoWorkWith(turn, offer.site) ??
      (isGranted ? whyAllocationSuspended(turn, grantFor(turn, document)) : undefined),
    rank: rankOf(turn, document, offer),
    attributes: attributesOf(turn, document, offer, document.requirements),
    mismatch: mismatchAt(turn, document, offer) ?? (own ? whyElsewhere(turn, document) : undefined),
    mayGo: own || isExportAllowed(turn, document, offer.site),
    isUnapproved: needsApproval(turn.view, offer.site),
    taskCap: own
      ? ownTaskCap(turn, document)
      : taskCapOf(document, price.rates, price.factorPermille),
    creditLeft: own ? undefined : creditAt(turn, document, offer),
  }
}

function whyElsewhere(turn: Turn, document: JobDocument): Candidate['mismatch'] {
  const gap = homeSoftwareGap(turn, document)
  return gap?.site ? { kind: 'lacks', detail: `${gap.missing}, which ${gap.site} has` } : undefined
}

/**
 * [ANNOUNCE-16] Before first contact, a site is assumed to grant the credit stated in its offer.
 */
function creditAt(
  turn: Turn,
  document: JobDocument,
  { site, credit = zeroMicrocredits }: ClusterOffer,
): Microcredits {
  const { view, self } = turn
  const isFirstContact =
    !view.get('heardPeers', site) &&
    view.get('ledgerCredits', `${site}>${self.site}`) === undefined &&
    allocationNamed(self.people, document) === undefined
  return isFirstContact ? credit : payableFor(turn, document, site)
}
