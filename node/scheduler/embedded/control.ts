// Holds, suspends, resumes and signals tasks of the embedded executor.
//
// Invariants: a signal reaches every process that a task has started. It does not reach the
// supervisor or the sandbox, which would die of it. The walltime of a suspended task runs on.

import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import { clock } from '../../system/clock.ts'
import type { ControlRefusal, ControlVerb } from '../driver.ts'
import { readProcess, sendSignal } from '../processes/process-table.ts'
import { commandsOf } from '../processes/task-processes.ts'
import { hold, release, setSuspended, type Task, type TaskQueue } from './queue.ts'

/** Repeated, because a process may fork while the others are being stopped. */
const roundsMax = 8
/** Between the start of a supervisor and that of the command. */
const startingMs = 20
const startingTries = 250

/**
 * Changes the queue. The caller then stores which tasks are held and suspended, and calls
 * `afterwards`.
 */
export function control(
  taskQueue: TaskQueue,
  tasks: readonly Task[],
  verb: ControlVerb,
): Outcome<{ afterwards(): Promise<void> }, ControlRefusal> {
  const nothing = { afterwards: () => Promise.resolve() }
  // Includes tasks whose supervisor is only being started. The change waits for it.
  const running = tasks.filter(({ status }) => status.kind === 'running')
  switch (verb.kind) {
    case 'hold':
      for (const task of tasks) hold(taskQueue, task)
      return ok(nothing)
    case 'release':
      for (const task of tasks) release(taskQueue, task)
      return ok(nothing)
    case 'requeue':
      return refuse({ reason: 'unable', words: 'a task is started once here; submit it again' })
    default: {
      if (running.length === 0 && tasks.some(({ status }) => status.kind !== 'ended')) {
        return refuse({ reason: 'state', words: `${verb.kind}: expected running tasks, none runs` })
      }
      if (verb.kind === 'signal') return ok({ afterwards: () => signalAll(running, verb.name) })
      const isSuspended = verb.kind === 'suspend'
      for (const task of running) setSuspended(task, isSuspended)
      return ok({ afterwards: () => applySuspension(running, isSuspended) })
    }
  }
}

async function signalAll(tasks: readonly Task[], name: string): Promise<void> {
  for (const task of tasks) {
    for (const one of await startedBy(task)) sendSignal(one, `SIG${name}` as NodeJS.Signals)
  }
}

/**
 * Suspends or resumes running tasks. It is called again after a restart: doing it twice changes
 * nothing.
 */
export async function applySuspension(tasks: readonly Task[], isSuspended: boolean): Promise<void> {
  for (const task of tasks) {
    const done = new Set<number>()
    await startedBy(task)
    // The opposite may have been asked for in the meantime.
    const { status } = task
    if (status.kind !== 'running' || (status.suspended === true) !== isSuspended) continue
    for (let round = 0; round < roundsMax; round++) {
      const fresh = processesOf(task).filter((one) => !done.has(one))
      for (const one of fresh) {
        sendSignal(one, isSuspended ? 'SIGSTOP' : 'SIGCONT')
        done.add(one)
      }
      if (fresh.length === 0) break
    }
  }
}

/** The processes of a task, once there are any. A supervisor that has just started has none. */
export async function startedBy(task: Task): Promise<readonly number[]> {
  let tries = 0
  while (tries < startingTries) {
    const { pid, status } = task
    const found = processesOf(task)
    const isOver = status.kind !== 'running' || (pid !== undefined && !readProcess(pid))
    if (found.length > 0 || isOver) return found
    // Before that, the task waits for its starter, which always reports the outcome.
    if (pid !== undefined) tries += 1
    await clock.sleep(startingMs)
  }
  return []
}

function processesOf({ pid, base }: Task): number[] {
  return pid === undefined ? [] : commandsOf(pid, base)
}
