// Quotes the cost and completion time of a job before it is submitted, by running an auction round
// that awards nothing. Sites receive an ordinary call for bids and are notified when the round
// closes, so that no slots stay reserved.
//
// Invariant: a quote leaves no persistent record, either here or at the called sites.

import { sha256Hex } from '../../base/crypto.ts'
import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { parseRanges, rangesSize } from '../../base/ranges.ts'
import { microcredits, microcreditsMax, type Microcredits } from '../../base/units.ts'
import { opensAt } from '../../rules/jobs/hours.ts'
import { queueOf } from '../../rules/jobs/queue.ts'
import { allot, rankBids } from '../../rules/market/award.ts'
import type { BidResponse } from '../../rules/market/bid.ts'
import { timesOf } from '../../rules/market/deadlines.ts'
import { lateStarters } from '../../rules/market/locality/transfer.ts'
import {
  planOfAward,
  plansFor,
  plansToShow,
  tasksAtMost,
  type Plan,
  type PlanBid,
} from '../../rules/market/plans.ts'
import { reach } from '../links/reach.ts'
import type { ConstrainedJob } from '../model/current-job.ts'
import type { EventOf } from '../model/events.ts'
import type { AuctionEntry } from '../model/home-records.ts'
import type { MessageOf } from '../model/messages.ts'
import type { Quote, Quoted } from '../model/quote-records.ts'
import { answer, count, send, sendBehind, setTimer, type Turn } from '../model/turn.ts'
import type { AuctionRequest } from './auction-request.ts'
import { withinTerms } from './constraints.ts'
import { whyNotInterruptible } from './interruptible/preemption.ts'
import { planBids, planConstraint } from './planning.ts'
import { bidEntry, refusalEntry, type BidEntry } from './prices/bid-entry.ts'
import { cheaperLater } from './prices/cheaper-later.ts'
import { ownTaskCap } from './prices/local-price.ts'
import { capAtBegin, entryAtBegin } from './prices/price-at-start.ts'
import { taskCapOf } from './prices/task-cap.ts'
import { typicalSeconds } from './prices/typical-runtime.ts'
import { grantFor } from './records.ts'
import { whyInvalidRental } from './rentals/admission.ts'
import { quotedRental } from './rentals/plans.ts'
import { callsFor, callTo, shortlist } from './shortlist.ts'
import { withinAllowance } from './users/allowances.ts'
import { queueRefusal } from './users/queues.ts'
import { whyOutsideTerm } from './users/terms.ts'

export const quotesOpenMax = 100
/** Maximum number of plans per quote that are retained for selection. */
const plansMax = 100

/** [QUOTE-1] Opens the round. */
export function onQuoteRequested(turn: Turn, event: EventOf<'quoteRequested'>): void {
  const { view, self, now } = turn
  const { request, document, pieces } = event
  const tasks = rangesSize(parseRanges(document.tasks, { last: limits.taskNumberMax }) ?? [])
  const error = whyNoQuote(turn, document, tasks)
  if (error) return answer(turn, request, { kind: 'refused', ...error })
  const id = sha256Hex('gridnode/v1/quote\n', `${now} ${request}`).slice(0, 16)
  const auctionRequest: AuctionRequest = {
    document,
    tasks,
    inputsBytes: document.inputs_bytes,
    pieces,
    lot: id,
    // Current prices do not apply to a later start. The budget is applied to the plans instead.
    budgetLeft:
      (document.begin_ms ?? 0) > now
        ? microcredits(microcreditsMax)
        : withinAllowance(turn, document, document.budget),
    taken: [],
    avoid: [],
  }
  const { asked: called, entries, unnamed } = shortlist(turn, auctionRequest)
  const calls = called.length === 0 ? { call: '' } : callsFor(turn, auctionRequest, { id, entries })
  const quote = { id, request, document, tasks, pieces, openedEpochMs: now, entries, unnamed }
  view.put('quotes', id, { ...quote, ...calls })
  count(turn, 'quotes_asked')
  if (called.length === 0) return closeQuote(turn, id)
  setTimer(turn, `quote/${id}`, now + self.market.windowMs)
  for (const site of called) {
    if (reach(turn, site)) send(turn, site, { kind: 'announce', note: callTo(turn, site, calls) })
    else view.put('callsWaiting', site, [...(view.get('callsWaiting', site) ?? []), id])
  }
}

function whyNoQuote(
  turn: Turn,
  document: ConstrainedJob,
  tasks: number,
): { code: string; detail: string } | undefined {
  if ([...turn.view.entries('quotes')].length >= quotesOpenMax) {
    return {
      code: 'busy',
      detail: `too many quotes in progress (${quotesOpenMax}); try again shortly`,
    }
  }
  const conflict = whyNotInterruptible(document) ?? whyInvalidRental(turn, document, 'quote')
  if (conflict !== undefined) return { code: 'bad_wish', detail: conflict }
  const { allocation } = document
  if (allocation !== undefined && !grantFor(turn, document)) {
    const detail =
      `no active site allocation ${allocation}; see 'gridnode sites federation', ` +
      "or use --project for a project's allocation"
    return { code: 'no_allocation', detail }
  }
  const outside = whyOutsideTerm(turn, document)
  if (outside !== undefined) return { code: 'over_allowance', detail: outside }
  const queue = queueRefusal(turn, document, tasks)
  // A user who has reached the job limit can still request quotes.
  return queue && queue.reason !== 'queue_full'
    ? { code: queue.reason, detail: queue.detail }
    : undefined
}

/** Sends queued calls to a newly linked site and gives it a full bidding window. */
export function sendWaitingQuotes(turn: Turn, site: SiteName): void {
  for (const quote of waitingFor(turn, site)) {
    sendBehind(turn, site, { kind: 'announce', note: callTo(turn, site, quote) })
    setTimer(turn, `quote/${quote.id}`, turn.now + turn.self.market.windowMs)
  }
}

/** Marks a site as unreachable in the quotes that are waiting for its link. */
export function abandonQuotes(turn: Turn, site: SiteName): void {
  const detail = 'connection failed'
  for (const quote of waitingFor(turn, site)) {
    setEntry(turn, quote, site, { kind: 'unfit', reason: 'unreachable', detail })
  }
}

function waitingFor({ view }: Turn, site: SiteName): Quote[] {
  return (view.get('callsWaiting', site) ?? []).flatMap((id) => view.get('quotes', id) ?? [])
}

export function onQuoteResponse(
  turn: Turn,
  quote: Quote,
  response: BidResponse,
  message: MessageOf<'answer'>,
): void {
  const { host } = response
  if (quote.entries[host]?.kind !== 'asked') return count(turn, 'answer_unasked')
  if (response.kind === 'refusal') return setEntry(turn, quote, host, refusalEntry(response))
  const entry = bidEntry(turn, quote, response, message)
  return entry ? setEntry(turn, quote, host, entry) : count(turn, 'answer_without_tariff')
}

function setEntry(turn: Turn, { id }: Quote, site: SiteName, entry: AuctionEntry): void {
  const quote = turn.view.get('quotes', id)!
  const entries = { ...quote.entries, [site]: entry }
  turn.view.put('quotes', id, { ...quote, entries })
  if (Object.values(entries).every(({ kind }) => kind !== 'asked')) closeQuote(turn, id)
}

/** [QUOTE-1] Closes the round, releases all bidders and returns the plans to the caller. */
export function closeQuote(turn: Turn, id: string): void {
  const { view, self, now } = turn
  const quote = view.get('quotes', id)
  if (!quote) return
  const waits = Object.entries(quote.entries).some(
    ([site, { kind }]) => kind === 'asked' && view.get('callsWaiting', site)?.includes(id),
  )
  if (waits && now < quote.openedEpochMs + 2 * self.market.windowMs) {
    return setTimer(turn, `quote/${id}`, now + self.market.windowMs)
  }
  setTimer(turn, `quote/${id}`, undefined)
  view.remove('quotes', id)
  const { document } = quote
  const entries: Record<string, AuctionEntry> = {}
  for (const [site, entry] of Object.entries(quote.entries)) {
    entries[site] =
      entry.kind === 'asked'
        ? { kind: 'silent' }
        : entry.kind === 'bid'
          ? quotedBid(turn, document, entry)
          : entry
    if (entry.kind === 'bid') send(turn, site as SiteName, { kind: 'auction_closed', auction: id })
  }
  const closed = { ...quote, entries }
  const { rental } = document
  const quoted = rental ? quotedRental(turn, closed, rental) : quotedOf(turn, closed)
  const queue = rental && closedQueue({ ...turn, now: rental.start_ms }, document)
  const none = queue && { queue, plans: [], shown: 0, all: 0, best: -1 }
  answer(turn, quote.request, { kind: 'quoted', ...quoted, ...none })
}

/** Returns the turn as of the job's begin time, or undefined if the job may start now. */
function turnAtBegin(turn: Turn, { begin_ms: begin = 0 }: ConstrainedJob): Turn | undefined {
  return begin > turn.now ? { ...turn, now: begin } : undefined
}

/**
 * Returns the bid as of the job's begin time, with the reason if the job's constraints exclude it.
 */
function quotedBid(turn: Turn, document: ConstrainedJob, entry: BidEntry): BidEntry {
  const times = document.late === 'finish' ? undefined : timesOf(document)
  const atBegin = turnAtBegin(turn, document)
  if (!atBegin) {
    return { ...entry, ...withinTerms(turn, { document, times }, entry), bid: entry.bid }
  }
  const later = entryAtBegin(atBegin, document, entry, Math.floor((atBegin.now - turn.now) / 1_000))
  // `entryAtBegin` has already checked the price limits.
  const { at_most: _, ...timed } = document
  return { ...later, ...withinTerms(atBegin, { document: timed, times }, later), bid: later.bid }
}

function quotedOf(present: Turn, { document, tasks, entries, unnamed }: Quote): Quoted {
  const atBegin = turnAtBegin(present, document)
  const turn = atBegin ?? present
  const able = planBids(turn, document, entries)
  const budget = withinAllowance(turn, document, document.budget)
  const constraint = planConstraint(turn, document, { tasks, budget })
  const all = plansFor(able, constraint)
  const { policy, tasks_at_once: atOnce } = document
  const ranked = rankBids(
    policy,
    able.map((bid) => ({ ...bid, note: '' })),
  )
  const late = lateStarters(ranked, { ...constraint, policy, tasksAtOnce: atOnce, hosts: [] })
  const inTime = ranked.filter((one) => !late.includes(one))
  const awarded = allot(inTime, Math.min(tasks, atOnce || tasks), constraint.budget, policy)
  const { plans, shown, best } = plansToShow(all, planOfAward(policy, all, awarded))
  const typical = typicalCaps(present, document, able)
  const retained = plans.slice(0, plansMax).map((plan) => {
    const cost = typical && costBy(plan, typical)
    return cost === undefined ? plan : { ...plan, usual: cost }
  })
  const takes = Object.fromEntries(able.map((one) => [one.bid.host, tasksAtMost(one)]))
  const queue = closedQueue(turn, document)
  const sites = Object.entries(entries)
    .filter(([, { kind }]) => kind !== 'unfit')
    .map(([site]) => site as SiteName)
  const later =
    !atBegin && all[0] && cheaperLater(turn, document, { tasks, cost: all[0].cost, sites })
  return {
    tasks,
    budget: constraint.budget,
    plans: retained,
    shown,
    all: all.length,
    best,
    takes,
    entries,
    ...(unnamed && { unnamed }),
    ...(queue && { queue }),
    ...(later && { later }),
    ...(atBegin && { beginsEpochMs: atBegin.now }),
  }
}

function closedQueue({ self, now }: Turn, document: ConstrainedJob): Quoted['queue'] {
  const rule = self.queues && queueOf(self.queues, document)
  if (!self.queues || !rule) return undefined
  const opensEpochMs = opensAt(rule.hours, now, self.queues)
  return opensEpochMs > now ? { name: rule.name, opensEpochMs } : undefined
}

/** Returns the cost of a task at each bidder, assuming the runtime of earlier tasks. */
function typicalCaps(
  turn: Turn,
  document: ConstrainedJob,
  bids: readonly PlanBid[],
): ReadonlyMap<SiteName, bigint> | undefined {
  const seconds = typicalSeconds(turn, document)
  if (seconds === undefined) return undefined
  const atBegin = turnAtBegin(turn, document)
  return new Map(
    bids.map(({ bid, taskCap }) => {
      const ran = Math.ceil((seconds * 1_000) / bid.speed_permille)
      const tariff = turn.view.get('ledgerTariffs', bid.tariff)!
      const walltime = Math.min(ran, document.walltime_seconds)
      const typical = { ...document, walltime_seconds: walltime }
      if (atBegin) return [bid.host, capAtBegin(atBegin, typical, bid) ?? taskCap]
      return [
        bid.host,
        taskCap === 0n
          ? 0n
          : bid.host === turn.self.site
            ? ownTaskCap(turn, typical, bid.allocated)
            : taskCapOf(typical, tariff, bid.factor_permille, bid.allocated),
      ]
    }),
  )
}

function costBy({ shares }: Plan, caps: ReadonlyMap<SiteName, bigint>): Microcredits {
  return microcredits(
    shares.reduce((sum, { host, tasks }) => sum + (caps.get(host) ?? 0n) * BigInt(tasks), 0n),
  )
}
