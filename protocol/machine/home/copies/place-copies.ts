// Queues copies of waiting tasks at the bidders of a closed round.

import type { JobId } from '../../../base/ids.ts'
import { rangesValues, type Ranges } from '../../../base/ranges.ts'
import { zeroMicrocredits } from '../../../base/units.ts'
import { arrivesLate } from '../../../rules/jobs/native/native-job.ts'
import { rankBids, type RankedBid } from '../../../rules/market/award.ts'
import { isFrozen } from '../../ledger/evidence.ts'
import type { AuctionEntry, HomeContract, Job } from '../../model/home-records.ts'
import type { Copy, Race } from '../../model/race-records.ts'
import { count, type Turn } from '../../model/turn.ts'
import { openContractWith, rankedBid, setEntry } from '../award.ts'
import { withinConstraints } from '../constraints.ts'
import { hasReturnedTasks } from '../failures/refusers.ts'
import { keepForBlocks } from '../native/blocks.ts'
import { overdueMs } from '../queue/backlog.ts'
import { withinOrder } from '../queue/rounds.ts'
import { budgetLeft, closeContract, documentOf } from '../records.ts'
import { paceOf } from '../sharing.ts'
import { commitCopy } from '../tranches.ts'
import {
  copyLimits,
  hasOtherLoad,
  isWithinBounds,
  mayTry,
  openRaceOf,
  acceptsCopyOf,
  leavesFunds,
  refusesHigherPrice,
  wantsQueueSlot,
} from './eligibility.ts'
import { raceOf, reservedByCopies, reserveOnce, setRace, withoutCopies } from './races.ts'

type BidEntry = Extract<AuctionEntry, { kind: 'bid' }>

/**
 * [RACE-3] Places the copies of a task that the round has just queued, if other jobs could take its
 * place in the meantime. Otherwise a later round does, which most short waits never need.
 */
export function placeFirstCopies(turn: Turn, id: JobId, key: string, tasks: Ranges): void {
  const bids = bidsOf(turn, key)
  const isQueued = bids.every(({ bid, awarded }) => awarded === 0 || bid.slots === 0)
  if (isQueued && bids.some(({ bid }) => hasOtherLoad(turn, bid.host))) {
    placeCopies(turn, id, key, tasks)
  }
}

function bidsOf({ view }: Turn, key: string): BidEntry[] {
  return Object.values(view.get('auctions', key)!.entries).filter((entry) => entry.kind === 'bid')
}

/** [RACE-3] Returns the number of new copies. Free slots go first, and then the home's queue. */
export function placeCopies(turn: Turn, id: JobId, key: string, tasks: Ranges): number {
  const job = turn.view.get('jobs', id)!
  const entries = new Map(bidsOf(turn, key).map((entry) => [entry.bid.host, entry]))
  const usable = [...entries.values()].flatMap((entry) => {
    const { bid, leftOut } = withinConstraints(turn, id, entry)
    const isUsed = entry.awarded > 0 || entry.copies || entry.expiresEpochMs <= turn.now
    const isAvoided = isFrozen(turn.view, bid.host) || hasReturnedTasks(turn, job, bid.host)
    if (leftOut || isUsed || isAvoided) return []
    // A task that has left the home's order must still be able to start there.
    const allowed = bid.host === turn.self.site ? bid : withinOrder(turn, job, bid)
    return rankedBid(turn, id, { ...entry, bid: allowed })
  })
  const group = ({ bid }: RankedBid): number =>
    bid.slots > 0 ? 0 : bid.host === turn.self.site ? 1 : 2
  const ranked = rankBids(documentOf(turn, id).policy, usable).sort((a, b) => group(a) - group(b))
  let placed = 0
  for (const bidder of ranked) {
    const entry = entries.get(bidder.bid.host)!
    const copies = placeAt(turn, id, { bidder, entry }, tasks)
    const { leftOut: _, ...used } = entry
    if (copies > 0) setEntry(turn, key, bidder.bid.host, { ...used, copies })
    placed += copies
  }
  return placed
}

function placeAt(
  turn: Turn,
  id: JobId,
  { bidder, entry }: { readonly bidder: RankedBid; readonly entry: BidEntry },
  tasks: Ranges,
): number {
  const { bid, taskCap, affordable } = bidder
  let contract: HomeContract | undefined
  let placed = 0
  const copiesOf = (task: number): number =>
    raceOf(turn.view.get('jobs', id)!, task)?.copies.length ?? 0
  // Of the tasks that are queued at a host, the last would start last. A scheduler's start in order.
  const step = turn.view.get('jobs', id)!.native ? 1 : -1
  const ordered = [...rangesValues(tasks)].sort(
    (a, b) => copiesOf(a) - copiesOf(b) || step * (a - b),
  )
  for (const task of ordered) {
    if (placed >= Math.min(affordable, bid.slots + bid.queue_slots)) break
    const job = turn.view.get('jobs', id)!
    const race = openRaceOf(turn, job, task)
    const hasSlot = placed < bid.slots
    if (!race || !(hasSlot || wantsQueueSlot(job, race))) continue
    // The host fetches the inputs once for all tasks.
    const { seconds = 0 } = (placed === 0 && bidder.transfer) || {}
    if (!isWorthwhile(turn, job, race, bidder)) continue
    if (!isWithinBounds(turn, job.user, { hasSlot: hasSlot && !!job.native, seconds })) break
    const isFull = race.copies.length >= copyLimits.perTask
    const replaced = isFull ? leastPromising(turn, race) : []
    if (isFull && replaced.length === 0) continue
    contract ??= openContractWith(turn, id, { ...bidder, bid: entry.bid }, { hasOnlyCopies: true })
    const mark = { user: job.user, seconds }
    const tranche = contract && commitCopy(turn, contract.id, task, mark)
    if (!tranche) break
    const copy: Copy = { tranche, host: bid.host, taskCap, reserved: zeroMicrocredits }
    const copies = [...withoutCopies(turn, race, replaced).copies, copy]
    const tried = job.native ? [] : [...race.tried, bid.host]
    setRace(turn, id, task, reserveOnce(turn, { ...race, copies, tried }))
    count(turn, 'copies_queued')
    placed++
  }
  if (contract && !keepForBlocks(turn, contract)) closeContract(turn, contract)
  return placed
}

function isWorthwhile(turn: Turn, job: Job, race: Race, bidder: RankedBid): boolean {
  const added = bidder.taskCap - race.original.taskCap
  return (
    acceptsCopyOf(turn, job, bidder.bid.host) &&
    mayTry(turn, race, bidder.bid.host) &&
    (added <= 0n || !refusesHigherPrice(turn, job)) &&
    added <= budgetLeft(turn, job) + reservedByCopies(turn, race) &&
    (bidder.bid.slots > 0 ||
      leavesFunds(turn, job, bidder, added - reservedByCopies(turn, race))) &&
    !finishesLater(turn, job, race, bidder)
  )
}

/** Returns whether a slow site or transfer would delay the task, even if the copy did not wait. */
function finishesLater(turn: Turn, job: Job, race: Race, { bid, transfer }: RankedBid): boolean {
  const { view, now } = turn
  const { tranche } = race.original
  if (job.native) return arrivesLate(job.native, transfer?.seconds, now)
  const queued = view.get('queuedTranches', tranche)
  if (!queued || queued.dueEpochMs <= now) return false
  const contract = view.get('homeContracts', view.get('homeTranches', tranche)!.contract)!
  const taskMs = paceOf(turn, job, { ran: { tasks: 0, ms: 0 }, speedPermille: bid.speed_permille })
  const endEpochMs = now + (transfer?.seconds ?? 0) * 1_000 + taskMs
  return endEpochMs >= queued.dueEpochMs + paceOf(turn, job, contract)
}

/** Selects the copy that gives way to a free slot: the one with the latest estimate, or none. */
function leastPromising({ view, self, now }: Turn, { copies }: Race): Copy[] {
  const startOf = ({ expectedEpochMs }: Copy): number => expectedEpochMs ?? Number.MAX_SAFE_INTEGER
  const isNew = ({ tranche }: Copy): boolean =>
    now < view.get('homeTranches', tranche)!.movedEpochMs + overdueMs
  return copies
    .filter((copy) => copy.host !== self.site && !copy.isAtGate && !isNew(copy))
    .sort((a, b) => startOf(a) - startOf(b))
    .slice(-1)
}
