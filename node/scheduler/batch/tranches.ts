// Stores the submissions of a command-line scheduler's driver, and has the commands that its other
// files use: query rows, end jobs.

import type { FSWatcher } from 'node:fs'
import type { Outcome } from '../../../protocol/base/outcome.ts'
import type { Capacity, Submission, SubmitRefusal } from '../driver.ts'
import { usesSudo } from '../processes/switch-account.ts'
import type { StoredTranche, TrancheStore } from '../tranche-store.ts'
import type { BatchRow, BatchShell, KnownJob, SchedulerDialect, Target } from './dialect.ts'
import { batchTasks, type BatchTask } from './task-state.ts'

export interface Scheduler {
  readonly dialect: SchedulerDialect
  readonly shell: BatchShell
  /** The node's own user. */
  readonly user: string
}

export interface Note {
  /** Undefined from before the submission until its answer is known. */
  readonly jobId: string | undefined
  /** Positions that we have cancelled. */
  readonly cancelled: readonly number[]
  readonly stuck?: readonly { readonly position: number; readonly words: string }[]
  readonly worklifeSeconds?: number
}

export interface Tranche {
  readonly sequence: number
  readonly submission: Submission
  readonly tasks: readonly BatchTask[]
  /** For so long after its start, a job begins further tasks; 0: it runs only its own. */
  readonly worklifeSeconds: number
  jobId: string | undefined
  /** Some jobs still wait although others have run their tasks. */
  hasIdleJobs: boolean
}

export interface Session {
  readonly store: TrancheStore<Note>
  readonly tranches: Map<string, Tranche>
  readonly submitting: Map<string, Promise<Outcome<{ readonly localId: string }, SubmitRefusal>>>
  sequence: number
  /** The newest that was read. */
  capacity: Capacity | undefined
  hints: FSWatcher | undefined
  /** Aborted when the driver stops. */
  readonly stopping: AbortController
  /** The answer of the accounting, while it is awaited; it never rejects. */
  accounting: Promise<AccountingResponse> | undefined
  /** The accounting is not asked before this time. The pauses grow while it has nothing new. */
  accountingNotBeforeEpochMs: number
  accountingPauseMs: number
}

/** The answer of the accounting, or why there is none. */
export type AccountingResponse =
  | { readonly askedEpochMs: number; readonly rows: readonly BatchRow[] }
  | { readonly rows: undefined; readonly cause: unknown }

export function restored({ sequence, submission, note }: StoredTranche<Note>): Tranche {
  const tasks = batchTasks(submission)
  for (const task of tasks) {
    task.cancelled = note.cancelled.includes(task.position)
    task.stuck = note.stuck?.find(({ position }) => position === task.position)?.words
  }
  const { jobId, worklifeSeconds = 0 } = note
  return { sequence, submission, tasks, worklifeSeconds, jobId, hasIdleJobs: false }
}

export function remember({ store }: Session, tranche: Tranche, jobId: string | undefined): void {
  const { sequence, submission, tasks, worklifeSeconds } = tranche
  const cancelled = tasks.filter((task) => task.cancelled).map((task) => task.position)
  const stuck = tasks.flatMap(({ position, stuck: words }) =>
    words === undefined ? [] : [{ position, words }],
  )
  const note = {
    jobId,
    cancelled,
    ...(stuck.length > 0 && { stuck }),
    ...(worklifeSeconds > 0 && { worklifeSeconds }),
  }
  store.save({ sequence, submission, note })
  tranche.jobId = jobId
}

export function isUnfinished({ jobId, tasks, hasIdleJobs }: Tranche): boolean {
  return jobId !== undefined && (hasIdleJobs || tasks.some(({ status }) => status.kind !== 'ended'))
}

/** The users of the node and of the accounts that it submits for. */
export function usersOf({ user }: Scheduler, session: Session): string[] {
  const users = new Set([user])
  for (const { submission } of session.tranches.values()) {
    if (submission.account) users.add(submission.account.name)
  }
  return [...users]
}

export async function askRows(
  scheduler: Scheduler,
  session: Session,
  signal: AbortSignal,
  onlyTag?: string,
): Promise<readonly BatchRow[]> {
  const { dialect, shell } = scheduler
  const jobs: KnownJob[] = []
  for (const [tag, tranche] of session.tranches) {
    const meant = onlyTag === undefined ? isUnfinished(tranche) : tag === onlyTag
    const { jobId, tasks } = tranche
    if (meant && jobId !== undefined) jobs.push({ tag, jobId, tasks: tasks.length })
  }
  const only = onlyTag === undefined ? {} : { onlyTag }
  const command = dialect.query({ users: usersOf(scheduler, session), jobs, ...only })
  const rows = [...dialect.readRows(await shell.run(command, signal))]
  // A scheduler may show jobs only to their owner and to root, as Slurm does with PrivateData.
  const seen = new Set(rows.map(({ tag }) => tag))
  const unseen = !usesSudo()
    ? []
    : (onlyTag === undefined ? jobs.map(({ tag }) => tag) : [onlyTag]).flatMap((tag) =>
        seen.has(tag) ? [] : (session.tranches.get(tag)?.submission ?? []),
      )
  for (const own of Map.groupBy(unseen, ({ account }) => account?.name).values()) {
    const { account } = own[0]!
    if (!account) continue
    const more = dialect.readRows(await shell.run({ ...command, account }, signal))
    rows.push(...more.filter((row) => own.some(({ tag }) => tag === row.tag)))
  }
  return onlyTag === undefined ? rows : rows.filter((row) => row.tag === onlyTag)
}

export function targetOf(
  { submission: { tag, resources }, tasks }: Tranche,
  jobId: string,
  positions: readonly number[] | 'all',
): Target {
  const sorted = positions === 'all' ? positions : positions.toSorted((a, b) => a - b)
  return { tag, jobId, tasks: tasks.length, resources, positions: sorted }
}

export async function endJobs(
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
  for (const command of dialect.cancel(targetOf(tranche, jobId, positions))) {
    dialect.readCancelled(await shell.run({ ...command, account }, signal))
  }
}
