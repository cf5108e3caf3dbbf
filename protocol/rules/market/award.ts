// Ranks the bids for a job by its policy, and decides how many tasks each winner gets. Free slots
// at all sites are filled before any queue slots; each group is filled in rank order.

import { compareBytes, type SiteName } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'
import type { Policy } from '../jobs/job.ts'
import type { Bid } from './bid.ts'
import { unknownWaitSeconds } from './queue-wait.ts'

/** [PLACE-3] The inputs that a site must fetch before its first task, and the estimated time. */
export interface Transfer {
  readonly bytes: number
  readonly seconds: number
}

export interface RankedBid {
  readonly bid: Bid
  /** Absent if the job's inputs are small. */
  readonly transfer?: Transfer | undefined
  /** The value of the job's `rank` expression, where higher is better; 0 if it has none. */
  readonly rank: bigint
  readonly note: string
  /** Maximum cost of one task on these terms; 0 at the home. */
  readonly taskCap: Microcredits
  /** Time until a task finishes, if it uses its full walltime at this site's speed. */
  readonly completionSeconds: number
  /** Number of tasks that the home's credit covers. */
  readonly affordable: number
}

/** [AWARD-12] An unknown wait ranks after an ordinary one, and before one of several days. */
const unknownRankSeconds = 86_400

/** [BID-16] Returns the wait of the first task, or undefined if the host does not know it. */
export function knownWaitSeconds({ slots, queue_seconds: seconds }: Bid): number | undefined {
  return slots > 0 ? 0 : seconds < unknownWaitSeconds ? seconds : undefined
}

/** [PLACE-3] Estimates when the first task starts: after the queue wait and the transfer. */
export function knownStartSeconds(one: Pick<RankedBid, 'bid' | 'transfer'>): number | undefined {
  return knownWaitSeconds(one.bid) === undefined ? undefined : startSeconds(one)
}

/** Like `knownStartSeconds`, but also has a value for an unknown wait. Use it only to rank bids. */
export function startSeconds({ bid, transfer }: Pick<RankedBid, 'bid' | 'transfer'>): number {
  return (knownWaitSeconds(bid) ?? unknownRankSeconds) + (transfer?.seconds ?? 0)
}

/** Estimates when a task finishes. The walltime refers to the reference core (1000 permille). */
export function completionSeconds(bid: Bid, walltimeSeconds: number, transfer?: Transfer): number {
  return startSeconds({ bid, transfer }) + Math.ceil((walltimeSeconds * 1000) / bid.speed_permille)
}

function compareBy(policy: Policy, left: RankedBid, right: RankedBid): number {
  const price = left.taskCap < right.taskCap ? -1 : left.taskCap > right.taskCap ? 1 : 0
  const time = left.completionSeconds - right.completionSeconds
  switch (policy) {
    case 'cheapest':
      return price || time
    case 'soonest':
      return time || price
    case 'balanced': {
      // Add 1 to both factors, so that a free but very slow bid does not always win.
      const cost = (ranked: RankedBid): bigint =>
        (ranked.taskCap + 1n) * BigInt(ranked.completionSeconds + 1)
      const [a, b] = [cost(left), cost(right)]
      return a < b ? -1 : a > b ? 1 : time || price
    }
  }
}

function compareRanks(left: bigint, right: bigint): number {
  return left > right ? -1 : left < right ? 1 : 0
}

/** [AWARD-1] Sorts the bids, best first. */
export function rankBids(policy: Policy, bids: readonly RankedBid[]): RankedBid[] {
  return [...bids].sort(
    (left, right) =>
      compareRanks(left.rank, right.rank) ||
      compareBy(policy, left, right) ||
      compareBytes(left.bid.host, right.bid.host),
  )
}

export function withoutQueueSlots(ranked: RankedBid): RankedBid {
  return { ...ranked, bid: { ...ranked.bid, queue_slots: 0 } }
}

/** Queue waits are upper bounds, so only a difference of this much and of half is clear. */
export const clearGainSeconds = 600

/**
 * [AWARD-11] Removes the queue slots of bids that would start a task much later than another bid of
 * equal rank. Otherwise the home, which costs nothing, would win whatever the length of its queue.
 * Only known waits are compared.
 */
export function withoutLongQueues(bids: readonly RankedBid[]): RankedBid[] {
  return bids.map((one) => {
    const isMuchLater = (other: RankedBid): boolean =>
      other.rank >= one.rank &&
      other.affordable > 0 &&
      (knownStartSeconds(one) ?? 0) > 2 * (knownStartSeconds(other) ?? Infinity) + clearGainSeconds
    const isLong =
      one.bid.slots === 0 && bids.some((other) => other.bid.slots === 0 && isMuchLater(other))
    return isLong ? withoutQueueSlots(one) : one
  })
}

interface Allotment {
  readonly host: SiteName
  readonly tasks: number
}

/** [AWARD-3] Distributes `tasks` among the bidders in rank order. Any remainder is placed later. */
export function allot(
  ranked: readonly RankedBid[],
  tasks: number,
  budgetLeft: Microcredits,
  policy: Policy,
): Allotment[] {
  const total = (shares: readonly Allotment[]): number =>
    shares.reduce((sum, one) => sum + one.tasks, 0)
  let [bids, shares] = [ranked, fill(ranked, tasks, budgetLeft, policy)]
  // [UNIT-5] Tasks that would leave half of a whole node idle go to another bidder, if one has capacity.
  for (const entry of ranked) {
    const { host, allocated } = entry.bid
    const share = shares.find((one) => one.host === host)?.tasks ?? 0
    const rest = share % (allocated?.tasks ?? 1)
    if (!allocated || share === tasks || rest === 0 || 2 * rest > allocated.tasks) continue
    const limited = bids.map((one) => (one === entry ? { ...one, affordable: share - rest } : one))
    const others = fill(limited, tasks, budgetLeft, policy)
    if (total(others) >= total(shares)) [bids, shares] = [limited, others]
  }
  return shares
}

function fill(
  ranked: readonly RankedBid[],
  tasks: number,
  budgetLeft: Microcredits,
  policy: Policy,
): Allotment[] {
  const allotted = new Map<SiteName, number>()
  let left = tasks
  let budget: bigint = budgetLeft
  const assign = (entry: RankedBid, capacity: number): void => {
    const host = entry.bid.host
    const had = allotted.get(host) ?? 0
    const byBudget = entry.taskCap === 0n ? left : Number(budget / entry.taskCap)
    const count = Math.max(0, Math.min(left, capacity, entry.affordable - had, byBudget))
    if (count === 0) return
    allotted.set(host, had + count)
    budget -= entry.taskCap * BigInt(count)
    left -= count
  }
  const unqueued = new Set<RankedBid>()
  for (const entry of ranked) {
    // [PLACE-3] A better bid's queue goes first if it starts a task before this transfer ends.
    for (const better of unqueued) {
      const wait = better.bid.queue_seconds + (better.transfer?.seconds ?? 0)
      if (wait >= (entry.transfer?.seconds ?? 0)) continue
      assign(better, better.bid.queue_slots)
      unqueued.delete(better)
    }
    assign(entry, entry.bid.slots)
    unqueued.add(entry)
  }
  // Queues are filled in waves of one task per free slot, so that all sites finish together.
  const wave = ({ bid }: RankedBid): number =>
    policy === 'cheapest' || bid.slots === 0 ? bid.queue_slots : bid.slots
  for (const equals of Map.groupBy(unqueued, ({ rank }) => rank).values()) {
    for (let [depth, before] = [0, Infinity]; left < before; depth++) {
      before = left
      for (const entry of equals) {
        assign(entry, Math.min(wave(entry), entry.bid.queue_slots - depth * wave(entry)))
      }
    }
  }
  return [...allotted].map(([host, count]) => ({ host, tasks: count }))
}
