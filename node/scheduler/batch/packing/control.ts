// Cancels, holds, suspends and signals single tasks of a shared job, without affecting the others.
// The scheduler is involved only when a job has no task left to run.

import { ok, refuse, type Outcome } from '../../../../protocol/base/outcome.ts'
import type { ControlAction, ControlRefusal, Submission } from '../../driver.ts'
import { removeControlFiles, writeControlFiles } from '../control.ts'
import type { BatchPhase, BatchShell, SchedulerDialect, Target } from '../dialect.ts'
import { lockTasks } from '../job-of-task.ts'
import { isAlive, type BatchTask } from '../task-state.ts'
import { isLocked, tasksByJob, type Packing } from './rows.ts'

/** A tranche whose rows have just been read. */
export interface PackedJobs {
  readonly dialect: SchedulerDialect
  readonly shell: BatchShell
  readonly submission: Submission
  readonly all: readonly BatchTask[]
  readonly packing: Packing
  readonly jobId: string
}

/** The tasks must be marked as cancelled. */
export async function cancelPacked(
  jobs: PackedJobs,
  tasks: readonly BatchTask[],
  signal: AbortSignal,
): Promise<void> {
  const {
    shell,
    submission: { account },
  } = jobs
  const locked = await lockTasks(shell, { tasks, state: 'cancelled', account }, signal)
  await endUnneededJobs(jobs, signal)
  const bases = tasks.filter((task) => !locked.includes(task)).map(({ base }) => base)
  await writeControlFiles(shell, bases, { ending: 'stop', text: '' }, account, signal)
}

/** @param persist stores the flags of the tasks */
export async function controlPacked(
  jobs: PackedJobs,
  {
    tasks,
    action,
    persist,
  }: {
    readonly tasks: readonly BatchTask[]
    readonly action: ControlAction
    readonly persist: () => void
  },
  signal: AbortSignal,
): Promise<Outcome<undefined, ControlRefusal>> {
  const {
    shell,
    submission: { account },
  } = jobs
  const { kind } = action
  if (kind === 'requeue') {
    return refuse({
      reason: 'unable',
      words: 'a task that shares its job cannot be requeued in it',
    })
  }
  if (kind === 'release') return await release(jobs, { tasks, persist }, signal)
  if (kind === 'hold') {
    for (const task of tasks) task.isHeld = true
    persist()
    const locked = await lockTasks(shell, { tasks, state: 'held', account }, signal)
    for (const task of tasks) task.isHeld = locked.includes(task)
    persist()
    await endUnneededJobs(jobs, signal)
    return ok(undefined)
  }
  const bases = tasks.map(({ base }) => base)
  const name = kind === 'signal' ? action.name : kind === 'suspend' ? 'STOP' : 'CONT'
  await writeControlFiles(shell, bases, { ending: 'signal', text: `${name}\n` }, account, signal)
  const paused = { ending: 'paused', text: '' } as const
  if (kind === 'suspend') await writeControlFiles(shell, bases, paused, account, signal)
  if (kind === 'resume') await removeControlFiles(shell, bases, paused, account, signal)
  return ok(undefined)
}

/** A task whose job has started without it is reported as lost, so that it is placed again. */
async function release(
  jobs: PackedJobs,
  { tasks, persist }: { readonly tasks: readonly BatchTask[]; readonly persist: () => void },
  signal: AbortSignal,
): Promise<Outcome<undefined, ControlRefusal>> {
  const { shell, submission, packing } = jobs
  const jobOf = ({ position }: BatchTask): number => Math.floor(position / packing.tasksPerJob)
  const locked = tasks.filter(isLocked)
  const waiting = locked.filter((task) => isPending(packing.jobRows.get(jobOf(task))?.phase))
  const bases = waiting.map(({ base }) => base)
  await removeControlFiles(shell, bases, { ending: 'start', text: '' }, submission.account, signal)
  for (const task of locked) {
    task.isHeld = false
    if (waiting.includes(task)) continue
    task.cancelled = true
    task.stuck = 'the job that the task shared has started while the task was held'
  }
  persist()
  const held = [...new Set(tasks.map(jobOf))].filter(
    (at) => packing.jobRows.get(at)?.phase === 'held',
  )
  const refusal = await control(jobs, { kind: 'release' }, held, signal)
  return refusal ? refuse(refusal) : ok(undefined)
}

function isPending(phase: BatchPhase | undefined): boolean {
  return phase === 'queued' || phase === 'held'
}

/** Cancels the jobs that have no task to run. Holds them instead if a task may be released. */
async function endUnneededJobs(jobs: PackedJobs, signal: AbortSignal): Promise<void> {
  const { dialect, shell, submission, all, packing } = jobs
  const [toCancel, toHold]: [number[], number[]] = [[], []]
  for (const [at, tasks] of tasksByJob(all, packing).entries()) {
    const phase = packing.jobRows.get(at)?.phase
    const left = tasks.filter(({ status, cancelled }) => status.kind !== 'ended' && !cancelled)
    if (phase === undefined || !isAlive(phase) || !left.every(isLocked)) continue
    if (left.length === 0 || !isPending(phase)) toCancel.push(at)
    else if (phase === 'queued') toHold.push(at)
  }
  // If the job has started in the meantime, it ends at once.
  await control(jobs, { kind: 'hold' }, toHold, signal)
  if (toCancel.length === 0) return
  for (const command of dialect.cancel(targetOf(jobs, toCancel))) {
    dialect.readCancelled(await shell.run({ ...command, account: submission.account }, signal))
  }
}

async function control(
  jobs: PackedJobs,
  action: ControlAction,
  positions: readonly number[],
  signal: AbortSignal,
): Promise<ControlRefusal | undefined> {
  const {
    dialect,
    shell,
    submission: { account },
  } = jobs
  if (positions.length === 0) return undefined
  for (const command of dialect.control(action, targetOf(jobs, positions))) {
    const refusal = dialect.readControlled(action, await shell.run({ ...command, account }, signal))
    if (refusal) return refusal
  }
  return undefined
}

function targetOf(
  { submission: { tag, resources }, all, packing, jobId }: PackedJobs,
  positions: readonly number[],
): Target {
  const tasks = Math.ceil(all.length / packing.tasksPerJob)
  const selected = positions.length === tasks ? 'all' : positions.toSorted((a, b) => a - b)
  return { tag, jobId, tasks, resources, positions: selected }
}
