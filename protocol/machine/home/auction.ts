// Runs the auction rounds of a job: sends calls for bids, collects responses during the bidding
// window, and has the tasks awarded. A round closes early once every called site has
// responded. Its record is retained for `gridnode why`.

import { sha256Hex } from '../../base/crypto.ts'
import { type JobId, type SiteName } from '../../base/ids.ts'
import { rangesSize } from '../../base/ranges.ts'
import { configuredName } from '../../rules/jobs/users/project-name.ts'
import { readBidResponse } from '../../rules/market/bid.ts'
import { isFrozen } from '../ledger/evidence.ts'
import { verifierOf } from '../links/directory.ts'
import { reach } from '../links/reach.ts'
import type { Auction, Job } from '../model/home-records.ts'
import type { MessageOf } from '../model/messages.ts'
import { auctionKey } from '../model/tables.ts'
import { change, count, send, sendBehind, setTimer, type Turn } from '../model/turn.ts'
import { auctionRequestFor } from './auction-request.ts'
import { award, openContractWith, setEntry } from './award.ts'
import { placeFirstCopies } from './copies/place-copies.ts'
import { reviewBars } from './failures/home-fallback.ts'
import { bidEntry, refusalEntry } from './prices/bid-entry.ts'
import { cheapestTask, offersUnpaid } from './prices/unfunded-task.ts'
import { classOf } from './queue/classes.ts'
import { explainClass } from './queue/explain.ts'
import { whyIdle } from './queue/idle-round.ts'
import { closeRevision } from './queue/revision-bids.ts'
import { noteRound } from './queue/rounds.ts'
import { abandonQuotes, onQuoteResponse, sendWaitingQuotes } from './quotes.ts'
import { changeJob, documentOf, openContracts } from './records.ts'
import { bookRental } from './rentals/booking.ts'
import {
  callFor,
  callsFor,
  callTo,
  isExportAllowed,
  isRuledOut,
  shortlist,
  type Entries,
} from './shortlist.ts'
import { whyNoAllowance, type Unpaid } from './users/allowances.ts'

/** Number of rounds retained: the first and the latest three. */
export const roundsRetained = 4

/** Opens a round, and returns the number of sites that it calls. */
export function openAuction(turn: Turn, id: JobId): number {
  const job = turn.view.get('jobs', id)
  // [RENT-6] A rental has one round.
  if (!job || (job.rental && job.round > 0)) return 0
  const round = job.round + 1
  const auctionRequest = auctionRequestFor(turn, job)
  const { asked: called, entries, unnamed, hasMoreSites } = shortlist(turn, auctionRequest)
  const { passedOver } = auctionRequest
  if (passedOver) {
    // From now on, the follow-up round takes the tasks that a winner declines.
    notifyLosers(turn, auctionKey(id, job.round))
    change(turn, 'auctions', auctionKey(id, job.round), { hasMoreSites: false })
  }
  const isRevision = turn.view.get('openRounds', id)?.revises !== undefined
  if (called.length === 0 && (isRevision || openContracts(turn, job).length > 0)) {
    // There is no further site to call, and the open contracts take tasks as fast as they can.
    if (!isRevision) noteRound(turn, job, { entries, unnamed }, 0)
    return 0
  }
  const auction: Auction = {
    id: sha256Hex('gridnode/v1/auction\n', `${job.sid} ${round}`).slice(0, 16),
    job: id,
    round,
    openedEpochMs: turn.now,
    closesEpochMs: turn.now + turn.self.market.windowMs,
    closedEpochMs: 0,
    gossiped: false,
    told: false,
    entries,
    unnamed,
    ...(hasMoreSites && { hasMoreSites }),
    ...(passedOver && { passedOver }),
    ...(isRevision && { isRevision }),
  }
  dropOldRound(turn, job)
  turn.view.put('auctions', auctionKey(id, round), auction)
  turn.view.put('auctionKeys', auction.id, auctionKey(id, round))
  const sites = called.length === 1 ? '1 site' : `${called.length} sites`
  // A retry keeps the previous round's reason, so that the reason does not flicker.
  const wait = (job.idleRounds > 0 && job.wait) || ({ reason: 'auction' } as const)
  const note = `auction ${round}: waiting for bids from ${sites}`
  changeJob(turn, id, isRevision ? { round } : { round, note, wait })
  if (called.length === 0) {
    closeAuction(turn, auction.id)
    return 0
  }
  setTimer(turn, `window/${auction.id}`, auction.closesEpochMs)
  const calls = callsFor(turn, auctionRequest, auction)
  for (const site of called) {
    if (reach(turn, site)) send(turn, site, { kind: 'announce', note: callTo(turn, site, calls) })
    else {
      const waiting = turn.view.get('callsWaiting', site) ?? []
      turn.view.put('callsWaiting', site, [...waiting, auction.id])
    }
  }
  return called.length
}

/** Sends queued calls to a newly linked site. */
export function sendWaitingCalls(turn: Turn, site: SiteName): void {
  sendWaitingQuotes(turn, site)
  for (const { key, auction } of takeQueuedCalls(turn, site)) {
    const job = turn.view.get('jobs', auction.job)
    const note = job && callTo(turn, site, callsFor(turn, auctionRequestFor(turn, job), auction))
    // Send the call after the local counter: a site extends no credit until it has received that.
    if (note === undefined) continue
    sendBehind(turn, site, { kind: 'announce', note })
    extendWindow(turn, key)
  }
}

/** [ANNOUNCE-2] Extends the round to one full bidding window from now. */
function extendWindow(turn: Turn, key: string): void {
  const auction = turn.view.get('auctions', key)
  const closesEpochMs = turn.now + turn.self.market.windowMs
  if (!auction || auction.closesEpochMs >= closesEpochMs) return
  change(turn, 'auctions', key, { closesEpochMs })
  setTimer(turn, `window/${auction.id}`, closesEpochMs)
}

/** Returns whether called sites are still being connected. Allows at most one extra window. */
function waitsForLinks(
  { view, self, now }: Turn,
  { id, openedEpochMs, entries }: Auction,
): boolean {
  return (
    now < openedEpochMs + 2 * self.market.windowMs &&
    Object.entries(entries).some(
      ([site, { kind }]) => kind === 'asked' && view.get('callsWaiting', site)?.includes(id),
    )
  )
}

/** Drops the queued calls for a site that cannot be reached. */
export function abandonCalls(turn: Turn, site: SiteName): void {
  abandonQuotes(turn, site)
  for (const { key, auction } of takeQueuedCalls(turn, site)) {
    const detail = 'connection failed'
    setEntry(turn, key, site, { kind: 'unfit', reason: 'unreachable', detail })
    closeIfComplete(turn, key, auction.id)
  }
}

function takeQueuedCalls(
  { view }: Turn,
  site: SiteName,
): { readonly key: string; readonly auction: Auction }[] {
  const waiting = view.get('callsWaiting', site)
  if (!waiting) return []
  view.remove('callsWaiting', site)
  return waiting.flatMap((id) => {
    const key = view.get('auctionKeys', id)
    const auction = key === undefined ? undefined : view.get('auctions', key)
    const isCalled = auction?.closedEpochMs === 0 && auction.entries[site]?.kind === 'asked'
    return key !== undefined && isCalled ? [{ key, auction }] : []
  })
}

function dropOldRound(turn: Turn, job: Job): void {
  const old = job.round + 1 - roundsRetained
  if (old <= 1) return
  const key = auctionKey(job.id, old)
  const auction = turn.view.get('auctions', key)
  if (auction) turn.view.remove('auctionKeys', auction.id)
  turn.view.remove('auctions', key)
}

export function onBidResponse(turn: Turn, from: SiteName, message: MessageOf<'answer'>): void {
  const { view, self } = turn
  const verifier = verifierOf(view, from)
  const read =
    verifier && readBidResponse(message.note, { federation: self.federation, from, verifier })
  if (!read?.ok) return count(turn, 'answer_malformed')
  const response = read.value
  const quote = view.get('quotes', response.auction)
  if (quote) return onQuoteResponse(turn, quote, response, message)
  const key = view.get('auctionKeys', response.auction)
  const auction = key === undefined ? undefined : view.get('auctions', key)
  if (!key || !auction || !wasCalled(turn, auction, from) || isFrozen(turn.view, from)) {
    // Notify the bidder anyway, so that it frees its reserved slots before the bid expires.
    if (response.kind === 'bid') notifyClosed(turn, from, response.auction)
    return count(turn, 'answer_unasked')
  }
  if (auction.closedEpochMs > 0) {
    // [AWARD-2] Record the late response for `why`, and notify the bidder to free its slots.
    if (auction.entries[from]?.kind === 'silent') setEntry(turn, key, from, { kind: 'late' })
    if (response.kind === 'bid') notifyClosed(turn, from, auction.id)
    return undefined
  }
  const entryKind = auction.entries[from]?.kind
  if (entryKind !== 'asked' && !(auction.gossiped && entryKind !== 'bid')) return undefined
  if (response.kind === 'refusal') {
    setEntry(turn, key, from, refusalEntry(response))
  } else {
    const [document, pieces] = [documentOf(turn, auction.job), view.get('jobPieces', auction.job)]
    const entry = bidEntry(turn, { document, pieces }, response, message)
    if (!entry) return count(turn, 'answer_without_tariff')
    setEntry(turn, key, from, entry)
  }
  closeIfComplete(turn, key, auction.id)
}

function closeIfComplete(turn: Turn, key: string, id: string): void {
  const now = turn.view.get('auctions', key)
  // The recipients of a gossiped call are unknown, so such a round runs for the full window.
  const answered =
    now && !now.gossiped && Object.values(now.entries).every((entry) => entry.kind !== 'asked')
  if (answered) closeAuction(turn, id)
}

/** [ANNOUNCE-12] A gossiped call addresses every member that the job does not exclude. */
function wasCalled(turn: Turn, auction: Auction, site: SiteName): boolean {
  if (!auction.gossiped) return auction.entries[site] !== undefined
  const { place, sites } = documentOf(turn, auction.job)
  const job = turn.view.get('jobs', auction.job)
  const ruledOut = !job || isRuledOut(turn, auctionRequestFor(turn, job), site)
  const listed = sites.length === 0 || sites.includes(site)
  return !ruledOut && listed && place !== 'home' && site !== turn.self.site
}

function notifyClosed(turn: Turn, site: SiteName, auction: string): void {
  send(turn, site, { kind: 'auction_closed', auction })
}

/** Closes a round: ranks the bids, awards tasks and notifies the losing bidders. */
export function closeAuction(turn: Turn, id: string): void {
  const key = turn.view.get('auctionKeys', id)
  const auction = key === undefined ? undefined : turn.view.get('auctions', key)
  if (!key || !auction || auction.closedEpochMs > 0) return
  if (waitsForLinks(turn, auction)) return extendWindow(turn, key)
  if (callByGossip(turn, key, auction)) return
  setTimer(turn, `window/${id}`, undefined)
  const entries: Entries = {}
  for (const [site, entry] of Object.entries(auction.entries)) {
    entries[site] = entry.kind === 'asked' ? { kind: 'silent' } : entry
  }
  change(turn, 'auctions', key, { entries, closedEpochMs: turn.now })
  const job = turn.view.get('jobs', auction.job)
  if (!job) return
  if (job.rental) {
    bookRental(turn, key, job, openContractWith)
    notifyLosers(turn, key)
    return void turn.toPlace.add(job.id)
  }
  if (auction.isRevision) {
    if (!closeRevision(turn, job, key)) notifyLosers(turn, key)
    return
  }
  reviewBars(turn, job.id)
  let awarded = job.state.kind === 'open' ? award(turn, key, job) : 0
  if (awarded === 0 && auction.hasMoreSites) {
    // No bidder has a usable free slot, so the offers are unreliable. Queue slots are used instead.
    change(turn, 'auctions', key, { hasMoreSites: false })
    if (job.state.kind === 'open') awarded = award(turn, key, turn.view.get('jobs', job.id)!)
  }
  if (awarded === 0) notifyLosers(turn, key)
  else if (rangesSize(job.waiting) === 1) placeFirstCopies(turn, job.id, key, job.waiting)
  const open = turn.view.get('auctions', key)!
  const idleRounds = awarded > 0 ? job.idleRounds : job.idleRounds + 1
  const unpaid = awarded > 0 ? undefined : whyUnpaid(turn, job)
  const working = openContracts(turn, job).length > 0 && awarded === 0
  if (job.state.kind === 'open') {
    const progress = unpaid === undefined ? {} : { lastProgressEpochMs: turn.now }
    const why =
      awarded > 0
        ? {
            note: `${awarded} ${awarded === 1 ? 'task' : 'tasks'} awarded in round ${auction.round}`,
          }
        : working
          ? {}
          : whyIdle(turn, job, open, unpaid)
    changeJob(turn, job.id, { idleRounds, ...progress, ...why })
    const key = classOf(turn, job.id)?.key
    if (key !== undefined && 'wait' in why) explainClass(turn, key, why)
  }
  noteRound(turn, job, open, awarded)
  turn.toPlace.add(job.id)
}

/**
 * [ANNOUNCE-13] Repeats the call by gossip for one more window if no other site's offer is known or
 * no site has responded, since the directory may be out of date.
 */
function callByGossip(turn: Turn, key: string, auction: Auction): boolean {
  const { view, self, now } = turn
  const job = view.get('jobs', auction.job)
  if (auction.gossiped || auction.isRevision || job?.state.kind !== 'open') return false
  // [CLOCK-3] The bids would be ignored, but reserve cores and raise the hosts' prices.
  if (turn.doubt?.isProvisional) return false
  const document = documentOf(turn, job.id)
  // Every member reads a gossiped call, which may name the user and the project.
  if (!isExportAllowed(turn, document, '*')) return false
  if ([...view.entries('arrivals')].some(([, { state }]) => state !== 'new')) return false
  // A call names the origins of the job's data, and a rental needs the offers' clocks [RENT-10].
  if (document.place === 'home' || document.data || job.rental) return false
  const others = [...view.entries('offers'), ...view.entries('otherProtocols')].some(
    ([site]) => site !== self.site,
  )
  const kinds = Object.values(auction.entries).map((entry) => entry.kind)
  const unanswered =
    kinds.includes('asked') && kinds.every((kind) => kind === 'asked' || kind === 'unfit')
  const alone = !others && !kinds.includes('bid')
  if (!(alone || unanswered) || [...view.entries('links')].length === 0) return false
  const closesEpochMs = now + self.market.windowMs
  change(turn, 'auctions', key, { gossiped: true, closesEpochMs })
  setTimer(turn, `window/${auction.id}`, closesEpochMs)
  turn.effects.push({
    kind: 'publishCall',
    note: callFor(turn, auctionRequestFor(turn, job), auction),
  })
  return true
}

/** Notifies the losing bidders, so that they free their reserved slots. */
export function notifyLosers(turn: Turn, key: string): void {
  const auction = turn.view.get('auctions', key)
  if (!auction || auction.told || auction.closedEpochMs === 0) return
  change(turn, 'auctions', key, { told: true })
  for (const [site, entry] of Object.entries(auction.entries)) {
    if (entry.kind === 'bid' && entry.awarded === 0 && !entry.copies)
      notifyClosed(turn, site as SiteName, auction.id)
  }
}

/** [ALLOW-5] Returns why the allowance or token prevented placement in the latest round. */
export function whyUnpaid(turn: Turn, job: Job): Unpaid | undefined {
  const auction = turn.view.get('auctions', auctionKey(job.id, job.round))
  if (!auction) return undefined
  const { entries, unnamed = {} } = auction
  const project = configuredName(turn.self.people, documentOf(turn, job.id).project) ?? ''
  const { of } = turn.self.people?.projects.get(project) ?? {}
  const lacksCredit =
    'credit' in unnamed ||
    Object.values(entries).some((entry) => entry.kind === 'unfit' && entry.reason === 'credit')
  if (of !== undefined && lacksCredit) {
    const limit = turn.view.get('projects', project)?.most
    // One task costs more than the project can ever be granted.
    const isTooMuch =
      limit !== undefined && cheapestTask(turn, job.id, offersUnpaid(turn, job)) > limit
    const note = `waiting for ${of} to grant the project more credit`
    return isTooMuch ? undefined : { reason: 'allowance', note }
  }
  const caps = Object.values(entries).flatMap((entry) =>
    entry.kind === 'bid' && entry.taskCap > 0n ? [entry.taskCap] : [],
  )
  const isTooExpensive =
    'budget' in unnamed ||
    Object.values(entries).some((entry) => entry.kind === 'unfit' && entry.reason === 'budget')
  if (caps.length === 0 && !isTooExpensive) return undefined
  const [first, ...others] = caps
  const least = others.reduce((one, other) => (other < one! ? other : one), first)
  return whyNoAllowance(turn, job, least)
}
