// Polls a command-line scheduler for the state of all tasks: by one query, then by the records of
// the job scripts, and now and then by the accounting.

import { clock } from '../../system/clock.ts'
import { SchedulerFailure, type Observation } from '../driver.ts'
import type { BatchRow } from './dialect.ts'
import { followJobs, idleJobs, lockTasks } from './job-of-task.ts'
import { placeRows } from './rows.ts'
import { neverRan, updateFromAccounting, updateStatus, type BatchTask } from './task-state.ts'
import {
  askRows,
  endJobs,
  isUnfinished,
  remember,
  type AccountingResponse,
  type Scheduler,
  type Session,
  type Tranche,
} from './tranches.ts'

export const accountingPauseMsMin = 2_000
const accountingPauseMsMax = 60_000
/** How long a poll waits for the accounting. A later answer is used by a later poll. */
const accountingWaitMs = 1_000
/** After this time the accounting counts as silent. */
const accountingAnswerMsMax = 60_000

export async function poll(
  scheduler: Scheduler,
  session: Session,
  signal: AbortSignal,
): Promise<readonly Observation[]> {
  const { dialect, shell } = scheduler
  if ([...session.tranches.values()].some(isUnfinished)) {
    const rows = await askRows(scheduler, session, signal)
    const byTag = Map.groupBy(rows, (row) => row.tag)
    const stuck = new Map<Tranche, ReadonlyMap<number, BatchRow>>()
    for (const [tag, tranche] of session.tranches) {
      if (tranche.jobId === undefined || !isUnfinished(tranche)) continue
      const places = placeRows(byTag.get(tag) ?? [], tranche.jobId, tranche.tasks.length)
      await updateTranche(scheduler, { tranche, jobId: tranche.jobId, places }, signal)
      if ([...places.values()].some(({ phase }) => phase === 'stuck')) stuck.set(tranche, places)
    }
    for (const command of dialect.mend?.(rows) ?? []) await shell.run(command, signal)
    if (stuck.size > 0) await giveUpStuck(scheduler, session, stuck, signal)
    await updateMissing(scheduler, session, signal)
  }
  const observations: Observation[] = []
  for (const [tag, { tasks, jobId }] of session.tranches) {
    if (jobId === undefined) continue
    for (const { taskIndex, status } of tasks) observations.push({ tag, taskIndex, status })
  }
  return observations
}

async function updateTranche(
  scheduler: Scheduler,
  {
    tranche,
    jobId,
    places,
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
  if (worklifeSeconds > 0) followJobs(tasks, places)
  const open = tasks.filter(({ status }) => status.kind !== 'ended')
  const { walltimeSeconds } = resources
  for (const task of open) updateStatus(task, places.get(task.jobPosition), walltimeSeconds)
  if (worklifeSeconds === 0) return
  await keepUnstarted(scheduler, tranche, open, signal)
  await keepHeld(scheduler, tranche, open, signal)
  const idle = idleJobs(tasks, places)
  tranche.hasIdleJobs = idle.length > 0
  if (idle.length > 0) await endJobs(scheduler, { tranche, jobId, positions: idle }, signal)
}

/**
 * Makes sure that tasks which have ended without a start are not started by another job of the
 * tranche.
 */
async function keepUnstarted(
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

/** Keeps other jobs from starting a task that an operator has held at the scheduler itself. */
async function keepHeld(
  { shell }: Scheduler,
  { submission: { account } }: Tranche,
  checked: readonly BatchTask[],
  signal: AbortSignal,
): Promise<void> {
  const tasks = checked.filter(
    ({ status, isHeld }) => status.kind === 'queued' && status.held === true && !isHeld,
  )
  await lockTasks(shell, { tasks, state: 'held', account }, signal)
  for (const task of tasks) task.isHeld = true
}

/** Cancels jobs that would wait for ever. Their tasks then count as lost. */
async function giveUpStuck(
  scheduler: Scheduler,
  session: Session,
  stuck: ReadonlyMap<Tranche, ReadonlyMap<number, BatchRow>>,
  signal: AbortSignal,
): Promise<void> {
  const { dialect, shell } = scheduler
  const jobIds = [...stuck.keys()].map(({ jobId }) => jobId ?? '')
  const reasons = await dialect.reasons?.(shell, jobIds, signal)
  for (const [tranche, places] of stuck) {
    const { jobId, tasks } = tranche
    if (jobId === undefined) continue
    const given = reasons?.get(jobId) ?? `${dialect.title} cannot start it`
    const positions: number[] = []
    for (const task of tasks) {
      const row = places.get(task.position)
      if (row?.phase !== 'stuck') continue
      positions.push(task.position)
      if (task.jobPosition !== task.position) continue
      task.cancelled = true
      task.stuck ??= row.reason || given
    }
    remember(session, tranche, jobId)
    await endJobs(scheduler, { tranche, jobId, positions }, signal)
  }
}

/**
 * Asks the accounting for tasks that ended between two polls, so that the query no longer shows
 * them.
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
    session.accounting = askAccounting(scheduler, session, missing)
    waitMs = accountingWaitMs
  }
  const said = await within(waitMs, session.accounting)
  if (!said) return
  session.accounting = undefined
  if (!said.rows && !(said.cause instanceof SchedulerFailure)) throw said.cause
  const byTag = Map.groupBy(said.rows ?? [], (row) => row.tag)
  let found = 0
  for (const tranche of missing) {
    const { submission, tasks, jobId = '' } = tranche
    const places = placeRows(byTag.get(submission.tag) ?? [], jobId, tasks.length)
    const checked = tasks.filter(isMissing)
    for (const task of checked) {
      const row = places.get(task.jobPosition)
      if (row) updateFromAccounting(task, row)
      if (!isMissing(task)) found++
      else if (said.rows) task.unknownEpochMs = said.askedEpochMs
      else task.unheardEpochMs = clock.now()
    }
    await keepUnstarted(scheduler, tranche, checked, signal)
  }
  const longer = Math.min(2 * session.accountingPauseMs, accountingPauseMsMax)
  session.accountingPauseMs = found > 0 ? accountingPauseMsMin : longer
  session.accountingNotBeforeEpochMs = clock.now() + session.accountingPauseMs
}

async function askAccounting(
  { dialect, shell, user }: Scheduler,
  { stopping }: Session,
  missing: readonly Tranche[],
): Promise<AccountingResponse> {
  const asked = missing.map(({ submission: { tag, account }, tasks, jobId = '' }) => ({
    tag,
    jobId,
    tasks: tasks.length,
    user: account?.name ?? user,
    positions: tasks.filter(isMissing).map((task) => task.jobPosition),
  }))
  const askedEpochMs = clock.now()
  const signal = AbortSignal.any([stopping.signal, clock.deadline(accountingAnswerMsMax)])
  try {
    return { askedEpochMs, rows: (await dialect.gone?.(shell, asked, signal)) ?? [] }
  } catch (cause) {
    // The program is not installed, so there is no accounting.
    const isNone = cause instanceof SchedulerFailure && cause.code === 'missing'
    return isNone ? { askedEpochMs, rows: [] } : { rows: undefined, cause }
  }
}

/** Undefined when there is no answer within that time. */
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
