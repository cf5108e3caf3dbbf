// Starts tasks of the embedded executor. Builds the start requests for their supervisors, and
// offers further tasks that a supervisor can start on its own when its current task finishes.
//
// Invariants: only the tasks at the head of the queue are offered, so they start in the order in
// which the daemon would start them. A slot is never free between one task and the next. An offered
// task remains in the queue until a supervisor claims it.

import { mkdirSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Submission } from '../driver.ts'
import { readHalt, recordHaltReason, type HaltReason, type Limits } from '../processes/halt.ts'
import { imageEntry } from '../processes/image-command.ts'
import { copyInputs } from '../processes/input-check.ts'
import type { MemoryGroups } from '../processes/memory-groups.ts'
import { ageMs } from '../processes/process-table.ts'
import {
  sandboxArguments,
  streamArguments,
  temporaryName,
  type SandboxOptions,
} from '../processes/sandbox.ts'
import type { Starter } from '../processes/starter.ts'
import {
  firstTask,
  nextTask,
  sandboxStatusFd,
  type SupervisedTask,
} from '../processes/supervisor.ts'
import { accountArguments } from '../processes/switch-account.ts'
import { readStart } from '../processes/task-records.ts'
import { renamedForSandbox, type RenamedVariables } from '../processes/task-variables.ts'
import { systemPrefix } from '../system-entry.ts'
import { taskEnvironment } from '../tranche-store.ts'
import { ownerPrefix } from './as-owner.ts'
import { nextBookingEpochMs, rentalElapsedMs } from './bookings.ts'
import { isAtGate, isGateClosed } from './gates.ts'
import { tasksToPreempt } from './preemption.ts'
import { setRunning, type Task, type TaskQueue } from './queue.ts'

export interface Launcher {
  readonly taskQueue: TaskQueue
  readonly starter: Starter
  readonly sandbox: SandboxOptions | undefined
  /** Stores the files with which guests resolve names. */
  readonly namesDirectory: string
  /** Environment variables that all tasks inherit. */
  readonly environment: Readonly<Record<string, string>>
  readonly graceSeconds: number
  readonly groups: MemoryGroups | undefined
  /** The most recent command wrapper, and the number of times that it has changed. */
  readonly wrappers: { last: string; count: number }
  /** The last wrapper built, which applies to a tranche's tasks in one parent directory. */
  recent?: { tag: string; parent: string; wrapper: string; builtMs: number }
  /** Tasks that are currently offered to supervisors. */
  readonly ahead: Set<Task>
  /** Called when a supervisor has claimed an offered task. */
  readonly onTaken: () => void
  /**
   * Called when a task's supervisor has finished the task, failed to start, or can no longer
   * report.
   */
  readonly onExit: (task: Task) => void
}

/** Approximately the number of short tasks that finish while the daemon is busy with other work. */
const aheadMax = 64
const wrapperAgeMsMax = 1_000

/** Starts a task that the queue has already marked as running. */
export function launch(launcher: Launcher, task: Task): void {
  const { sandbox, starter } = launcher
  const { submission } = task.tranche
  prepareTask(launcher, task)
  const own = taskEnvironment(submission, task.taskIndex)
  const { variables, prefix } = entryOf(submission, own, sandbox)
  const wrapper = wrapperOf(launcher, task)
  const settings = {
    copy: copyCommandOf(submission),
    streams: submission.account === undefined ? '.gridnode' : '',
    groups: launcher.groups,
    variables,
    wrapper,
    path: variables['PATH'] ?? launcher.environment['PATH'] ?? '',
    command: [...prefix, ...escapeAssignment(submission.command)],
  } as const
  task.tranche.startRequests++
  starter.start({
    pool: poolOf(launcher, task, wrapper),
    input: firstTask(settings, supervised(task)),
    limits: limitsOf(launcher, task),
    onStarted: (pid) => {
      if (task.status.kind === 'running') task.pid ??= pid
    },
    onExit() {
      task.tranche.startRequests--
      launcher.onExit(task)
    },
  })
}

/** Returns the last programs before the command, and the variables that they expect. */
function entryOf(
  submission: Submission,
  own: Readonly<Record<string, string>>,
  sandbox: SandboxOptions | undefined,
): RenamedVariables {
  if (submission.asOwner) return ownerEntry(submission, own)
  if (!submission.image) {
    if (!sandbox) return { variables: own, prefix: [] }
    const { variables, prefix } = renamedForSandbox(own, sandbox)
    return { variables, prefix: [...prefix, ...systemPrefix(submission.roots)] }
  }
  const { variables, prefix } = imageEntry(submission, own, sandbox)
  return { variables, prefix: [...(sandbox?.restore ?? []), ...prefix] }
}

function ownerEntry(
  submission: Submission,
  own: Readonly<Record<string, string>>,
): RenamedVariables {
  const { account } = submission
  const { variables, prefix } = ownerPrefix(submission, own)
  // The supervisor has changed to the task's directory.
  const streams = streamArguments({ account, directory: '.' })
  return { variables, prefix: [...prefix, ...streams] }
}

/**
 * Offers the tasks at the head of the queue to supervisors, as long as they belong to the same
 * pool.
 */
export function offerAhead(launcher: Launcher): void {
  const { ahead } = launcher
  const next = tasksAhead(launcher)
  const desired = new Set(next)
  for (const task of ahead) {
    if (!desired.has(task)) void recall(launcher, task)
  }
  if (ahead.size > aheadMax / 2) return
  for (const task of next) {
    if (!ahead.has(task)) offer(launcher, task)
  }
}

function tasksAhead({ taskQueue, graceSeconds }: Launcher): Task[] {
  const [first] = taskQueue.waiting
  if (!first) return []
  // Supervisors do not know the bookings, and one of them may run all offered tasks in a row.
  const now = clock.now()
  const taskMs = (first.submission.resources.walltimeSeconds + graceSeconds) * 1_000
  if (now + (aheadMax + 1) * taskMs > nextBookingEpochMs(taskQueue, now)) return []
  const tasks: Task[] = []
  for (const tranche of taskQueue.waiting) {
    if (tranche.pool !== first.pool || isGateClosed(tranche)) break
    for (const task of tranche.queued) {
      if (tasks.push(task) === aheadMax) return tasks
    }
  }
  return tasks
}

function offer(launcher: Launcher, task: Task): void {
  const { taskQueue, ahead } = launcher
  prepareTask(launcher, task)
  ahead.add(task)
  task.tranche.startRequests++
  task.handle = launcher.starter.offer({
    pool: poolOf(launcher, task, wrapperOf(launcher, task)),
    input: nextTask(supervised(task)),
    limits: limitsOf(launcher, task),
    onStarted(pid) {
      ahead.delete(task)
      if (task.status.kind !== 'queued') return
      setRunning(taskQueue, task, pid, clock.now())
      launcher.onTaken()
    },
    onExit() {
      ahead.delete(task)
      task.tranche.startRequests--
      launcher.onExit(task)
    },
  })
}

/**
 * Withdraws an offer. Afterward the task is either running, or pending and can be started only by
 * the daemon.
 */
export async function recall({ ahead }: Launcher, task: Task): Promise<void> {
  if (!ahead.has(task)) return
  const { handle } = task
  await handle?.withdraw()
  if (!ahead.delete(task)) return
  task.tranche.startRequests--
  if (task.handle === handle) task.handle = undefined
}

/** Withdraws the offers of these tasks, and calls `next` before any can be offered again. */
export async function withoutOffers<Result>(
  launcher: Launcher,
  tasks: readonly Task[],
  next: () => Result,
): Promise<Result> {
  while (tasks.some((task) => launcher.ahead.has(task))) {
    await Promise.all(tasks.map((task) => recall(launcher, task)))
  }
  return next()
}

/** Returns the limits of a task that started `elapsedMs` ago. */
export function limitsOf({ graceSeconds }: Launcher, task: Task, elapsedMs = 0): Limits {
  const { submission } = task.tranche
  const { resources, noticeSeconds } = submission
  const usedMs = Math.max(elapsedMs, rentalElapsedMs(submission, clock.now()))
  return {
    base: task.base,
    walltimeMs: Math.max(0, resources.walltimeSeconds * 1_000 - usedMs),
    graceMs: graceSeconds * 1_000,
    ...(noticeSeconds !== undefined && { noticeMs: noticeSeconds * 1_000 }),
  }
}

/** Records why a task is terminated, and asks the starter to terminate it. */
export function haltTask(launcher: Launcher, task: Task, reason: HaltReason): void {
  recordHaltReason(task.base, reason)
  launcher.starter.halt(limitsOf(launcher, task), reason)
}

/**
 * [SPARE-4] Preempts interruptible tasks for pending local tasks. Returns false if the call must be
 * repeated, because a supervisor has not claimed its task yet and would miss the signal.
 */
export function preempt(launcher: Launcher): boolean {
  const now = clock.now()
  const tasks = tasksToPreempt(launcher.taskQueue, now, launcher.graceSeconds)
  if (tasks.some((task) => !isAtGate(task) && readStart(task.base).kind === 'absent')) return false
  for (const task of tasks) {
    notePreempted(task, now)
    if (!isAtGate(task)) haltTask(launcher, task, 'stopped')
  }
  return true
}

/** Continues the limits of a task that a previous daemon process started, and its preemption. */
export function adopt(
  launcher: Launcher,
  task: Task,
  { startedEpochMs, born }: Readonly<Record<'startedEpochMs' | 'born', number>>,
): void {
  const halted = readHalt(task.base)
  if (halted?.isPreemption) notePreempted(task, halted.epochMs)
  // The start is a file time, which a wrong clock may have dated long before the supervisor's birth.
  const ranMs = Math.max(0, Math.min(clock.now() - startedEpochMs, ageMs(born)))
  launcher.starter.adopt(limitsOf(launcher, task, ranMs))
}

function notePreempted(task: Task, epochMs: number): void {
  task.killEpochMs = epochMs + (task.tranche.submission.noticeSeconds ?? 0) * 1_000
}

/** Returns the name of the task's memory cgroup. */
export function groupOf({ base }: Task): string {
  return basename(base)
}

function supervised({ tranche, taskIndex, directory }: Task): SupervisedTask {
  return { tag: tranche.submission.tag, taskIndex, directory }
}

/**
 * Creates the task's cgroup and private directories before its account can put symbolic links
 * there.
 */
function prepareTask({ sandbox, groups }: Launcher, task: Task): void {
  const { tranche, directory } = task
  const { memoryBytesPerTask } = tranche.submission.resources
  if (memoryBytesPerTask > 0) groups?.add(groupOf(task), memoryBytesPerTask)
  const { account } = tranche.submission
  try {
    if (account !== undefined) return
    const path = join(directory, sandbox ? temporaryName : '.gridnode')
    mkdirSync(path, { recursive: true })
  } catch {
    // The supervisor will hit the same error and record that the task could not run in its
    // directory.
  }
}

/**
 * Returns the command prefix that sets up the sandbox and the task's account. Building it inspects
 * the file system, so the tasks of a tranche briefly share the result.
 */
function wrapperOf(launcher: Launcher, { tranche, directory }: Task): string {
  const { sandbox, recent } = launcher
  if (!sandbox || tranche.submission.asOwner) return ''
  const parent = dirname(directory)
  const nowMs = clock.monotonicMs()
  const isSame = recent?.tag === tranche.submission.tag && recent.parent === parent
  if (isSame && nowMs - recent.builtMs < wrapperAgeMsMax) return recent.wrapper
  const { tag, seenAt, account, readOnly, roots, home, image } = tranche.submission
  const isOutbound = tranche.submission.mayConnect && sandbox.outbound
  const guest = tranche.submission.guest && {
    network: isOutbound ? ('outbound' as const) : ('loopback' as const),
    directory: launcher.namesDirectory,
  }
  const task = { directory, seenAt, account, readOnly, roots, home, image, guest }
  try {
    const argv = [...sandboxArguments(sandbox, task), ...streamArguments(task)]
    argv.splice(argv.indexOf('bwrap') + 1, 0, '--json-status-fd', String(sandboxStatusFd))
    launcher.recent = { tag, parent, wrapper: shellText(argv, directory), builtMs: nowMs }
    return launcher.recent.wrapper
  } catch (error) {
    // [FAIL-10] An error of the file system fails the start of this task, as one of bubblewrap does.
    const failing = ['/bin/sh', '-c', 'printf "%s\\n" "$0" >&2; exit 1', messageOf(error)]
    return shellText(failing, directory)
  }
}

function copyCommandOf({ inputTree, hasLargeInputs, account }: Submission): string | undefined {
  return inputTree || hasLargeInputs ? copyInputs(accountArguments(account)) : undefined
}

/**
 * Returns shell text in which the task's directory and its parent are variables. One supervisor can
 * start all tasks that produce the same text.
 */
function shellText(argv: readonly string[], directory: string): string {
  const quoted = (text: string): string =>
    text.split(dirname(directory)).map(quotedWord).join('"${directory%/*}"')
  return argv.map((word) => word.split(directory).map(quoted).join('"$directory"')).join(' ')
}

function poolOf(launcher: Launcher, task: Task, wrapper: string): string {
  const { wrappers } = launcher
  if (wrappers.last !== wrapper) {
    wrappers.last = wrapper
    wrappers.count += 1
  }
  return `${task.tranche.pool}.${wrappers.count}`
}

/** Wraps a program whose name contains `=`, which env(1) would parse as a variable assignment. */
function escapeAssignment(command: readonly string[]): readonly string[] {
  return command[0]?.includes('=') ? ['/bin/sh', '-c', 'exec "$@"', 'sh', ...command] : command
}
