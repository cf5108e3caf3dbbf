// Keeps a task in the queue of its home unless another site is certain to start it now.

import { rangesSize } from '../../../base/ranges.ts'
import type { RankedBid } from '../../../rules/market/award.ts'
import type { Job } from '../../model/home-records.ts'
import type { Turn } from '../../model/turn.ts'
import { budgetLeft, documentOf } from '../records.ts'
import {
  acceptsCopies,
  allowsCopies,
  hasOtherLoad,
  isWithinBounds,
  acceptsCopyOf,
  isSlotDoubtful,
} from './eligibility.ts'

/** [RACE-2] Returns whether the job's only pending task goes to its home instead of `winner`. */
export function queuesAtHome(
  turn: Turn,
  job: Job,
  bids: readonly RankedBid[],
  winner: RankedBid,
): boolean {
  const { site } = turn.self
  const own = bids.find(({ bid }) => bid.host === site)
  if (!own || own === winner || own.bid.slots > 0 || own.bid.queue_slots === 0) return false
  if (rangesSize(job.waiting) !== 1 || own.taskCap > budgetLeft(turn, job)) return false
  if (!acceptsCopies(turn, site) || !allowsCopies(turn, job)) return false
  const { host, slots } = winner.bid
  const isDoubtful = isSlotDoubtful(turn, host) && winner.rank <= own.rank
  if (documentOf(turn, job.id).policy === 'cheapest')
    return isDoubtful && own.taskCap <= winner.taskCap
  if (isDoubtful) return true
  const getsCopy =
    acceptsCopyOf(turn, job, host) &&
    isWithinBounds(turn, job.user, { seconds: winner.transfer?.seconds })
  return slots > 0 ? getsCopy && hasOtherLoad(turn, host) : getsCopy || winner.rank <= own.rank
}
