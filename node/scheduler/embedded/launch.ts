// Starts tasks of the embedded executor: writes the orders for their supervisors, and offers
// further tasks that a supervisor may begin by itself when its own has ended.
//
// Invariants: only the tasks that wait first are offered, so the order is the one in which the node
// would start them. A slot is never free between a task and the next. Until a supervisor takes an
// offered task, it waits in the queue as before.

import { accessSync, constants, mkdirSync, statSync } from 'node:fs'
import { basename, dirname, isAbsolute, join } from 'node:path'
import { clock } from '../../system/clock.ts'
import type { Limits } from '../processes/halt.ts'
import type { MemoryGroups } from '../processes/memory-groups.ts'
import { quote } from '../processes/quote.ts'
import {
  sandboxArguments,
  streamArguments,
  temporaryName,
  type SandboxOptions,
} from '../processes/sandbox.ts'
import type { Starter } from '../processes/starter.ts'
import { firstTask, nextTask, type SupervisedTask } from '../processes/supervisor.ts'
import { renamedForSandbox } from '../processes/task-variables.ts'
import { taskEnvironment } from '../tranche-store.ts'
import { setRunning, type Task, type TaskQueue } from './queue.ts'

export interface Launcher {
  readonly taskQueue: TaskQueue
  readonly starter: Starter
  readonly sandbox: SandboxOptions | undefined
  /** Variables that all tasks inherit. */
  readonly environment: Readonly<Record<string, string>>
  readonly graceSeconds: number
  readonly groups: MemoryGroups | undefined
  /** The newest arguments before a command, and how often they have changed. */
  readonly wrappers: { last: string; count: number }
  /** Tasks that are offered to supervisors. */
  readonly ahead: Set<Task>
  /** Called when a supervisor has taken one. */
  readonly onTaken: () => void
  /**
   * Called when a task's supervisor has finished it, could not be started, or can no longer report.
   */
  readonly onExit: (task: Task) => void
}

/** About as many short tasks as end while the node is busy with something else. */
const aheadMax = 64

/** Starts a task that the queue has as running. */
export function launch(launcher: Launcher, task: Task): void {
  const { sandbox, starter } = launcher
  const { submission } = task.tranche
  makeOwn(launcher, task)
  const own = taskEnvironment(submission, task.taskIndex)
  const { variables, prefix } = sandbox ? renamedForSandbox(own) : { variables: own, prefix: [] }
  const wrapper = wrapperOf(launcher, task)
  const command = [...prefix, ...noVariable(submission.command)]
  const settings = {
    streams: submission.account === undefined ? '.gridnode' : '',
    groups: launcher.groups,
    variables,
    wrapper,
    command:
      wrapper === '' ? asPath(command, own['PATH'] ?? launcher.environment['PATH']) : command,
  } as const
  task.tranche.orders++
  starter.start({
    pool: poolOf(launcher, task, wrapper),
    input: firstTask(settings, supervised(task)),
    limits: limitsOf(launcher, task),
    onStarted: (pid) => {
      if (task.status.kind === 'running') task.pid ??= pid
    },
    onExit() {
      task.tranche.orders--
      launcher.onExit(task)
    },
  })
}

/** Offers supervisors the tasks that wait first, as far as these are like their own. */
export function offerAhead(launcher: Launcher): void {
  const { taskQueue, ahead } = launcher
  const next = tasksAhead(taskQueue)
  const wanted = new Set(next)
  for (const task of ahead) {
    if (!wanted.has(task)) void recall(launcher, task)
  }
  if (ahead.size > aheadMax / 2) return
  for (const task of next) {
    if (!ahead.has(task)) offer(launcher, task)
  }
}

function tasksAhead({ waiting }: TaskQueue): Task[] {
  const tasks: Task[] = []
  let pool: string | undefined
  for (const tranche of waiting) {
    pool ??= tranche.pool
    if (tranche.pool !== pool) break
    for (const task of tranche.queued) {
      if (tasks.push(task) === aheadMax) return tasks
    }
  }
  return tasks
}

function offer(launcher: Launcher, task: Task): void {
  const { taskQueue, ahead } = launcher
  makeOwn(launcher, task)
  ahead.add(task)
  task.tranche.orders++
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
      task.tranche.orders--
      launcher.onExit(task)
    },
  })
}

/** Withdraws an offer. Afterwards the task runs, or it waits and only we can start it. */
export async function recall({ ahead }: Launcher, task: Task): Promise<void> {
  if (!ahead.has(task)) return
  const { handle } = task
  await handle?.withdraw()
  if (!ahead.delete(task)) return
  task.tranche.orders--
  if (task.handle === handle) task.handle = undefined
}

/** The limits of a task that began `agoMs` ago. */
export function limitsOf({ graceSeconds }: Launcher, task: Task, agoMs = 0): Limits {
  const { walltimeSeconds } = task.tranche.submission.resources
  const walltimeMs = Math.max(0, walltimeSeconds * 1_000 - agoMs)
  return { base: task.base, walltimeMs, graceMs: graceSeconds * 1_000 }
}

/** The name of the task's memory group. */
export function groupOf({ base }: Task): string {
  return basename(base)
}

function supervised({ tranche, taskIndex, directory }: Task): SupervisedTask {
  return { tag: tranche.submission.tag, taskIndex, directory }
}

/** Makes the task's own directories before its account can put links there. */
function makeOwn({ sandbox, groups }: Launcher, task: Task): void {
  const { tranche, directory } = task
  const { memoryBytesPerTask } = tranche.submission.resources
  if (memoryBytesPerTask > 0) groups?.add(groupOf(task), memoryBytesPerTask)
  if (tranche.submission.account !== undefined) return
  try {
    mkdirSync(join(directory, '.gridnode'), { recursive: true })
    if (sandbox) mkdirSync(join(directory, temporaryName), { recursive: true })
  } catch {
    // The supervisor will fail in the same way, and record that the task could not run in its
    // directory.
  }
}

/** The arguments for the sandbox and for the task's account. */
function wrapperOf({ sandbox }: Launcher, { tranche: { submission }, directory }: Task): string {
  if (!sandbox) return ''
  const { seenAt, account } = submission
  const task = { directory, seenAt, account }
  return shellText([...sandboxArguments(sandbox, task), ...streamArguments(task)], directory)
}

/**
 * Shell text in which a task's directory and the one above are variables. If the texts of two tasks
 * are the same, one supervisor can start both.
 */
function shellText(argv: readonly string[], directory: string): string {
  const quoted = (text: string): string =>
    text.split(dirname(directory)).map(quote).join('"${directory%/*}"')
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

/** Protects a program whose name contains `=`, which env(1) would take for a variable. */
function noVariable(command: readonly string[]): readonly string[] {
  return command[0]?.includes('=') ? ['/bin/sh', '-c', 'exec "$@"', 'sh', ...command] : command
}

/**
 * The command with its program's path. Without it, the supervisor's shell would run `exit` or
 * `kill` as its own command, and search for the others each time. env(1) runs a program that is not
 * found, and reports the error.
 */
function asPath([program = '', ...rest]: readonly string[], path = ''): readonly string[] {
  if (program.includes('/')) return [program, ...rest]
  const found = path
    .split(':')
    .filter(isAbsolute)
    .map((directory) => join(directory, program))
    .find(isProgram)
  return found === undefined ? ['/usr/bin/env', '--', program, ...rest] : [found, ...rest]
}

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return statSync(path).isFile()
  } catch {
    return false
  }
}
