// Commits the pending tasks of a job under its open contracts, as their slots become free.

import type { SiteName } from '../../../base/ids.ts'
import { limits } from '../../../base/limits.ts'
import { rangesSize } from '../../../base/ranges.ts'
import { inFullJobs, tasksPerSlot, tasksToCommit } from '../../../rules/market/contract.ts'
import type { HomeContract } from '../../model/home-records.ts'
import type { JobClass } from '../../model/queue-records.ts'
import type { Turn } from '../../model/turn.ts'
import { auctionRequestFor, isSpreading } from '../auction-request.ts'
import { leavePlan, leftInPlan } from '../job-plan.ts'
import { atOnceLeft, closeContract, openContracts } from '../records.ts'
import { isBrief, sharedOut } from '../sharing.ts'
import { isRuledOut } from '../shortlist.ts'
import { commitTasks, prefersFewTranches } from '../tranches.ts'
import { queueRoom } from './backlog.ts'
import { classOf } from './classes.ts'
import { blockerAt, partitionOf, pendingRank, type Pass } from './pass.ts'
import { compareRanks, type Rank } from './priority.ts'

const contractCost = 25

export function hasQueuedTasks({ view }: Turn, { tranches }: HomeContract): boolean {
  return tranches.some((id) => view.get('queuedTranches', id) !== undefined)
}

/** [AWARD-5] Assigns each task to the first free slot, unless it would finish sooner elsewhere. */
export function refill(pass: Pass, jobClass: JobClass, rank: Rank): void {
  const { turn } = pass
  const { job } = rank
  leavePlan(turn, job)
  const contracts = openContracts(turn, job).filter((one) => !yields(pass, jobClass, rank, one))
  pass.cost += contracts.length * contractCost
  const slotsOf = (contract: HomeContract): number => contract.slots + contract.queueSlots
  const all = contracts.reduce((sum, contract) => sum + slotsOf(contract), 0)
  const isShort = isBrief(turn, job)
  // [ANNOUNCE-20] No task is queued at a host while further sites with free slots are being called.
  const usesQueues = !isSpreading(turn, job)
  const capacity = (contract: HomeContract, waiting: number): number =>
    Math.min(
      awaitsFirstResult(turn, contract) ? 0 : shareOfBacklog(pass, jobClass, contract),
      !usesQueues || awaitsEarlierRound(pass, jobClass, rank, contract)
        ? Math.max(0, Math.min(waiting, contract.slots - contract.outstanding))
        : tasksToCommit({
            waiting,
            outstanding: contract.outstanding,
            room: contract,
            slotsElsewhere: all - slotsOf(contract),
            brief: isShort,
            // Tasks that follow short ones may run long, and could have run elsewhere.
            perPlace: tasksPerSlot(contract.ran, contracts.length > 1 ? 3 : limits.tasksPerPlace),
          }),
    )
  // The common case: most reports free no slot.
  if (contracts.every((contract) => capacity(contract, rangesSize(job.waiting)) === 0)) return
  for (const { contract, share } of sharedOut(turn, job, contracts)) {
    const now = turn.view.get('jobs', job.id)!
    const wanted = capacity(contract, rangesSize(now.waiting))
    const limit = Math.min(wanted, atOnceLeft(turn, now), share, leftInPlan(turn, now, contract))
    const count = inFullJobs(limit, rangesSize(now.waiting), contract)
    if (count > 0 && commitTasks(turn, contract.id, count) > 0) turn.toPlace.add(job.id)
  }
}

/** [QUEUE-8] A contract needs no round, so its tasks would enter the host's queue first. */
function awaitsEarlierRound(
  pass: Pass,
  jobClass: JobClass,
  rank: Rank,
  { host, planned }: HomeContract,
): boolean {
  const first = pass.hosts.get(host)?.firstCallers[partitionOf(jobClass)]
  if (!first || first.job.id === rank.job.id || planned !== undefined) return false
  return compareRanks(first, rank) < 0
}

/**
 * Returns whether the tasks beyond the bid wait until a task has finished, to join the
 * next tranche. The tasks that are queued at the host already hide the round trip.
 */
function awaitsFirstResult(turn: Turn, contract: HomeContract): boolean {
  const { committed, outstanding, slots, queueSlots } = contract
  const isFilled = slots > 0 && 2 * queueSlots >= slots && outstanding >= slots + queueSlots
  return isFilled && outstanding === committed && prefersFewTranches(turn, contract)
}

/**
 * [QUEUE-8] Returns whether the contract's slots go to a job with more points. If the host keeps
 * idle slots reserved for the contract, it is closed to release them.
 */
function yields(pass: Pass, jobClass: JobClass, rank: Rank, contract: HomeContract): boolean {
  const host = pass.hosts.get(contract.host)
  if (contract.planned !== undefined) return false
  const isClaimed = host?.offer.cores_per_task_max
    ? blockerAt(pass, host, jobClass) !== undefined
    : mayBeClaimed(pass, rank, contract.host)
  if (!isClaimed) return false
  const reservesSlots =
    host && contract.outstanding < contract.slots && host.offer.cores_idle >= jobClass.cores
  if (contract.outstanding === 0 || (reservesSlots && !hasQueuedTasks(pass.turn, contract))) {
    closeContract(pass.turn, contract)
  }
  return true
}

/** While a site's offer is missing or shows it as closed, any earlier job may turn out to fit it. */
function mayBeClaimed(pass: Pass, rank: Rank, site: SiteName): boolean {
  const { turn } = pass
  const calling = [...turn.view.entries('openRounds')].flatMap(([, { job: id }]) => {
    const [job, jobClass] = [turn.view.get('jobs', id), classOf(turn, id)]
    const isEarlier = job && jobClass && compareRanks(pendingRank(pass, job, jobClass), rank) < 0
    return isEarlier && id !== rank.job.id ? { job, jobClass } : []
  })
  return [...pass.contenders, ...calling].some(({ job, jobClass }) => {
    pass.cost += contractCost
    if (jobClass.declinedBy?.includes(site)) return false
    const request = auctionRequestFor(turn, job)
    const { place, sites } = request.document
    const isListed = sites.length === 0 || sites.includes(site)
    const isOtherPlace = place === (site === turn.self.site ? 'remote' : 'home')
    return isListed && !isOtherPlace && !isRuledOut(turn, request, site)
  })
}

/** [QUEUE-11] Returns how many more tasks the user's share of the host's queue allows. */
function shareOfBacklog(pass: Pass, jobClass: JobClass, contract: HomeContract): number {
  const host = pass.hosts.get(contract.host)
  if (!host || contract.planned !== undefined) return Infinity
  const { tasks, isDeep } = queueRoom(pass.turn, host.offer, jobClass, host.offer.cores_idle)
  return isDeep ? Infinity : tasks
}
