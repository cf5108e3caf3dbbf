// Decides which tasks may get copies, and at which sites.

import type { SiteName } from '../../../base/ids.ts'
import { rangesHave, rangesSize, rangesValues, subtractRanges } from '../../../base/ranges.ts'
import { zeroMicrocredits, clampMicrocredits } from '../../../base/units.ts'
import { traitsOf } from '../../../rules/jobs/platform/scheduler-traits.ts'
import type { RankedBid } from '../../../rules/market/award.ts'
import {
  leastSeconds,
  siblingSecondsMax,
  type TimeRequest,
} from '../../../rules/market/sibling-time.ts'
import { documentNow } from '../../model/current-job.ts'
import type { HomeTask, HomeTranche, Job } from '../../model/home-records.ts'
import type { QueuedTranche } from '../../model/queue-records.ts'
import type { Race } from '../../model/race-records.ts'
import { taskKey } from '../../model/tables.ts'
import type { Turn } from '../../model/turn.ts'
import { documentOf, isRecalled, payableAt } from '../records.ts'
import { withinAllowance } from '../users/allowances.ts'
import { whyQueueDelays } from '../users/queues.ts'
import { isActive, raceOf } from './races.ts'

/** [RACE-6] */
export const copyLimits = {
  tasksPerJob: 4,
  /** [NATIVE-12] The tasks of an array in the home's scheduler that have copies at a time. */
  windowMax: 64,
  perTask: 2,
  /** These two include the copies that have ended. */
  triesPerTask: 6,
  triesPerHost: 2,
  /** Twice as many may go to free slots, which the user's queued copies must not keep idle. */
  perUser: 64,
  /** The time that the transfers for a user's waiting copies take in all. */
  transferSecondsPerUser: 3_600,
  perSite: 2_048,
} as const

export function acceptsCopies({ view, self }: Turn, site: SiteName): boolean {
  return site === self.site
    ? view.get('capacity', 'own')?.gates !== undefined
    : view.get('offers', site)?.offer.copies === 1
}

export function acceptsCopyOf(turn: Turn, job: Job, site: SiteName): boolean {
  const offer = turn.view.get('offers', site)?.offer
  return (
    !!offer &&
    acceptsCopies(turn, site) &&
    leastWalltime(turn.view, job) <= siblingSecondsMax(offer)
  )
}

export function timeRequestOf(view: Turn['view'], { id, proxy }: Job): TimeRequest {
  const { walltime_seconds: seconds, rerun } = documentNow(view, id)!
  return { seconds, isStated: true, mayReturn: rerun !== 0 && proxy?.hasHome !== false }
}

/** [NATIVE-17] The owner's agent may shorten the limit of a native job with its next snapshot. */
export function leastWalltime(view: Turn['view'], job: Job): number {
  const { native } = job
  const request = timeRequestOf(view, job)
  return native && (!native.idAtHosts || native.isStale) ? leastSeconds(request) : request.seconds
}

/** Returns whether the site has jobs that its bids cannot account for. */
export function hasOtherLoad({ view }: Pick<Turn, 'view'>, site: SiteName): boolean {
  const offer = view.get('offers', site)?.offer
  return !!offer?.cores_other && traitsOf(offer.scheduler).hasOtherUsers
}

/** [RACE-2] Returns whether the site may be keeping its idle cores for one of those jobs. */
export function isSlotDoubtful(turn: Turn, site: SiteName): boolean {
  const offer = turn.view.get('offers', site)?.offer
  return offer?.copies === 1 && offer.tasks_queued > 0 && hasOtherLoad(turn, site)
}

/** The owner has chosen the sites of a plan or a rental, and a site limit leaves no other. */
export function allowsCopies(turn: Turn, job: Job): boolean {
  const { whole, sites_max: sitesMax } = documentOf(turn, job.id)
  return job.state.kind === 'open' && !job.rental && (!!job.proxy || (!whole && !sitesMax))
}

/** [RACE-3] The policy of a forwarded job chooses only among the other sites. */
export function refusesHigherPrice(turn: Turn, job: Job): boolean {
  return !job.proxy && documentOf(turn, job.id).policy === 'cheapest'
}

/** Returns whether the owner or another rule is holding, requeuing or cancelling the task. */
export function isWithdrawn({ view }: Turn, { job, task, recall }: HomeTask): boolean {
  const control = view.get('jobOrders', job)
  return (
    view.get('jobs', job)?.state.kind !== 'open' ||
    recall !== undefined ||
    isRecalled(control, task) ||
    rangesHave(control?.dropped ?? [], task)
  )
}

/** [RACE-1] Returns the race of a task that may get a further copy. A new one is not stored. */
export function openRaceOf(turn: Turn, job: Job, task: number): Race | undefined {
  const { view } = turn
  const known = view.get('homeTasks', taskKey(job.id, task))
  if (known?.state !== 'queued' || known.report?.halt || known.lapsedRuns) return undefined
  if (!allowsCopies(turn, job) || isWithdrawn(turn, known)) return undefined
  if (whyQueueDelays(turn, job) !== undefined) return undefined
  const race = raceOf(job, task)
  if (race) {
    const hasTries = race.tried.length < copyLimits.triesPerTask && !race.isClosed
    const isCurrent = race.stage.kind === 'queued' && race.original.tranche === known.tranche
    return hasTries && isCurrent ? race : undefined
  }
  if (!known.isNative && (job.races?.length ?? 0) >= copyLimits.tasksPerJob) return undefined
  const tranche = view.get('homeTranches', known.tranche)
  // A site that has gates can also hold the original.
  const isHoldable = isActive(tranche) && !tranche!.copy && acceptsCopies(turn, known.host)
  // [NATIVE-19] A task of a block soon starts or returns.
  const isInBlock = view.get('homeContracts', known.contract)?.blocks !== undefined
  if (!known.isNative && (!isHoldable || isInBlock)) return undefined
  const price = known.isNative ? job.native?.price : view.get('homeContracts', known.contract)
  const taskCap = price?.taskCap ?? zeroMicrocredits
  if (taskCap === 0n && refusesHigherPrice(turn, job)) return undefined
  const original = { tranche: known.tranche, host: known.host, taskCap, reserved: taskCap }
  return { task, original, copies: [], stage: { kind: 'queued' }, tried: [] }
}

/** [RACE-1] Returns the open races of a job's queued tasks, if these are its last few. */
export function lastRaces(turn: Turn, job: Job): Race[] {
  const queued = turn.view.having('queuedTranches', jobOfQueued, job.id).map(([, one]) => one)
  const tasks = queued.reduce((sum, one) => sum + one.tasks, rangesSize(job.waiting))
  if (tasks > copyLimits.tasksPerJob) return []
  return queued.flatMap(({ tranche }) => {
    const { open, ceded = [] } = turn.view.get('homeTranches', tranche)!
    return [...rangesValues(subtractRanges(open, ceded))].flatMap(
      (task) => openRaceOf(turn, job, task) ?? [],
    )
  })
}

export const jobOfQueued = ({ job }: QueuedTranche): string => job

/** Returns whether a round could give the task a copy without replacing another. */
export function wantsCopies(turn: Turn, job: Job, task: number): boolean {
  const race = openRaceOf(turn, job, task)
  return !!race && race.copies.length < copyLimits.perTask && isWithinBounds(turn, job.user)
}

/**
 * [NATIVE-12] The tasks of a larger array spread over the queues, and take half of a user's share.
 * The next one queues everywhere, so that a slow queue does not let the others pass it.
 */
export function wantsQueueSlot({ native, races = [] }: Job, { task, copies }: Race): boolean {
  const ready = native?.ready ?? []
  if (rangesSize(ready) <= copyLimits.tasksPerJob || task === ready[0]![0]) {
    return copies.length < copyLimits.perTask
  }
  const queued = races.filter((one) => one.copies.length > 0 && one.stage.kind === 'queued')
  return copies.length === 0 && queued.length < copyLimits.perUser / 2
}

export function isQueuedAt({ original, copies }: Race, site: SiteName): boolean {
  return original.host === site || copies.some(({ host }) => host === site)
}

export function mayTry(turn: Turn, race: Race, site: SiteName): boolean {
  const tries = race.tried.filter((host) => host === site).length
  return acceptsCopies(turn, site) && !isQueuedAt(race, site) && tries < copyLimits.triesPerHost
}

function isWaitingCopy(tranche: HomeTranche): boolean {
  const { copy, open } = tranche
  return copy !== undefined && !copy.isGranted && isActive(tranche) && rangesSize(open) > 0
}

function userOfCopy(tranche: HomeTranche): string | undefined {
  return isWaitingCopy(tranche) ? tranche.copy!.user : undefined
}

function hostOfCopy(tranche: HomeTranche): string | undefined {
  return isWaitingCopy(tranche) ? tranche.host : undefined
}

/**
 * [RACE-5] Returns whether one more copy leaves as much credit and allowance to other jobs as all
 * copies take. `added` is what it reserves.
 */
export function leavesFunds(
  turn: Turn,
  job: Job,
  { bid: { host }, taskCap }: RankedBid,
  added: bigint,
): boolean {
  const { view, self } = turn
  const credit = view
    .having('homeTranches', hostOfCopy, host)
    .reduce(
      (sum, [, { contract }]) => sum + view.get('homeContracts', contract)!.taskCap,
      2n * taskCap,
    )
  const allowance = clampMicrocredits(
    view
      .having('homeTranches', userOfCopy, job.user)
      .reduce((sum, [, { cap }]) => sum + cap, added > 0n ? 2n * added : 0n),
  )
  return (
    (host === self.site || credit <= payableAt(turn, job.id, host)) &&
    (added <= 0n || withinAllowance(turn, documentOf(turn, job.id), allowance) === allowance)
  )
}

/** [RACE-6] Returns whether the user may have one more copy. A single transfer may take any time. */
export function isWithinBounds(
  { view }: Pick<Turn, 'view'>,
  user: string,
  { hasSlot = false, seconds = 0 }: { hasSlot?: boolean; seconds?: number | undefined } = {},
): boolean {
  const own = view.having('homeTranches', userOfCopy, user)
  const spent = own.reduce((sum, [, { copy }]) => sum + copy!.seconds, 0)
  const isAffordable = !spent || !seconds || spent + seconds <= copyLimits.transferSecondsPerUser
  const left = copyLimits.perSite - view.countWhere('homeTranches', isWaitingCopy)
  return own.length < Math.min(copyLimits.perUser * (hasSlot ? 2 : 1), left) && isAffordable
}
