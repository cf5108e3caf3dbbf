// Responds to calls for bids with a firm bid, or with a refusal and its reason. Stores open bids
// until they expire, lose or become contracts.

import { clip } from '../../base/clip.ts'
import { sha256Hex } from '../../base/crypto.ts'
import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { formatCredits, formatPermille } from '../../base/units.ts'
import { creditLimit, exposure } from '../../rules/ledger/ledger.ts'
import { freeOf, policyOf } from '../../rules/ledger/tables.ts'
import { capFor } from '../../rules/ledger/tariff.ts'
import { perRequestedCore } from '../../rules/market/allocation-unit.ts'
import {
  calledTask,
  readAnnouncement,
  type Announcement,
  type ForeignCall,
} from '../../rules/market/announce.ts'
import {
  considerAnnouncement,
  sealBidResponse,
  type BidCapacity,
  type BidResponse,
  type CallRefusal,
  type HostState,
} from '../../rules/market/bid.ts'
import type { ChosenAccount } from '../../rules/market/contract.ts'
import { isBuyerOnly } from '../../rules/market/offer.ts'
import { ownProtocol, statedProtocol, upgradeText } from '../../rules/market/protocol-number.ts'
import { spaceFor } from '../../rules/market/site-data.ts'
import { isFrozen } from '../ledger/evidence.ts'
import { verifierOf } from '../links/directory.ts'
import type { BidderResponse, EventOf } from '../model/events.ts'
import type { AnsweredCall, DecidedBy } from '../model/host-records.ts'
import type { MessageOf } from '../model/messages.ts'
import type { RequestShape } from '../model/request-records.ts'
import { openBidKey, type CoreTables } from '../model/tables.ts'
import { count, isUp, send, setTimer, type Turn } from '../model/turn.ts'
import { accountOf } from './accounts.ts'
import { authorityHeadroom } from './allocation-limits.ts'
import { closeQuery, queryBidder, responseMsFor } from './bidder.ts'
import { whyNoCallsFrom } from './blocks.ts'
import { capacityIn, committed, gpusLeft, holdingsOf, inQueue, leftByOthers } from './capacity.ts'
import { calledSize, dataResources } from './data-checks.ts'
import { exposedTo } from './exposure.ts'
import { stateForGuest } from './guest-capacity.ts'
import { whyHomeIsFull } from './home-limits.ts'
import { stateWithPreemption } from './preemptible.ts'
import {
  isDedicated,
  loadFactor,
  needsOwnTariff,
  noPrices,
  priceForCall,
  priceForTask,
  publishOnDemand,
  type TaskPrice,
} from './prices.ts'
import { queueShareOf } from './queue-share.ts'
import { tasksBesideBookings, tasksFittingNow } from './queue.ts'
import { noteCall, noteOutcome } from './recent-calls.ts'
import { tasksLeft, isDraining } from './refusals.ts'
import { considerRental } from './rentals/availability.ts'
import { awaitCalendar, takeWaitingCalls } from './rentals/calendar-reads.ts'
import { needsCalendar } from './rentals/reservable.ts'
import { waitFor } from './requests/estimates.ts'
import { shapeOf } from './requests/shapes.ts'
import { awaitTest, canTest, takeTestedCalls, whyRejected } from './requests/tests.ts'
import { routeFor, withinRoute } from './routing/routes.ts'

export function onAnnounce(turn: Turn, from: SiteName, message: MessageOf<'announce'>): void {
  // [BUY-1] Only a call by gossip reaches such a site.
  if (isBuyerOnly(turn.self)) return undefined
  const verifier = verifierOf(turn.view, from)
  const [{ federation }, protocol] = [turn.self, ownProtocol(turn.self)]
  const read = verifier && readAnnouncement(message.note, { federation, from, verifier, protocol })
  if (!read?.ok) return count(turn, 'announce_malformed')
  const call = read.value
  if ('isForeign' in call) return refuseForeignCall(turn, call)
  const isReserved =
    call.start_ms !== undefined && needsCalendar(turn, priceForTask(turn, calledTask(call)).row)
  return isReserved && awaitCalendar(turn, call) ? undefined : respond(turn, call)
}

/** [PROTOCOL-3] A home of any number can read this refusal, and shows it to the job's owner. */
function refuseForeignCall(turn: Turn, call: ForeignCall): void {
  const own = { site: turn.self.site, protocol: ownProtocol(turn.self) }
  const detail = upgradeText(own, { site: call.home, protocol: statedProtocol(call) })
  sendRefusal(turn, call, { reason: 'draining', detail })
}

/** [RENT-16] Responds to the calls that waited for the calendar, even if it has not arrived. */
export function resumeRentalCalls(turn: Turn): void {
  for (const call of takeWaitingCalls(turn)) if (isUp(turn, call.home)) respond(turn, call)
}

/** [BID-15] Responds to the calls that waited for a test, even if it has not completed. */
export function resumeTestedCalls(turn: Turn): void {
  for (const call of takeTestedCalls(turn)) {
    if (isUp(turn, call.home)) respond(turn, call, { mayWait: false })
  }
}

function respond(turn: Turn, call: Announcement, { mayWait } = { mayWait: true }): void {
  const from = call.home
  // Homes choose their own auction ids, so two homes may choose the same one.
  const key = openBidKey(from, call.auction)
  const existing = turn.view.get('openBids', key)
  // A repeated call receives the same bid, and nothing is reserved twice.
  if (existing) return sendBid(turn, existing)
  // [BIDDER-4] The pricing program is already processing this call.
  if (turn.view.get('openQuestions', key)) return undefined
  const considered = consider(turn, call)
  if (!considered.ok) return refuseCall(turn, call, considered.refusal, { by: 'rules' })
  const { shape } = considered.value
  if (shape && mayWait && awaitTest(turn, call, shape)) return undefined
  const rejection = shape && whyRejected(turn, shape)
  if (rejection) return refuseCall(turn, call, rejection, { by: 'rules' })
  const { bidderFails } = turn.self.market
  if (bidderFails === undefined || from === turn.self.site) {
    return bid(turn, call, considered.value, { by: byDefault(call) })
  }
  if (queryBidder(turn, call, considered.value)) return undefined
  return bidWithoutProgram(turn, call, considered.value, 'too many open queries')
}

interface Considered {
  readonly price: TaskPrice
  readonly factorPermille: number
  /** The price list row that the pricing program selected. */
  readonly chosen: string | undefined
  readonly room: BidCapacity
  readonly account: ChosenAccount | undefined
  /** Present if the scheduler can test the request. */
  readonly shape: RequestShape | undefined
}

/**
 * Determines whether, and how much of, a call can be accepted, at the given price or by list and
 * load.
 */
function consider(
  turn: Turn,
  call: Announcement,
  { row: chosen, factorPermille: programFactor }: ProgramPrice = {},
): Outcome<Considered, CallRefusal> {
  const barred = whyNoCallsFrom(turn, call)
  if (barred) return refuse(barred)
  const price = priceForCall(turn, call, chosen)
  const { row, allocated } = price
  const startMs = call.start_ms
  // [RENT-4] Today's load does not affect the price of a rental.
  const factorPermille =
    programFactor ??
    (startMs === undefined ? loadFactor(turn, price.rates.factor_permille_max, row.queue) : 1_000)
  // Tariffs that depend on the size and those of program-selected rows are published with the bid.
  const mayPost =
    (needsOwnTariff(calledTask(call)) || chosen !== undefined) && call.home !== turn.self.site
  if (price.sid === undefined && !mayPost) return refuse(noPrices)
  const account = accountOf(turn, call.home, call.owner, startMs)
  // A rental is submitted into a reservation, which has limits of its own.
  const isTested = canTest(turn) && startMs === undefined && account.ok
  const shape = isTested
    ? shapeOf(turn, call, { queue: row.queue, account: account.value })
    : undefined
  const known = hostStateFor(turn, call, { price, factorPermille, shape })
  if (!known) return refuse(noScheduler)
  const state = account.ok ? known : { ...known, noAccount: account.refusal.detail }
  const route = routeFor(turn, call, row.queue)
  if (!route.ok) return route
  const capacity =
    startMs === undefined
      ? considerAnnouncement(
          call,
          stateForGuest(turn, call, stateWithPreemption(turn, call, state)),
        )
      : considerRental(turn, call, { startMs, row, state })
  if (!capacity.ok) return capacity
  const full = whyHomeIsFull(turn, call.home)
  if (full !== undefined) return refuse({ reason: 'too_many_bids', detail: full })
  return ok({
    price,
    factorPermille,
    chosen,
    shape,
    room: withinRoute(turn, call, { room: capacity.value, queue: row.queue, allocated }),
    account: account.ok ? account.value : undefined,
  })
}

/** [BIDDER-3] Reapplies the bidding rules, because the state may have changed during the query. */
export function onBidderResponse(
  turn: Turn,
  { question: query, answer: response }: Pick<EventOf<'bidderAnswered'>, 'question' | 'answer'>,
): void {
  const call = closeQuery(turn, query)?.call
  if (!call || !isUp(turn, call.home)) return undefined
  const programPrice: ProgramPrice = response.kind === 'price' ? response : {}
  const problem = response.kind === 'nothing' ? response.why : checkPrice(turn, call, programPrice)
  const considered = consider(turn, call, problem === undefined ? programPrice : {})
  if (!considered.ok) return refuseCall(turn, call, considered.refusal, { by: 'rules' })
  const known = considered.value
  if (problem !== undefined) return bidWithoutProgram(turn, call, known, problem)
  if (response.kind === 'refuse') {
    const decided = { by: 'program', row: known.price.row.name } as const
    return refuseCall(turn, call, { reason: 'busy', detail: response.words }, decided)
  }
  const isOwn = programPrice.factorPermille !== undefined || programPrice.row !== undefined
  return bid(turn, call, known, { by: isOwn ? 'program' : byDefault(call) })
}

/** Returns what sets the factor if the pricing program does not. */
function byDefault({ start_ms }: Announcement): DecidedBy {
  return start_ms === undefined ? 'load' : 'rules'
}

/** The price returned by the pricing program. */
type ProgramPrice = Pick<Extract<BidderResponse, { kind: 'price' }>, 'factorPermille' | 'row'>

/** [BIDDER-1] Returns why the program's price is invalid, or undefined if it is valid. */
function checkPrice(
  turn: Turn,
  call: Announcement,
  { factorPermille = 0, row }: ProgramPrice,
): string | undefined {
  const price = priceForTask(turn, calledTask(call), row)
  if (row !== undefined && price.row.name !== row) {
    const purpose = turn.self.prices?.rows.find(({ name }) => name === row)?.for
    return `price list row "${row}" ${purpose ? `has job_type = "${purpose}"` : 'does not exist'}`
  }
  const max = price.rates.factor_permille_max
  if (factorPermille <= max) return undefined
  return `factor ${formatPermille(factorPermille)} exceeds the maximum of ${formatPermille(max)}`
}

export function onBidderLate(turn: Turn, query: string): void {
  const call = turn.view.get('openQuestions', query)?.call
  const why = call ? `no response within ${responseMsFor(call)} ms` : ''
  onBidderResponse(turn, { question: query, answer: { kind: 'nothing', why } })
}

/** [BIDDER-2] Bids or refuses after a failure of the pricing program, as configured. */
function bidWithoutProgram(
  turn: Turn,
  call: Announcement,
  known: Considered,
  problem: string,
): void {
  count(turn, 'bidder_failed')
  const decided = { by: 'nobody', trouble: problem } as const
  if (turn.self.market.bidderFails === 'refuse') {
    return refuseCall(turn, call, noResponse, { ...decided, row: known.price.row.name })
  }
  return bid(turn, call, known, decided)
}

function bid(
  turn: Turn,
  call: Announcement,
  { price, factorPermille, chosen, room, account }: Considered,
  decided: Pick<AnsweredCall, 'by' | 'trouble'>,
): void {
  const { self, now } = turn
  const { rates, allocated } = price
  const noticeSeconds = call.interruptible === 1 ? price.row.notice_s : undefined
  const tariff =
    price.sid === undefined ? publishOnDemand(turn, calledTask(call), rates) : ok(price.sid)
  if (!tariff.ok) return refuseCall(turn, call, tariff.refusal, { by: 'rules' })
  const response: BidResponse = {
    kind: 'bid',
    fed: self.federation,
    auction: call.auction,
    host: self.site,
    slots: room.slots,
    queue_slots: room.queueSlots,
    tariff: tariff.value,
    factor_permille: factorPermille,
    speed_permille: rates.speed_permille,
    queue_seconds: room.queueSeconds,
    valid_seconds: self.market.bidValidSeconds,
    ...(room.nextMs !== undefined && { next_ms: room.nextMs }),
    ...(room.limit !== undefined && { limit: clip(room.limit, 500) }),
    ...(noticeSeconds !== undefined && { notice_s: noticeSeconds }),
    ...(allocated && { allocated }),
  }
  const note = sealBidResponse(response, self.signer.statement)
  const expiresEpochMs = now + self.market.bidValidSeconds * 1000
  const key = openBidKey(call.home, call.auction)
  const { cores, memory_mib: memoryMib, walltime_seconds: walltimeSeconds } = call
  const called = calledSize(self, call)
  turn.view.put('openBids', key, {
    auction: call.auction,
    home: call.home,
    noteHash: sha256Hex(note),
    bid: response,
    slots: room.slots,
    note,
    cores,
    memoryMib,
    walltimeSeconds,
    ...(call.needs && call.needs.gpus > 0 && { gpus: call.needs.gpus }),
    ...(price.row.gpu_model !== undefined &&
      call.gpu_model !== undefined && { gpuModel: call.gpu_model }),
    ...(allocated && { allocated }),
    ...(account && { account }),
    ...(called && { called }),
    ...(chosen !== undefined && { row: chosen }),
    ...(price.row.queue !== undefined && { queue: price.row.queue }),
    ...(call.start_ms !== undefined && { startEpochMs: call.start_ms }),
    ...(isDedicated(price.row) && { isDedicated: true }),
    ...(noticeSeconds !== undefined && { noticeSeconds }),
    expiresEpochMs,
  })
  setTimer(turn, `bid/${key}`, expiresEpochMs)
  count(turn, 'bids_made')
  const task = capFor(perRequestedCore(rates, { cores, allocated }), factorPermille, {
    tasks: 1,
    cores,
    memoryMib,
    walltimeSeconds,
  })
  noteCall(turn, call, {
    ...decided,
    row: price.row.name,
    asked: { factorPermille, task },
    outcome: { kind: 'open' },
  })
  sendBid(turn, turn.view.get('openBids', key)!)
}

function sendBid(turn: Turn, { home, note, bid }: CoreTables['openBids']): void {
  const tariff = turn.view.get('tariffNotes', bid.tariff) ?? ''
  send(turn, home, { kind: 'answer', note, tariff })
}

const noScheduler = {
  reason: 'scheduler_unknown',
  detail: 'the local scheduler is not responding',
} as const

const noResponse = {
  reason: 'busy',
  detail: "the site's pricing program did not respond",
} as const

function refuseCall(
  turn: Turn,
  call: Announcement,
  refusal: CallRefusal,
  decided: Pick<AnsweredCall, 'by' | 'trouble' | 'row'>,
): void {
  const { reason, detail } = refusal
  noteCall(turn, call, { ...decided, outcome: { kind: 'refused', reason, detail } })
  sendRefusal(turn, call, refusal)
}

function sendRefusal(
  turn: Turn,
  call: Pick<Announcement, 'home' | 'auction'>,
  { nextMs, ...refusal }: CallRefusal,
): void {
  const { self } = turn
  const { auction } = call
  const head = { fed: self.federation, auction, host: self.site }
  const body = { ...head, ...refusal, ...(nextMs !== undefined && { next_ms: nextMs }) }
  const note = sealBidResponse({ kind: 'refusal', ...body }, self.signer.statement)
  count(turn, `call_refused_${refusal.reason}`)
  send(turn, call.home, { kind: 'answer', note, tariff: '' })
}

function hostStateFor(
  turn: Turn,
  call: Announcement,
  { price, factorPermille, shape }: Pick<Considered, 'price' | 'factorPermille' | 'shape'>,
): HostState | undefined {
  const { self } = turn
  const { queue } = price.row
  const capacity = capacityIn(turn, queue)
  if (!capacity?.reachable) return undefined
  const ours = committed(turn, inQueue(queue))
  const free = leftByOthers(turn, queue)
  const { home } = call
  const { allocated } = price
  const rates = perRequestedCore(price.rates, { cores: call.cores, allocated })
  const cap = capFor(rates, factorPermille, { ...calledTask(call), tasks: 1 })
  const bids = bidsTo(turn, home)
  const frozen = isFrozen(turn.view, home)
    ? `there is proof that ${home} misbehaved; run 'gridnode audit evidence'`
    : undefined
  const exposed = frozen ?? exposedTo(turn, home)
  const paid = payable(turn, home, call)
  const headroom =
    call.grant === undefined || home === self.site ? undefined : authorityHeadroom(turn, call.grant)
  const limited = headroom && headroom.left < paid ? headroom : undefined
  const left = (limited?.left ?? paid) - bids.worth
  const wait = waitFor(turn, call, { queue, allocated, shape })
  const mayBackfill = wait.secondsUntilStart === 0 && call.tasks > 1 && ours.cores > free.cores
  return {
    coresFree: free.cores,
    coresReserved: ours.cores,
    allocated,
    memoryMibTotal: capacity.memoryMibTotal,
    memoryMibFree: free.memoryMib,
    memoryMibReserved: ours.memoryMib,
    ...holdingsOf(capacity),
    ...dataResources(self, capacity, home),
    gpusLeft: gpusLeft(turn, queue),
    walltimeSecondsMax: capacity.walltimeSecondsMax,
    queueCores: Math.floor((capacity.coresTotal * self.market.queueAheadPermille) / 1000),
    bidsOpen: ours.bids,
    bidsOpenToHome: bids.count,
    draining: isDraining(turn),
    tasksTaken: tasksLeft(turn),
    spoolBytesFree: spaceFor(capacity, call.inputs_bytes),
    tasksAffordable:
      home === self.site ? limits.tasksPerJob : exposed === undefined ? affordable(left, cap) : 0,
    creditDetail:
      exposed ??
      `one task may cost ${formatCredits(cap)}, ` +
        (limited?.detail ??
          `${home} may ${call.grant === undefined ? 'owe' : 'pay'} the host only ` +
            `${formatCredits(left > 0n ? left : 0n)} more`),
    ...wait,
    ...(mayBackfill && {
      tasksBackfilled: Math.max(1, tasksFittingNow(turn, call, { queue, allocated })),
    }),
    share: queueShareOf(turn, home, queue),
    tasksBesideBookings: tasksBesideBookings(turn, call, { queue, allocated }),
  }
}

/**
 * Returns how much the home can still pay, from the allocation that it names or from its credit.
 */
function payable({ view, self, now }: Turn, home: SiteName, { grant: sid }: Announcement): bigint {
  const grant = sid === undefined ? undefined : view.get('ledgerGrants', sid)
  if (sid === undefined) {
    return creditLimit(view, self.site, home) - exposure(view, self.site, home)
  }
  const isValid = grant?.grantee === home && grant.untilEpochMs > now && policyOf(view).quorum > 0
  return isValid ? freeOf(grant) : 0n
}

function affordable(left: bigint, cap: bigint): number {
  if (cap === 0n) return limits.tasksPerJob
  const tasks = left > 0n ? left / cap : 0n
  return tasks > BigInt(limits.tasksPerJob) ? limits.tasksPerJob : Number(tasks)
}

/** Returns the number of open bids to a home, and what it would owe if it accepted all of them. */
function bidsTo(turn: Turn, home: SiteName): { readonly count: number; readonly worth: bigint } {
  const { view, now } = turn
  let [count, worth] = [0, 0n]
  for (const [, open] of view.entries('openBids')) {
    if (open.home !== home || open.expiresEpochMs <= now) continue
    const { bid, cores, memoryMib, walltimeSeconds } = open
    const tariff = view.get('ledgerTariffs', bid.tariff)
    const tasks = bid.slots + bid.queue_slots
    count++
    if (!tariff) continue
    worth += capFor(perRequestedCore(tariff, open), bid.factor_permille, {
      tasks,
      cores,
      memoryMib,
      walltimeSeconds,
    })
  }
  return { count, worth }
}

export function onBidExpiry(turn: Turn, key: string): void {
  const bid = turn.view.get('openBids', key)
  if (bid) noteOutcome(turn, bid, { kind: 'expired' })
  turn.view.remove('openBids', key)
}

/** Runs at the end of a step and withdraws the bids to accused sites. */
export function dropBidsToAccused(turn: Turn): void {
  if (turn.accused.size === 0) return
  for (const [key, bid] of Array.from(turn.view.entries('openBids'))) {
    if (!turn.accused.has(bid.home)) continue
    turn.view.remove('openBids', key)
    setTimer(turn, `bid/${key}`, undefined)
  }
}

export function onAuctionClosed(turn: Turn, from: SiteName, auction: string): void {
  const key = openBidKey(from, auction)
  if (!turn.view.get('openBids', key)) return
  noteOutcome(turn, { home: from, auction }, { kind: 'lost' })
  turn.view.remove('openBids', key)
  setTimer(turn, `bid/${key}`, undefined)
}
