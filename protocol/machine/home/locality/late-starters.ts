// Finds the bids that get no task because the job would be finished before their transfer is.

import { rangesSize } from '../../../base/ranges.ts'
import type { RankedBid } from '../../../rules/market/award.ts'
import { lateStarters } from '../../../rules/market/locality/transfer.ts'
import type { Job } from '../../model/home-records.ts'
import type { Turn } from '../../model/turn.ts'
import { leftInTime } from '../deadlines.ts'
import { budgetLeft, documentOf, openContracts, affordable } from '../records.ts'
import { canTake, lanesOfContract, paceOf } from '../sharing.ts'

export const slowTransfer = {
  reason: 'slow_transfer',
  detail: 'other sites would finish all tasks before this site has the inputs',
} as const

/** [PLACE-3] Considers the other bidders, and the hosts that already have a contract. */
export function lateBids(turn: Turn, job: Job, ranked: readonly RankedBid[]): RankedBid[] {
  if (!ranked.some(({ transfer }) => transfer?.seconds)) return []
  const { policy, tasks_at_once: tasksAtOnce } = documentOf(turn, job.id)
  const hosts = openContracts(turn, job)
    // The bid of a host without free slots does not say when its tasks finish.
    .filter((one) => (one.slots > 0 || one.ran.tasks > 0) && canTake(turn, one, job))
    .map((one) => ({
      ...lanesOfContract(turn, one, paceOf(turn, job, one)),
      taskCap: one.taskCap,
      affordable: Math.min(affordable(turn, one, job), leftInTime(turn, one)),
    }))
  const [tasks, budget] = [rangesSize(job.waiting), budgetLeft(turn, job)]
  return lateStarters(ranked, { policy, tasks, tasksAtOnce, budget, hosts })
}
