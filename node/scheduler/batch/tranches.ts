// Persists the submissions of the batch engine, and provides the operations that its modules share:
// querying rows and cancelling jobs.

import type { FSWatcher } from 'node:fs'
import type { Outcome } from '../../../protocol/base/outcome.ts'
import { orAborted } from '../../system/waiting.ts'
import type { Capacity } from '../capacity.ts'
import type { Submission, SubmitRefusal, TaskRequest } from '../driver.ts'
import { usesSudo } from '../processes/switch-account.ts'
import type { StoredTranche, TrancheStore } from '../tranche-store.ts'
import type { BatchRow, BatchShell, KnownJob, SchedulerDialect, Target } from './dialect.ts'
import { lockTasks } from './job-of-task.ts'
import type { Outage } from './outage.ts'
import { cancelPacked } from './packing/control.ts'
import { unpackRows, type Packing } from './packing/rows.ts'
import { indexRows } from './rows.ts'
import { batchTasks, type BatchTask } from './task-state.ts'

export interface Scheduler {
  readonly dialect: SchedulerDialect
  readonly shell: BatchShell
  /** The daemon's user. */
  readonly user: string
}

export interface Note {
  /** The scheduler's job id. Undefined until the outcome of the submission is known. */
  readonly jobId: string | undefined
  /** Positions that the driver has cancelled. */
  readonly cancelled: readonly number[]
  readonly stuck?: readonly { readonly position: number; readonly words: string }[]
  readonly worklifeSeconds?: number
  /** With the positions that the driver has held. */
  readonly packing?: { readonly tasksPerJob: number; readonly held: readonly number[] }
  readonly isRepeated?: true
  readonly gateOpenedEpochMs?: number | undefined
}

export interface Tranche {
  readonly sequence: number
  readonly submission: Submission
  readonly tasks: readonly BatchTask[]
  /** Time after its start during which a job starts additional tasks. 0: only its own task. */
  readonly worklifeSeconds: number
  /** Set if several tasks run concurrently in each job. */
  readonly packing?: Packing
  jobId: string | undefined
  /** Some jobs remain although their tasks have run elsewhere or finished. */
  hasIdleJobs: boolean
  /** The next attempt to raise the priority of a guest job, if there has been one. */
  promotionEpochMs?: number
  /** The scheduler's message if it has refused that. */
  promotionRefusal?: string | undefined
  /** Settles when the last call of `inTurn` has completed. */
  turn?: Promise<unknown>
  /** The outcome of a submission was unknown, so the tranche may have several jobs. */
  isRepeated?: true
}

export interface Session {
  readonly store: TrancheStore<Note>
  readonly tranches: Map<string, Tranche>
  readonly submitting: Map<string, Promise<Outcome<{ readonly localId: string }, SubmitRefusal>>>
  /** The job IDs of the most recently forgotten tranches. */
  readonly forgotten: Map<string, true>
  sequence: number
  /** Most recently queried capacity. */
  capacity: Capacity | undefined
  /** The last request that the scheduler has accepted, in a submission or a test. */
  knownGood?: TaskRequest
  hints: FSWatcher | undefined
  /** Aborted when the driver stops. */
  readonly stopping: AbortController
  /** The last query of `trancheRows`, and the one for all jobs that waits for it. */
  queries?: { readonly last: Promise<unknown>; next?: Promise<readonly BatchRow[]> } | undefined
  /** Accounting query in progress. The promise never rejects. */
  accounting: Promise<AccountingResponse> | undefined
  /**
   * Earliest time of the next accounting query. The interval grows while queries return no new
   * results.
   */
  accountingNotBeforeEpochMs: number
  accountingPauseMs: number
  outage: Outage
}

/** Result of an accounting query, or the cause of its failure. */
export type AccountingResponse =
  | { readonly askedEpochMs: number; readonly rows: readonly BatchRow[] }
  | { readonly rows: undefined; readonly cause: unknown }

export function restoreTranche({ sequence, submission, note }: StoredTranche<Note>): Tranche {
  const tasks = batchTasks(submission)
  for (const task of tasks) {
    task.cancelled = note.cancelled.includes(task.position)
    task.stuck = note.stuck?.find(({ position }) => position === task.position)?.words
    if (task.gate) task.gate.openedEpochMs = note.gateOpenedEpochMs
    task.isHeld = note.packing?.held.includes(task.position) ?? false
  }
  const { jobId, worklifeSeconds = 0, isRepeated, packing } = note
  return {
    sequence,
    submission,
    tasks,
    worklifeSeconds,
    jobId,
    hasIdleJobs: false,
    ...(packing && { packing: { tasksPerJob: packing.tasksPerJob, jobRows: new Map() } }),
    ...(isRepeated && { isRepeated }),
  }
}

export function persistTranche(
  { store }: Session,
  tranche: Tranche,
  jobId: string | undefined,
): void {
  const { sequence, submission, tasks, worklifeSeconds, packing } = tranche
  const held = tasks.filter((task) => task.isHeld).map((task) => task.position)
  const cancelled = tasks.filter((task) => task.cancelled).map((task) => task.position)
  const stuck = tasks.flatMap(({ position, stuck: words }) =>
    words === undefined ? [] : [{ position, words }],
  )
  const note = {
    jobId,
    cancelled,
    gateOpenedEpochMs: tasks[0]?.gate?.openedEpochMs,
    ...(stuck.length > 0 && { stuck }),
    ...(worklifeSeconds > 0 && { worklifeSeconds }),
    ...(packing && { packing: { tasksPerJob: packing.tasksPerJob, held } }),
    ...(tranche.isRepeated && { isRepeated: tranche.isRepeated }),
  }
  store.save({ sequence, submission, note })
  tranche.jobId = jobId
}

/** Runs the commands that depend on the job holds of a tranche one at a time. */
export function inTurn<Result>(tranche: Tranche, work: () => Promise<Result>): Promise<Result> {
  const result = (tranche.turn ?? Promise.resolve()).then(work)
  tranche.turn = result.catch(() => undefined)
  return result
}

export function isUnfinished({ jobId, tasks, hasIdleJobs }: Tranche): boolean {
  return jobId !== undefined && (hasIdleJobs || tasks.some(({ status }) => status.kind !== 'ended'))
}

/** Returns the daemon's user and the accounts that it submits jobs as. */
export function usersOf({ user }: Scheduler, session: Session): string[] {
  const users = new Set([user])
  for (const { submission } of session.tranches.values()) {
    if (submission.account) users.add(submission.account.name)
  }
  return [...users]
}

export async function queryRows(
  scheduler: Scheduler,
  session: Session,
  signal: AbortSignal,
  onlyTag?: string,
): Promise<readonly BatchRow[]> {
  const { dialect, shell } = scheduler
  const jobs: KnownJob[] = []
  for (const [tag, tranche] of session.tranches) {
    const selected = onlyTag === undefined ? isUnfinished(tranche) : tag === onlyTag
    const { jobId, tasks } = tranche
    if (selected && jobId !== undefined) jobs.push({ tag, jobId, tasks: tasks.length })
  }
  const only = onlyTag === undefined ? {} : { onlyTag }
  const command = dialect.query({ users: usersOf(scheduler, session), jobs, ...only })
  const read = async (query: typeof command): Promise<readonly BatchRow[]> => {
    const result = await shell.run(query, signal)
    return (await dialect.completeRows?.(shell, result, signal)) ?? dialect.readRows(result)
  }
  const rows = [...(await read(command))]
  // A scheduler may show jobs only to their owner and root, as Slurm does with PrivateData.
  const seen = new Set(rows.map(({ tag }) => tag))
  const unseen = !usesSudo()
    ? []
    : (onlyTag === undefined ? jobs.map(({ tag }) => tag) : [onlyTag]).flatMap((tag) =>
        seen.has(tag) ? [] : (session.tranches.get(tag)?.submission ?? []),
      )
  for (const own of Map.groupBy(unseen, ({ account }) => account?.name).values()) {
    const { account } = own[0]!
    if (!account) continue
    const more = await read({ ...command, account })
    rows.push(...more.filter((row) => own.some(({ tag }) => tag === row.tag)))
  }
  const selected = onlyTag === undefined ? rows : rows.filter((row) => row.tag === onlyTag)
  return jobs
    .flatMap(({ tag }) => session.tranches.get(tag) ?? [])
    .reduce<readonly BatchRow[]>(unpackRows, selected)
}

/**
 * Returns the rows of a tranche from a query that starts after this call. Callers that arrive during
 * a query share the next one, because a burst would exhaust Slurm's rate limit and starve the poll.
 */
export async function trancheRows(
  scheduler: Scheduler,
  session: Session,
  signal: AbortSignal,
  tag: string,
): Promise<readonly BatchRow[]> {
  const start = (until: AbortSignal, onlyTag?: string): Promise<readonly BatchRow[]> => {
    const rows = queryRows(scheduler, session, until, onlyTag)
    const release = (): void => {
      if (session.queries === own && !session.queries.next) session.queries = undefined
    }
    const own = { last: rows.then(release, release) }
    session.queries = own
    return rows
  }
  const { queries } = session
  if (!queries) return start(signal, tag)
  // The shared query must outlast a caller that gives up.
  queries.next ??= queries.last.then(() => start(session.stopping.signal))
  const all = await orAborted(queries.next, signal)
  const rows = all.filter((row) => row.tag === tag)
  const tranche = session.tranches.get(tag)
  // The query for all jobs may omit a tranche whose tasks have ended.
  return tranche && isUnfinished(tranche) ? rows : queryRows(scheduler, session, signal, tag)
}

/** Returns the IDs of the jobs that have the tag in their name, oldest first. */
export async function jobIdsOf(
  scheduler: Scheduler,
  session: Session,
  tag: string,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const { dialect, shell } = scheduler
  if (dialect.find) return dialect.find(shell, { tag, users: usersOf(scheduler, session) }, signal)
  return (await queryRows(scheduler, session, signal, tag))
    .map((row) => row.jobId)
    .toSorted((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10))
}

export function targetOf(
  { submission: { tag, resources }, tasks }: Tranche,
  jobId: string,
  positions: readonly number[] | 'all',
): Target {
  const sorted = positions === 'all' ? positions : positions.toSorted((a, b) => a - b)
  return { tag, jobId, tasks: tasks.length, resources, positions: sorted }
}

export async function cancelJobs(
  { dialect, shell }: Scheduler,
  {
    tranche,
    jobId,
    positions,
  }: {
    readonly tranche: Tranche
    readonly jobId: string
    readonly positions: readonly number[] | 'all'
  },
  signal: AbortSignal,
): Promise<void> {
  const { account } = tranche.submission
  const { submission, tasks: all, packing } = tranche
  if (packing && positions !== 'all') {
    const tasks = positions.map((position) => all[position]!)
    return await cancelPacked({ dialect, shell, submission, all, packing, jobId }, tasks, signal)
  }
  if (dialect.containers) {
    // A container may still be created, or start before it is deleted.
    const tasks = tranche.tasks.filter(({ cancelled }) => cancelled)
    await lockTasks(shell, { tasks, state: 'cancelled', account }, signal)
  }
  for (const command of dialect.cancel(targetOf(tranche, jobId, positions))) {
    dialect.readCancelled(await shell.run({ ...command, account }, signal))
  }
}

/** Resumes those of the jobs that the command for a job hold has suspended. */
export async function resumeStarted(
  scheduler: Scheduler,
  session: Session,
  {
    tranche,
    jobId,
    positions,
  }: { readonly tranche: Tranche; readonly jobId: string; readonly positions: readonly number[] },
  signal: AbortSignal,
): Promise<void> {
  const { tag, account } = tranche.submission
  const rows = indexRows(
    await queryRows(scheduler, session, signal, tag),
    jobId,
    tranche.tasks.length,
  )
  const started = positions.filter((position) => rows.get(position)?.phase === 'suspended')
  if (started.length === 0) return
  for (const command of scheduler.dialect.control(
    { kind: 'resume' },
    targetOf(tranche, jobId, started),
  )) {
    await scheduler.shell.run({ ...command, account }, signal)
  }
}

export function unfinishedTasks(
  tranche: Tranche,
  taskIndexes: readonly number[] | 'all',
): BatchTask[] {
  return tranche.tasks
    .filter((task) => task.status.kind !== 'ended')
    .filter((task) => taskIndexes === 'all' || taskIndexes.includes(task.taskIndex))
}
