// [NATIVE-19] Lets the short tasks of an array leave in blocks, under the contracts whose siblings have
// finished, and recalls those that do not start.
//
// Invariant: a block is committed in the step in which it leaves, so its tasks wait for no auction.

import type { ContractId, JobId, SiteName } from '../../../base/ids.ts'
import { limits } from '../../../base/limits.ts'
import {
  emptyRanges,
  rangesOf,
  rangesSize,
  rangesValues,
  subtractRanges,
  takeRanges,
  type Ranges,
} from '../../../base/ranges.ts'
import { minuteMs } from '../../../base/units.ts'
import { traitsOf } from '../../../rules/jobs/platform/scheduler-traits.ts'
import { tasksCommittedMax, tasksPerSlot } from '../../../rules/market/contract.ts'
import type { HomeContract, Job } from '../../model/home-records.ts'
import type { QueuedTranche } from '../../model/queue-records.ts'
import { taskKey } from '../../model/tables.ts'
import { change, count, isUp, setTimer, type Turn } from '../../model/turn.ts'
import { copyLimits, jobOfQueued } from '../copies/eligibility.ts'
import { strictTimes } from '../deadlines.ts'
import { hasReturnedTasks, isBarred } from '../failures/refusers.ts'
import { hasOtherUsers } from '../queue/priority.ts'
import { recallTasksAt } from '../queue/recalled-tasks.ts'
import { affordable, closeContract, documentOf, openContracts } from '../records.ts'
import { paceOf } from '../sharing.ts'
import { commitTasks } from '../tranches.ts'
import { leavingTasks, nativeRaces, snapshotOf } from './copies.ts'
import { unfinishedAway } from './native-tasks.ts'

/** A task of a block that has not started within this time is recalled. */
export const blockMs = 30_000
/** The work of a block. The rest of its time allows for a host that becomes slower. */
const workMs = 20_000
const taskMsMax = 10_000
/** A host closes an idle contract without notice [CONTRACT-6], and would then decline the block. */
const idleMsMax = 10_000
/** [QUEUE-11] The array then competes with the jobs of the other users again. */
const sharedMsMax = 2 * minuteMs
const recallRetryMs = 5_000

interface Taker {
  readonly host: SiteName
  /** Those that can take the most tasks come first, so that a block needs few tranches. */
  readonly contracts: readonly { readonly id: ContractId; readonly spare: number }[]
  /** The number of tasks that the host should get now. */
  readonly room: number
  /** It can get as many tasks as are still queued there. */
  readonly isDue: boolean
  /** The blocks leave none of its free cores to siblings. */
  readonly isFilled: boolean
  /** Its contracts are too small for a whole block. */
  readonly needsSlots: boolean
}

/** Keeps the contract of new siblings open if blocks may follow them. Returns whether it has. */
export function keepForBlocks(turn: Turn, contract: HomeContract): boolean {
  const job = turn.view.get('jobs', contract.job)!
  const mayFollow = takesBlocks(turn, job, contract) && rangesSize(job.native!.ready) > 1
  if (mayFollow) change(turn, 'homeContracts', contract.id, { blocks: { sinceEpochMs: turn.now } })
  if (mayFollow) turn.toPlace.add(job.id)
  return mayFollow
}

/** Returns the hosts that have finished tasks, and get the job's next blocks. */
export function blockTakers(turn: Turn, job: Job): Taker[] {
  if (!job.native || job.waiting.length > 0 || job.native.ready.length === 0) return []
  const usable = blockContracts(turn, job).filter(
    (one) => one.ran.tasks > 0 && takesBlocks(turn, job, one),
  )
  if (usable.length === 0 || candidatesOf(turn, job).length === 0) return []
  const byHost = Map.groupBy(usable, ({ host }) => host)
  // The home may become free, so the last blocks leave it half of the work.
  const share = (rangesSize(job.native.here) + unfinishedAway(job)) / (2 * byHost.size)
  return [...byHost.values()].flatMap((all) => takerOf(turn, job, all, share) ?? [])
}

function takerOf(turn: Turn, job: Job, open: HomeContract[], share: number): Taker | undefined {
  // [CONTRACT-6] The host may have closed the others.
  const isCertain = ({ outstanding, blocks }: HomeContract): boolean =>
    outstanding > 0 || turn.now < blocks!.sinceEpochMs + workMs
  const all = open.some(isCertain) ? open.filter(isCertain) : open
  const sum = (value: (one: HomeContract) => number): number =>
    all.reduce((total, one) => total + value(one), 0)
  const [outstanding, slots] = [sum((one) => one.outstanding), sum((one) => one.slots)]
  const measured = measuredTasks(turn, job, open)
  const accepted = outstanding + sum((one) => spareTasks(turn, job, one))
  const paid = outstanding + Math.max(...all.map((one) => affordable(turn, one, job)))
  const tasks = Math.floor(
    Math.min(measured, accepted, paid, Math.max(share, sum(tasksCommittedMax))),
  )
  if (tasks === 0) return undefined
  const room = Math.max(0, tasks - outstanding)
  const contracts = all
    .map((one) => ({ id: one.id, spare: spareTasks(turn, job, one) }))
    .sort((a, b) => b.spare - a.spare)
  const { host } = all[0]!
  const queued = turn.view
    .having('queuedTranches', jobOfQueued, job.id)
    .reduce((total, [, one]) => total + (one.host === host ? one.tasks : 0), 0)
  const isDue = room > 0 && queued <= room
  const coresFree = turn.view.get('offers', host)?.offer.cores_free ?? 0
  const isFilled = tasks >= slots + coresFree / documentOf(turn, job.id).cores
  return { host, contracts, room, isDue, isFilled, needsSlots: accepted < measured }
}

/** Returns the tasks that the owner's agent may hold now, although they have no siblings. */
export function nextBlock(turn: Turn, job: Job): Ranges {
  const due = blockTakers(turn, job).filter(({ isDue }) => isDue)
  if (due.length === 0) return emptyRanges
  const size = Math.min(
    due.reduce((sum, { room }) => sum + room, 0),
    // All hosts draw on one budget.
    Math.max(...blockContracts(turn, job).map((one) => affordable(turn, one, job))),
    job.native!.copyRounds!.tasksMax! - unfinishedAway(job),
  )
  return takeRanges(candidatesOf(turn, job), Math.max(0, size)).taken
}

/**
 * Divides held tasks among the hosts. These may take more than their room, because that has
 * changed since the agent saw it.
 */
export function sharesOfBlock(turn: Turn, job: Job, tasks: number): [ContractId, number][] {
  // The scheduler may already have shown the held tasks as no longer ready.
  const all = blockTakers(turn, { ...job, native: { ...job.native!, ready: job.native!.here } })
  const takers = all.some(({ isDue }) => isDue) ? all.filter(({ isDue }) => isDue) : all
  let [left, weights] = [tasks, takers.reduce((sum, { room }) => sum + room + 1, 0)]
  return takers.flatMap(({ contracts, room }) => {
    let wanted = Math.ceil((left * (room + 1)) / weights)
    weights -= room + 1
    return contracts.map(({ id, spare }): [ContractId, number] => {
      const share = Math.min(wanted, spare)
      wanted -= share
      left -= share
      return [id, share]
    })
  })
}

/** Commits the job's unplaced tasks. Those that remain return to the scheduler [NATIVE-5]. */
export function commitBlock(turn: Turn, shares: readonly [ContractId, number][]): void {
  for (const [id, tasks] of shares) {
    if (tasks === 0) continue
    const { sinceEpochMs } = turn.view.get('homeContracts', id)!.blocks!
    change(turn, 'homeContracts', id, { blocks: { sinceEpochMs } })
    count(turn, 'native_blocks')
    if (commitTasks(turn, id, tasks) < tasks)
      closeContract(turn, turn.view.get('homeContracts', id)!)
  }
}

/** The next block then needs new siblings. */
export function endBlocks(turn: Turn, job: Job): void {
  for (const contract of blockContracts(turn, job)) closeContract(turn, contract)
}

/** Closes the contracts that get no further block, and recalls tasks. Idempotent. */
export function reviewBlocks(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  if (!job?.native || job.state.kind !== 'open' || job.contracts.length === 0) return
  const queued = queuedBlocks(turn, id)
  const recalls = queued.map((one) => recallIfLate(turn, job, one))
  const used = new Set(
    blockTakers(turn, job).flatMap(({ contracts }) => contracts.map((one) => one.id)),
  )
  const closings = blockContracts(turn, job).map((one) =>
    closeIfUnused(turn, job, one, used.has(one.id)),
  )
  const dueEpochMs = Math.min(...recalls, ...closings)
  recallForHome(turn, job, queued)
  // The races of the job have the same timer, and have just set it.
  const planned = turn.view.get('timers', `race/${id}`) ?? Infinity
  if (dueEpochMs < planned) setTimer(turn, `race/${id}`, dueEpochMs)
}

function blockContracts(turn: Turn, job: Job): HomeContract[] {
  return openContracts(turn, job).filter(({ blocks }) => blocks)
}

function takesBlocks(turn: Turn, job: Job, contract: HomeContract): boolean {
  const { id, native, proxy, state } = job
  if (!native || proxy || !traitsOf(native.scheduler).holdsBlocks) return false
  const { sinceEpochMs = turn.now } = contract.blocks ?? {}
  return (
    state.kind === 'open' &&
    native.staysBecause === undefined &&
    snapshotOf(job) !== undefined &&
    // The queued tasks of a block count toward the array's limit, and would use up a small one.
    (native.copyRounds?.tasksMax ?? 0) >= copyLimits.windowMax &&
    // [COPY-5] Without a gate, the home cannot know which tasks a silent host has started.
    documentOf(turn, id).rerun !== 0 &&
    !strictTimes(turn, id) &&
    paceOf(turn, job, contract) <= taskMsMax &&
    isUp(turn, contract.host) &&
    !hasReturnedTasks(turn, job, contract.host) &&
    (turn.now < sinceEpochMs + sharedMsMax || !hasOtherUsers(turn, job.user))
  )
}

/** Siblings keep their places in other queues. The last task shows when the home has cores for the job. */
function candidatesOf(turn: Turn, job: Job): Ranges {
  const tasks = leavingTasks(turn, job)
  const raced = rangesOf(nativeRaces(job).map(({ task }) => task))
  return subtractRanges(takeRanges(tasks, Math.max(0, rangesSize(tasks) - 1)).taken, raced)
}

/** The throughput includes the host's queue, its limits and its overhead, which run times do not. */
function measuredTasks({ view, now }: Turn, job: Job, open: readonly HomeContract[]): number {
  const since = Math.min(...open.map(({ blocks }) => blocks!.sinceEpochMs))
  const tasks = job.contracts
    .flatMap((id) => view.get('homeContracts', id) ?? [])
    .filter(({ host, blocks }) => host === open[0]!.host && (blocks?.sinceEpochMs ?? 0) >= since)
    .reduce((sum, { ran }) => sum + ran.tasks, 0)
  return (tasks * workMs) / Math.max(1_000, now - since)
}

/** [CONTRACT-5] [CONTRACT-7] Returns how many more tasks the host accepts, and the job can pay for. */
function spareTasks(turn: Turn, job: Job, contract: HomeContract): number {
  const most = tasksCommittedMax(contract) * tasksPerSlot(contract.ran, limits.tasksPerPlace)
  return Math.max(0, Math.min(most - contract.outstanding, affordable(turn, contract, job)))
}

/** Returns when to check again. */
function closeIfUnused(turn: Turn, job: Job, contract: HomeContract, isTaker: boolean): number {
  const { id, outstanding, blocks } = contract
  const { sinceEpochMs, idleEpochMs = turn.now } = blocks!
  const isIdle = outstanding === 0
  const untilEpochMs = isIdle ? idleEpochMs + idleMsMax : sinceEpochMs + blockMs
  const isOver = isIdle
    ? !isTaker || turn.now >= untilEpochMs
    : !isTaker && turn.now >= untilEpochMs
  if (isOver || !takesBlocks(turn, job, contract)) {
    closeContract(turn, contract)
    return Infinity
  }
  if (isIdle && blocks!.idleEpochMs === undefined)
    change(turn, 'homeContracts', id, { blocks: { sinceEpochMs, idleEpochMs } })
  return untilEpochMs > turn.now ? untilEpochMs : Infinity
}

function contractOf({ view }: Turn, { tranche }: QueuedTranche): HomeContract {
  return view.get('homeContracts', view.get('homeTranches', tranche)!.contract)!
}

/** Oldest first. */
function queuedBlocks(turn: Turn, id: JobId): QueuedTranche[] {
  return turn.view
    .having('queuedTranches', jobOfQueued, id)
    .map(([, one]) => one)
    .filter(({ tranche }) => turn.view.get('homeTranches', tranche)?.copy === undefined)
    .filter((one) => contractOf(turn, one).blocks)
    .sort((a, b) => a.awardedEpochMs - b.awardedEpochMs)
}

/** Returns when to check again. */
function recallIfLate(turn: Turn, job: Job, queued: QueuedTranche): number {
  // The remaining tasks would probably be charged for the same fault.
  const isFaulty = job.native!.staysBecause !== undefined || isBarred(turn, job, queued.host)
  const lateEpochMs = queued.awardedEpochMs + blockMs
  if (!isFaulty && turn.now < lateEpochMs) return lateEpochMs
  recallTasksAt(turn, queued.tranche, Infinity, 'overdue')
  closeContract(turn, contractOf(turn, queued))
  return turn.now + recallRetryMs
}

/** Free cores alone may be in a partition that the job cannot use, so its own tasks must have started. */
function recallForHome(turn: Turn, { id, native }: Job, queued: readonly QueuedTranche[]): void {
  const { view } = turn
  const { recalled, again = [] } = view.get('jobOrders', id) ?? {}
  if (queued.length === 0 || native!.ready.length > 0 || recalled || again.length > 0) return
  const waits = (task: number): boolean =>
    view.get('homeTasks', taskKey(id, task))!.state === 'queued'
  if ([...rangesValues(native!.here)].some(waits)) return
  const { coresFree = 0 } = view.get('capacity', 'own') ?? {}
  // The host starts its next tasks before they could return.
  const { slots, queueSlots } = contractOf(turn, queued[0]!)
  const later = queued.reduce((sum, { tasks }) => sum + tasks, -slots - queueSlots)
  let left = Math.min(later, Math.floor(coresFree / queued[0]!.cores))
  for (const one of queued.toReversed()) {
    left -= recallTasksAt(turn, one.tranche, left, 'earlier_start')
  }
}
