// Handles tasks that a host returned without starting them. They cost nothing if the job can run at
// its home [TRANCHE-10], and otherwise use up attempts once no other site is left [RUN-9].

import type { SiteName } from '../../base/ids.ts'
import { rangesOf, rangesValues, type Ranges } from '../../base/ranges.ts'
import { minuteMs } from '../../base/units.ts'
import { refusalMeaning, type TaskRefusal } from '../../rules/market/task-refusal.ts'
import type { Auction, HomeTranche } from '../model/home-records.ts'
import { taskKey } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'
import { mayRunAtHome, reviewBars } from './failures/home-fallback.ts'
import {
  barHost,
  hasReturnedTasks,
  isBarred,
  returnOf,
  noteReturnedTasks,
} from './failures/refusers.ts'
import { endForwarded } from './native/proxy-end.ts'
import { backOff } from './queue/classes.ts'
import { isLastingReason } from './queue/parking.ts'
import { changeJob, closeContract, isRecalled, placeAgain } from './records.ts'

export interface Refusal {
  readonly reason: string
  /** The host may start the task if it gets it again. */
  readonly isTemporary: boolean
}

/** The bar after the third mishap. */
const mishapMsMax = 4 * minuteMs

function refusalOf(why: TaskRefusal): Refusal {
  return { reason: why.detail, isTemporary: refusalMeaning(why) === 'later' }
}

/**
 * [TRANCHE-10] Returns the refusal for a fault that is seldom the job's, unless it recurs. Each proxy
 * submits a new job, and the service limits the returns only of a job that has another partition.
 */
export function mishap({ view }: Turn, { job: id, host }: HomeTranche, reason: string): Refusal {
  const job = view.get('jobs', id)
  const isCounted = !!job && (!job.proxy || !!job.proxy.hasHome)
  return { reason, isTemporary: isCounted && (returnOf(job, host)?.barredMs ?? 0) < mishapMsMax }
}

/** Returns whether TRANCHE-10 applies to the tasks of the tranche. */
export function hasFallback(turn: Turn, { host, job: id }: HomeTranche): boolean {
  const job = turn.view.get('jobs', id)
  return host !== turn.self.site && job?.state.kind === 'open' && mayRunAtHome(turn, job)
}

/**
 * [TRANCHE-10] Requeues tasks that their host has not started, and bars the host. Returns false, and
 * changes nothing, if the job cannot run at its home.
 */
export function fallBack(
  turn: Turn,
  tranche: HomeTranche,
  tasks: Ranges,
  refusal: Refusal,
): boolean {
  const { view } = turn
  const { host, job: id } = tranche
  if (tasks.length === 0 || !hasFallback(turn, tranche)) return false
  const contract = view.get('homeContracts', tranche.contract)
  if (contract) closeContract(turn, contract)
  barHost(turn, view.get('jobs', id)!, host, refusal)
  const why = `${host} did not start the task: ${refusal.reason}`
  placeAgain(turn, id, tasks, why, { isAttempt: false })
  // [JOB-7] The time that the host has wasted does not count.
  changeJob(turn, id, { lastProgressEpochMs: turn.now })
  returnIfStranded(turn, tranche, refusal)
  backOff(turn, id)
  turn.toPlace.add(id)
  return true
}

/** [FORWARD-5] A job that has only the overflow partition would otherwise wait for good. */
function returnIfStranded(turn: Turn, tranche: HomeTranche, refusal: Refusal): void {
  const job = turn.view.get('jobs', tranche.job)!
  if (!job.proxy || refusal.isTemporary) return
  if (!otherBidders(turn, tranche).every((site) => isBarred(turn, job, site))) return
  endForwarded(turn, job, `${tranche.host} did not start the task: ${refusal.reason}`)
}

/** Returns those of the tasks that the host has not reported as started, and was not asked to return. */
export function unstartedTasks(turn: Turn, tranche: HomeTranche, tasks: Ranges): Ranges {
  const control = turn.view.get('jobOrders', tranche.job)
  return rangesOf(
    [...rangesValues(tasks)].filter((task) => {
      const known = turn.view.get('homeTasks', taskKey(tranche.job, task))
      const isQueued = known?.tranche === tranche.id && known.state === 'queued'
      return isQueued && known.recall === undefined && !isRecalled(control, task)
    }),
  )
}

/** [TRANCHE-10] A host that refuses a copy would refuse the task itself. */
export function noteRefusedCopy(turn: Turn, tranche: HomeTranche, why: TaskRefusal): void {
  if (!tranche.copy || !hasFallback(turn, tranche)) return
  barHost(turn, turn.view.get('jobs', tranche.job)!, tranche.host, refusalOf(why))
  const { native, races = [] } = turn.view.get('jobs', tranche.job)!
  const isLast = races.every(({ copies }) => copies.every((one) => one.tranche === tranche.id))
  if (native?.here.length && isLast) returnIfStranded(turn, tranche, refusalOf(why))
}

/**
 * [RUN-9] Requeues tasks that a host returned without starting them. After a temporary refusal, the
 * host reduces its own bids. Any other refusal counts as an attempt only if no other site has bid.
 */
export function placeRefused(
  turn: Turn,
  tranche: HomeTranche,
  tasks: Ranges,
  why: TaskRefusal,
): void {
  const { view } = turn
  const { detail } = why
  const { host, job: id } = tranche
  const job = view.get('jobs', id)
  const first = tasks[0]?.[0]
  if (!job || first === undefined) return
  if (fallBack(turn, tranche, tasks, refusalOf(why))) return
  // The host cannot currently run what it bid for.
  const contract = view.get('homeContracts', tranche.contract)
  if (contract) closeContract(turn, contract)
  const isLater = refusalMeaning(why) === 'later'
  if (job.rental) {
    const failure = { reason: 'taken', detail: `${host} could not reserve: ${detail}` } as const
    placeAgain(turn, id, tasks, failure.detail)
    // [RENT-16] Another start may be free. The rental falls through at the end of this step.
    const isTaken = isLater && !job.rental.confirmed
    if (isTaken && view.get('homeTasks', taskKey(id, first))?.state === 'waiting') {
      changeJob(turn, id, { rental: { ...job.rental, failure } })
    }
    return
  }
  const isAttempt =
    !isLater && otherBidders(turn, tranche).every((site) => hasReturnedTasks(turn, job, site))
  if (!isLater) {
    noteReturnedTasks(turn, job, host, detail, { isRefusal: true })
    reviewBars(turn, id)
    const attempts = view.get('homeTasks', taskKey(id, first))?.attempts ?? 1
    // A job with no alternative site retries with backoff.
    if (isAttempt) changeJob(turn, id, { idleRounds: attempts })
  }
  const isFinal = why.refusal === 'rejected' && isOnlySite(turn, tranche)
  placeAgain(turn, id, tasks, `${host} did not start the task: ${detail}`, {
    isAttempt,
    ...(isFinal && { failure: 'attempts_exhausted' }),
  })
  backOff(turn, id)
}

/** Returns whether the auction that the host won has ruled out every other site permanently. */
function isOnlySite(turn: Turn, tranche: HomeTranche): boolean {
  const auction = auctionOf(turn, tranche)
  if (!auction || auction.passedOver || auction.hasMoreSites) return false
  const reasons = Object.entries(auction.entries).flatMap(([site, entry]) =>
    site === tranche.host ? [] : 'reason' in entry ? entry.reason : entry.kind,
  )
  return [...reasons, ...Object.keys(auction.unnamed ?? {})].every(isLastingReason)
}

function auctionOf({ view }: Turn, { contract }: HomeTranche): Auction | undefined {
  const named = view.get('homeContracts', contract)?.auction
  const key = named === undefined ? undefined : view.get('auctionKeys', named)
  return key === undefined ? undefined : view.get('auctions', key)
}

/** Returns the other sites that bid in the auction that the tranche's host won. */
export function otherBidders(turn: Turn, tranche: HomeTranche): readonly SiteName[] {
  return Object.entries(auctionOf(turn, tranche)?.entries ?? {}).flatMap(([site, { kind }]) =>
    kind === 'bid' && site !== tranche.host ? [site as SiteName] : [],
  )
}
