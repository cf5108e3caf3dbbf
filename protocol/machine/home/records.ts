// Reads and updates the home's job, contract and task records. Shared by all files in this
// directory; makes no placement decisions.

import { compareBytes, type JobId, type SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import {
  addRanges,
  commonRanges,
  emptyRanges,
  parseRanges,
  rangesHave,
  rangesSize,
  rangesValues,
  subtractRanges,
  type Ranges,
} from '../../base/ranges.ts'
import { clampMicrocredits, zeroMicrocredits, type Microcredits } from '../../base/units.ts'
import { whyCheckpointLost } from '../../rules/jobs/checkpoint.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import { hasCheckpoint, unstartedTask, type TaskReport } from '../../rules/jobs/run.ts'
import type { TaskReason } from '../../rules/jobs/task-reason.ts'
import { allocationNamed } from '../../rules/jobs/users/allowance.ts'
import { creditLimit, exposure } from '../../rules/ledger/ledger.ts'
import { account, freeOf, type GrantRecord } from '../../rules/ledger/tables.ts'
import type { JobControl } from '../model/control-records.ts'
import { documentNow, splitPlaceable, type ConstrainedJob } from '../model/current-job.ts'
import type { HomeContract, HomeTask, Job, ReportedUsage } from '../model/home-records.ts'
import { awaitsOwnResults, finishedTasks } from '../model/serial-arrays.ts'
import { auctionKey, taskKey } from '../model/tables.ts'
import { change, sendBehind, type Turn } from '../model/turn.ts'
import { isFreePreemption, preemptedTooOftenText } from './interruptible/preemption.ts'
import { grantNamed, whyAllocationSuspended, withoutSuspended } from './users/allocations.ts'
import { noteAllowance } from './users/allowance-notices.ts'
import { withinAllowance } from './users/allowances.ts'
import { noteJobChange } from './users/notices.ts'
import { countJob, queueCapacity } from './users/queues.ts'
import { countTokenJob } from './users/token-budgets.ts'

/** Returns this site's remaining credit at a host, less the credit holds that await a response. */
export function creditLeft(turn: Turn, host: SiteName): Microcredits {
  const { view, self } = turn
  const pending = account(view, host, self.site).asked
  // The limit and balance come from the host's statements, so their difference may be out of range.
  const left = creditLimit(view, host, self.site) - exposure(view, host, self.site) - pending
  return clampMicrocredits(left > 0n ? left : 0n)
}

/** Returns the allocation that pays for the job at other sites, or undefined if credit is used. */
export function allocationOf(turn: Turn, id: JobId): GrantRecord | undefined {
  return grantFor(turn, documentOf(turn, id))
}

export function grantFor(turn: Turn, document: JobDocument): GrantRecord | undefined {
  const allocation = allocationNamed(turn.self.people, document)
  const grant = allocation === undefined ? undefined : grantNamed(turn, allocation)
  // A project whose slices are all suspended has no funds, so this site requests a new slice.
  return grant && document.allocation === undefined
    ? withoutSuspended(turn.view, [grant])[0]
    : grant
}

/** Returns how much the job can still pay at a host, from its allocation or from credit. */
export function payableAt(turn: Turn, id: JobId, host: SiteName): Microcredits {
  return payableFor(turn, documentOf(turn, id), host)
}

export function payableFor(turn: Turn, document: JobDocument, host: SiteName): Microcredits {
  if (allocationNamed(turn.self.people, document) === undefined) return creditLeft(turn, host)
  const grant = grantFor(turn, document)
  return grant && whyAllocationSuspended(turn, grant) === undefined
    ? freeOf(grant)
    : zeroMicrocredits
}

export const nothingReported: ReportedUsage = { ended: emptyRanges, tasks: 0, core_s: 0, gib_s: 0 }

/** Returns the job's document with all of its owner's changes applied. */
export function documentOf(turn: Turn, job: JobId): ConstrainedJob {
  return documentNow(turn.view, job)!
}

/** Returns the numbers of all tasks of a job. */
export function tasksOf({ tasks }: JobDocument): Ranges {
  return parseRanges(tasks, { last: limits.taskNumberMax }) ?? emptyRanges
}

/** Updates a job. A new `note` also replaces `wait`, the reason code of the old note. */
export function changeJob(turn: Turn, id: JobId, change: Partial<Job>): Job | undefined {
  const job = turn.view.get('jobs', id)
  if (!job) return undefined
  const { wait: _, ...withoutWait } = job
  const changed = { ...(change.note === undefined ? job : withoutWait), ...change }
  turn.view.put('jobs', id, changed)
  countJob(turn, job, changed)
  countTokenJob(turn, job, changed)
  noteJobChange(turn, job, changed)
  noteAllowance(turn, changed)
  if (!turn.effects.some((effect) => effect.kind === 'jobChanged' && effect.job === id)) {
    turn.effects.push({ kind: 'jobChanged', job: id })
  }
  return changed
}

export function budgetLeft(turn: Turn, job: Job): Microcredits {
  const document = documentOf(turn, job.id)
  const left = document.budget - job.spent - job.reserved
  return withinAllowance(turn, document, left > 0n ? left : 0n)
}

/** Returns how many more tasks the budget and the credit cover under a contract. */
export function affordable(turn: Turn, contract: HomeContract, job: Job): number {
  if (contract.taskCap === 0n) return limits.tasksPerTranche
  const credit =
    contract.sid === '' ? budgetLeft(turn, job) : payableAt(turn, job.id, contract.host)
  const budget = budgetLeft(turn, job)
  const least = credit < budget ? credit : budget
  const tasks = least / contract.taskCap
  return tasks > BigInt(limits.tasksPerTranche) ? limits.tasksPerTranche : Number(tasks)
}

/** Returns the job's contracts that still accept tasks, sorted by host. */
export function openContracts(turn: Turn, job: Job): HomeContract[] {
  return job.contracts
    .map((id) => turn.view.get('homeContracts', id))
    .filter((contract): contract is HomeContract => contract?.open === true)
    // Contracts with accused sites are closed at the end of the step.
    .filter((contract) => !turn.accused.has(contract.host))
    .sort((a, b) => compareBytes(a.host, b.host))
}

/** Returns how many more tasks may run concurrently under the limits of the job and its queue. */
export function atOnceLeft(turn: Turn, job: Job): number {
  return Math.min(queueCapacity(turn, job).tasks, ownTasksLeft(turn, job))
}

/** Returns how many more tasks the job's own limit on concurrent tasks allows. */
export function ownTasksLeft(turn: Turn, job: Job): number {
  const document = documentOf(turn, job.id)
  const limit = document.tasks_at_once
  if (limit === 0) return Infinity
  if (awaitsOwnResults(turn.view, job, document)) return 0
  const over = finishedTasks(job) + rangesSize(unplaced(job))
  return Math.max(0, limit - (job.total - over))
}

export function runningAuction(turn: Turn, job: Job): boolean {
  const auction = turn.view.get('auctions', auctionKey(job.id, job.round))
  return auction !== undefined && auction.closedEpochMs === 0
}

/** Returns the tasks that are not placed at any host. */
export function unplaced(job: Job): Ranges {
  return addRanges(job.waiting, job.parked)
}

/** Cancels the given unplaced tasks, by default all of them. */
export function dropWaiting(turn: Turn, job: Job, detail: string, tasks = unplaced(job)): void {
  for (const task of rangesValues(tasks)) {
    const known = turn.view.get('homeTasks', taskKey(job.id, task))
    if (known) {
      const over: HomeTask = { ...known, state: 'cancelled', detail }
      turn.view.put('homeTasks', taskKey(job.id, task), over)
    }
  }
  changeJob(turn, job.id, {
    waiting: subtractRanges(job.waiting, tasks),
    parked: subtractRanges(job.parked, tasks),
    cancelled: job.cancelled + rangesSize(tasks),
  })
}

/**
 * Requeues tasks that their host will not finish. A task fails instead if it has no attempts left
 * or `failure` is given, and is cancelled if its job is no longer open.
 */
export function placeAgain(
  turn: Turn,
  id: JobId,
  tasks: Ranges,
  detail: string,
  { isAttempt = true, failure }: { isAttempt?: boolean; failure?: TaskReason } = {},
): void {
  const again: [number, number][] = []
  let [failed, cancelled, hasRunInPlace] = [0, 0, false]
  const job = turn.view.get('jobs', id)
  const control = turn.view.get('jobOrders', id)
  let lostCheckpoints = job?.lostCheckpoints
  if (!job) return
  for (const task of rangesValues(tasks)) {
    const known = turn.view.get('homeTasks', taskKey(id, task))
    if (!known || isOver(known)) continue
    // [RUN-8] A requeue requested by the owner does not count as an attempt.
    const wasRecalled = isRecalled(control, task)
    const isFree =
      wasRecalled || known.recall !== undefined || !isAttempt || isFreePreemption(known)
    const attempts = Math.max(0, known.attempts - (isFree ? 1 : 0))
    const isDropped = control !== undefined && rangesHave(control.dropped, task)
    const over =
      job.state.kind !== 'open' || isDropped
        ? 'cancelled'
        : failure !== undefined || attempts >= limits.taskAttempts || mayNotRunAgain(turn, known)
          ? 'failed'
          : 'waiting'
    if (over === 'waiting') again.push([task, task])
    else if (over === 'failed') failed++
    else cancelled++
    const why: Pick<HomeTask, 'reason' | 'detail'> =
      over !== 'failed'
        ? { detail }
        : failure !== undefined
          ? { reason: failure, detail }
          : mayNotRunAgain(turn, known)
            ? {
                reason: 'not_rerunnable',
                detail: `the task already started and is not rerunnable: ${detail}`,
              }
            : {
                reason: 'attempts_exhausted',
                detail: `failed after ${attempts} attempts: ${preemptedTooOftenText(known) ?? detail}`,
              }
    // A run that can be adopted has not lost its checkpoint yet.
    const isAdoptable = known.lapsedRuns?.some(({ tranche }) => tranche === known.tranche)
    if (over === 'waiting' && control?.changed.checkpoint && !isAdoptable) {
      lostCheckpoints = withLostCheckpoint(lostCheckpoints, known, detail)
    }
    const hasStarted = known.runsSinceEpochMs !== undefined || !!known.report?.started_ms
    hasRunInPlace ||= over === 'waiting' && known.inPlace === true && hasStarted
    const left = { ...withoutTree(known), attempts }
    turn.view.put('homeTasks', taskKey(id, task), { ...left, state: over, ...why })
  }
  if (control && rangesSize(commonRanges(control.again, tasks)) > 0) {
    const open = subtractRanges(control.again, tasks)
    change(turn, 'jobOrders', id, { again: open })
  }
  if (hasRunInPlace) keepAtHome(turn, job)
  const { free, parked } = splitPlaceable(control, again)
  changeJob(turn, id, {
    waiting: addRanges(job.waiting, free),
    parked: addRanges(job.parked, parked),
    failed: job.failed + failed,
    cancelled: job.cancelled + cancelled,
    ...(lostCheckpoints && { lostCheckpoints }),
  })
}

/** [OWNER-4] The files of a run in place are in no tree, so no other site could continue it. */
export function keepAtHome(turn: Turn, job: Job): void {
  const { view, self } = turn
  const { changed } = view.get('jobOrders', job.id)!
  change(turn, 'jobOrders', job.id, { changed: { ...changed, sites: [self.site] }, avoid: [] })
  for (const contract of openContracts(turn, job)) {
    if (contract.host !== self.site) closeContract(turn, contract)
  }
}

/** [RUN-15] Adds an attempt that has started and left no complete checkpoint. */
export function withLostCheckpoint(
  before: Job['lostCheckpoints'],
  { task, host, state, report, checkpoint, runsSinceEpochMs }: HomeTask,
  ended: string,
): Job['lostCheckpoints'] {
  const hasStarted = runsSinceEpochMs !== undefined || (report?.started_ms ?? 0) > 0
  if (state === 'waiting' || !hasStarted) return before
  const isSaved = checkpoint !== undefined && checkpoint.tree === report?.tree
  if (isSaved && !report.unreturned) return before
  // The files that a host omitted are not the cause if its tree never arrived.
  const why = whyCheckpointLost(isSaved || !report?.tree ? report?.unreturned : undefined, ended)
  const next = isSaved ? 'partial' : checkpoint ? 'earlier' : 'none'
  return { count: (before?.count ?? 0) + 1, last: { task, site: host, ...why, next } }
}

/**
 * Returns whether the home recalled the task. A host may return a task instead of holding it
 * [CONTROL-6].
 */
export function isRecalled(control: JobControl | undefined, task: number): boolean {
  return (
    control !== undefined &&
    [control.again, control.held, control.recalled?.tasks ?? []].some((tasks) =>
      rangesHave(tasks, task),
    )
  )
}

/** [JOB-10] Returns whether the task has started and its job is not rerunnable. */
export function mayNotRunAgain(turn: Turn, { job, report }: HomeTask): boolean {
  return documentOf(turn, job).rerun === 0 && (report?.started_ms ?? 0) > 0
}

/**
 * Removes results that never arrived from a task's record, so that they are never requested. The
 * checkpoint of an earlier run, if any, replaces them.
 */
export function withoutTree(task: HomeTask): HomeTask {
  const { report, checkpoint } = task
  if (!report && !checkpoint) return task
  const known = report ?? { ...unstartedTask, task: task.task }
  return { ...task, report: { ...known, tree: checkpoint?.tree ?? '' } }
}

/** [INHERIT-5] Only a job that inherits files can be given inputs other than the signed ones. */
export function isCheckpoint(turn: Turn, job: JobId, report: TaskReport): boolean {
  if (!hasCheckpoint(report)) return false
  const { inherits, checkpoint } = documentOf(turn, job)
  return inherits === 1 && (report.how === 'requeued' || checkpoint !== undefined)
}

export function isOver(task: HomeTask): boolean {
  return task.state === 'done' || task.state === 'failed' || task.state === 'cancelled'
}

/**
 * Runs at the end of a step. Accused sites and those with another protocol number receive no new
 * tasks; running tasks continue.
 */
export function closeBarredContracts(turn: Turn): void {
  const barred = new Set<string>(turn.accused)
  for (const [site, before, after] of turn.view.changes('otherProtocols')) {
    if (after && !before) barred.add(site)
  }
  if (barred.size === 0) return
  for (const [, contract] of Array.from(turn.view.entries('homeContracts'))) {
    if (!barred.has(contract.host) || !contract.open) continue
    closeContract(turn, contract)
    turn.toPlace.add(contract.job)
  }
}

export function closeContract(turn: Turn, contract: HomeContract): void {
  if (!contract.open) return
  change(turn, 'homeContracts', contract.id, { open: false })
  sendBehind(turn, contract.host, { kind: 'contract_closed', contract: contract.id })
}
