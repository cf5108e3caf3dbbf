// Polls a command-line scheduler for the state of all tasks, using a single query, the records of
// the job scripts and, occasionally, the accounting service.

import { clock } from '../../system/clock.ts'
import { SchedulerFailure, type Observation } from '../driver.ts'
import { updateContainerTasks } from './containers.ts'
import type { BatchRow } from './dialect.ts'
import { followJobs, idleJobs, lockTasks } from './job-of-task.ts'
import { afterFailure, afterResponse, markLateEnds } from './outage.ts'
import { noteCoreTime } from './packing/core-time.ts'
import { unpackRows } from './packing/rows.ts'
import { passOnPreemption } from './preemption.ts'
import { indexRows } from './rows.ts'
import { reportedStatus } from './setup-check.ts'
import { neverRan, updateFromAccounting, updateStatus, type BatchTask } from './task-state.ts'
import {
  cancelJobs,
  isUnfinished,
  persistTranche,
  queryRows,
  type AccountingResponse,
  type Scheduler,
  type Session,
  type Tranche,
} from './tranches.ts'

export const accountingPauseMsMin = 2_000
const accountingPauseMsMax = 60_000
/** Time that a poll waits for the accounting query. A late response is used by a later poll. */
const accountingWaitMs = 1_000
/** Timeout of an accounting query. */
const accountingTimeoutMs = 60_000

export async function poll(
  scheduler: Scheduler,
  session: Session,
  signal: AbortSignal,
): Promise<readonly Observation[]> {
  const { dialect } = scheduler
  if ([...session.tranches.values()].some(isUnfinished)) {
    const rows = await queryNotingOutages(scheduler, session, signal)
    const byTag = Map.groupBy(rows, (row) => row.tag)
    const stuck = new Map<Tranche, ReadonlyMap<number, BatchRow>>()
    for (const [tag, tranche] of session.tranches) {
      if (tranche.jobId === undefined || !isUnfinished(tranche)) continue
      const rowsByPosition = indexRows(byTag.get(tag) ?? [], tranche.jobId, tranche.tasks.length)
      await updateTranche(
        scheduler,
        { tranche, jobId: tranche.jobId, places: rowsByPosition },
        signal,
      )
      noteCoreTime(tranche, rowsByPosition)
      await passOnPreemption(scheduler, tranche, rowsByPosition, signal)
      if ([...rowsByPosition.values()].some(({ phase }) => phase === 'stuck'))
        stuck.set(tranche, rowsByPosition)
    }
    await repairJobs(scheduler, session, rows, signal)
    if (stuck.size > 0) await cancelStuck(scheduler, session, stuck, signal)
    await updateMissing(scheduler, session, signal)
  }
  const observations: Observation[] = []
  for (const [tag, { tasks, jobId, submission }] of session.tranches) {
    if (jobId === undefined) continue
    const rental = submission.startsEpochMs !== undefined && { isRental: true as const }
    for (const task of tasks) {
      const status = reportedStatus(task, dialect.script?.printNode !== undefined)
      observations.push({ tag, taskIndex: task.taskIndex, status, ...rental })
    }
  }
  return observations
}

/** Only its owner may modify a job. The next poll repeats a repair that has failed. */
async function repairJobs(
  { dialect, shell }: Scheduler,
  { tranches }: Session,
  rows: readonly BatchRow[],
  signal: AbortSignal,
): Promise<void> {
  if (!dialect.repair) return
  const submissionOf = ({ tag }: BatchRow) => tranches.get(tag)?.submission
  // The job of a rental is meant to wait for its begin time.
  const repairable = rows.filter((row) => submissionOf(row)?.startsEpochMs === undefined)
  for (const own of Map.groupBy(repairable, (row) => submissionOf(row)?.account?.name).values()) {
    const account = submissionOf(own[0]!)?.account
    for (const command of dialect.repair(own)) await shell.run({ ...command, account }, signal)
  }
}

async function queryNotingOutages(
  scheduler: Scheduler,
  session: Session,
  signal: AbortSignal,
): Promise<readonly BatchRow[]> {
  try {
    const rows = await queryRows(scheduler, session, signal)
    session.outage = afterResponse(session.outage, clock.now())
    return markLateEnds(rows, session.outage)
  } catch (error) {
    session.outage = afterFailure(session.outage)
    throw error
  }
}

async function updateTranche(
  scheduler: Scheduler,
  {
    tranche,
    jobId,
    places: rowsByPosition,
  }: {
    readonly tranche: Tranche
    readonly jobId: string
    readonly places: ReadonlyMap<number, BatchRow>
  },
  signal: AbortSignal,
): Promise<void> {
  const {
    submission: { resources },
    tasks,
    worklifeSeconds,
  } = tranche
  const { containers } = scheduler.dialect
  if (containers) return await updateContainerTasks(containers, tranche, rowsByPosition)
  if (worklifeSeconds > 0) followJobs(tasks, rowsByPosition)
  const open = tasks.filter(({ status }) => status.kind !== 'ended')
  const { walltimeSeconds } = resources
  for (const task of open) updateStatus(task, rowsByPosition.get(task.jobPosition), walltimeSeconds)
  for (const task of tasks) task.node = rowsByPosition.get(task.jobPosition)?.node ?? task.node
  if (worklifeSeconds === 0) return
  await lockUnstarted(scheduler, tranche, open, signal)
  await lockHeld(scheduler, tranche, open, signal)
  const idle = idleJobs(tasks, rowsByPosition)
  tranche.hasIdleJobs = idle.length > 0
  if (idle.length > 0) await cancelJobs(scheduler, { tranche, jobId, positions: idle }, signal)
}

/** Prevents other jobs of the tranche from starting tasks that finished without ever running. */
async function lockUnstarted(
  { shell }: Scheduler,
  tranche: Tranche,
  checked: readonly BatchTask[],
  signal: AbortSignal,
): Promise<void> {
  const {
    submission: { account },
    worklifeSeconds,
  } = tranche
  const tasks = checked.filter(neverRan)
  if (worklifeSeconds === 0 || tasks.length === 0) return
  const locked = await lockTasks(shell, { tasks, state: 'cancelled', account }, signal)
  for (const task of tasks) {
    if (locked.includes(task)) continue
    task.status = { kind: 'queued' }
    task.stuck = undefined
  }
}

/** Prevents other jobs from starting a task that an operator has held directly in the scheduler. */
async function lockHeld(
  { shell }: Scheduler,
  { submission: { account } }: Tranche,
  checked: readonly BatchTask[],
  signal: AbortSignal,
): Promise<void> {
  const tasks = checked.filter(
    ({ status, isHeld }) => status.kind === 'queued' && status.held === true && !isHeld,
  )
  const locked = new Set(await lockTasks(shell, { tasks, state: 'held', account }, signal))
  for (const task of tasks) {
    task.isHeld = true
    if (!locked.has(task)) task.status = { kind: 'queued' }
  }
}

/** Cancels jobs that would remain pending indefinitely. Their tasks are then reported as lost. */
async function cancelStuck(
  scheduler: Scheduler,
  session: Session,
  stuck: ReadonlyMap<Tranche, ReadonlyMap<number, BatchRow>>,
  signal: AbortSignal,
): Promise<void> {
  const { dialect, shell } = scheduler
  const jobIds = [...stuck.keys()].map(({ jobId }) => jobId ?? '')
  const reasons = await dialect.reasons?.(shell, jobIds, signal)
  for (const [tranche, rowsByPosition] of stuck) {
    const { jobId, tasks } = tranche
    if (jobId === undefined) continue
    const reason = reasons?.get(jobId) ?? `${dialect.title} cannot start the task`
    const positions: number[] = []
    for (const task of tasks) {
      const row = rowsByPosition.get(task.position)
      if (row?.phase !== 'stuck') continue
      positions.push(task.position)
      if (task.jobPosition !== task.position) continue
      task.cancelled = true
      task.stuck ??= row.reason || reason
    }
    persistTranche(session, tranche, jobId)
    await cancelJobs(scheduler, { tranche, jobId, positions }, signal)
  }
}

/**
 * Queries accounting for tasks that finished between two polls and are no longer returned by the
 * regular query.
 */
async function updateMissing(
  scheduler: Scheduler,
  session: Session,
  signal: AbortSignal,
): Promise<void> {
  const missing = [...session.tranches.values()].filter(
    (tranche) => tranche.jobId !== undefined && tranche.tasks.some(isMissing),
  )
  if (missing.length === 0) return
  let waitMs = 0
  if (!session.accounting) {
    if (clock.now() < session.accountingNotBeforeEpochMs) return
    session.accounting = queryAccounting(scheduler, session, missing)
    waitMs = accountingWaitMs
  }
  const response = await within(waitMs, session.accounting)
  if (!response) return
  session.accounting = undefined
  if (!response.rows && !(response.cause instanceof SchedulerFailure)) throw response.cause
  const byTag = Map.groupBy(markLateEnds(response.rows ?? [], session.outage), (row) => row.tag)
  let found = 0
  for (const tranche of missing) {
    const { submission, tasks, jobId = '' } = tranche
    const rowsByPosition = indexRows(
      unpackRows(byTag.get(submission.tag) ?? [], tranche),
      jobId,
      tasks.length,
    )
    const checked = tasks.filter(isMissing)
    for (const task of checked) {
      const row = rowsByPosition.get(task.jobPosition)
      if (row) updateFromAccounting(task, row)
      if (!isMissing(task)) found++
      else if (response.rows) task.unknownEpochMs = response.askedEpochMs
      else task.accountingFailedEpochMs = clock.now()
    }
    await lockUnstarted(scheduler, tranche, checked, signal)
    noteCoreTime(tranche, rowsByPosition)
  }
  const longer = Math.min(2 * session.accountingPauseMs, accountingPauseMsMax)
  session.accountingPauseMs = found > 0 ? accountingPauseMsMin : longer
  session.accountingNotBeforeEpochMs = clock.now() + session.accountingPauseMs
}

async function queryAccounting(
  { dialect, shell, user }: Scheduler,
  { stopping }: Session,
  missing: readonly Tranche[],
): Promise<AccountingResponse> {
  const jobs = missing.map(({ submission: { tag, account }, tasks, jobId = '', packing }) => ({
    tag,
    jobId,
    tasks: Math.ceil(tasks.length / (packing?.tasksPerJob ?? 1)),
    user: account?.name ?? user,
    positions: tasks
      .filter(isMissing)
      .map((task) => Math.floor(task.jobPosition / (packing?.tasksPerJob ?? 1))),
  }))
  const askedEpochMs = clock.now()
  const signal = AbortSignal.any([stopping.signal, clock.deadline(accountingTimeoutMs)])
  try {
    return { askedEpochMs, rows: (await dialect.queryAccounting?.(shell, jobs, signal)) ?? [] }
  } catch (cause) {
    // The accounting command is not installed, so there is no accounting.
    const isNone = cause instanceof SchedulerFailure && cause.code === 'missing'
    return isNone ? { askedEpochMs, rows: [] } : { rows: undefined, cause }
  }
}

/** Returns undefined if no response arrives within `waitMs`. */
async function within(
  waitMs: number,
  accounting: Promise<AccountingResponse>,
): Promise<AccountingResponse | undefined> {
  const late = Promise.withResolvers<undefined>()
  const timer = clock.after(waitMs, () => late.resolve(undefined))
  try {
    return await Promise.race([accounting, late.promise])
  } finally {
    timer.stop()
  }
}

function isMissing(task: BatchTask): boolean {
  return task.missingSinceEpochMs !== undefined && task.status.kind !== 'ended'
}
