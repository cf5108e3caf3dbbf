// Holds, suspends, resumes and signals tasks of the embedded executor.
//
// Invariants: a signal is sent to every process that a task has started, but not to the supervisor
// or the sandbox, which it would terminate. The walltime of a suspended task continues to elapse.

import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import { clock } from '../../system/clock.ts'
import type { ControlAction, ControlRefusal } from '../driver.ts'
import { readProcess, sendSignal } from '../processes/process-table.ts'
import { commandsOf } from '../processes/task-processes.ts'
import { hold, release, setSuspended, type Task, type TaskQueue } from './queue.ts'

/** Signaling is repeated, because a process may fork while the others are being stopped. */
const roundsMax = 8
/** Poll interval while waiting for a new supervisor to start its command. */
const startingMs = 20
const startingTries = 250

/**
 * Applies the action to the queue. The caller then persists the held and suspended tasks, and calls
 * `afterwards`.
 */
export function control(
  taskQueue: TaskQueue,
  tasks: readonly Task[],
  action: ControlAction,
): Outcome<{ afterwards(): Promise<void> }, ControlRefusal> {
  const nothing = { afterwards: () => Promise.resolve() }
  // Includes tasks whose supervisor is still starting. The action waits for it.
  const running = tasks.filter(({ status }) => status.kind === 'running')
  switch (action.kind) {
    case 'hold':
      for (const task of tasks) hold(taskQueue, task)
      return ok(nothing)
    case 'release':
      for (const task of tasks) release(taskQueue, task)
      return ok(nothing)
    case 'requeue':
      return refuse({
        reason: 'unable',
        words: 'the embedded executor cannot requeue a task; resubmit it',
      })
    default: {
      if (running.length === 0 && tasks.some(({ status }) => status.kind !== 'ended')) {
        return refuse({ reason: 'state', words: `cannot ${action.kind}: no task is running` })
      }
      if (action.kind === 'signal') return ok({ afterwards: () => signalAll(running, action.name) })
      const isSuspended = action.kind === 'suspend'
      for (const task of running) setSuspended(task, isSuspended)
      return ok({ afterwards: () => applySuspension(running, isSuspended) })
    }
  }
}

async function signalAll(tasks: readonly Task[], name: string): Promise<void> {
  for (const task of tasks) {
    for (const one of await awaitProcesses(task)) sendSignal(one, `SIG${name}` as NodeJS.Signals)
  }
}

/** Suspends or resumes running tasks. Idempotent, because it is called again after a restart. */
export async function applySuspension(tasks: readonly Task[], isSuspended: boolean): Promise<void> {
  for (const task of tasks) {
    const done = new Set<number>()
    await awaitProcesses(task)
    // The opposite action may have been requested in the meantime.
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

/** Waits until a task has processes, and returns them. A newly started supervisor has none yet. */
export async function awaitProcesses(task: Task): Promise<readonly number[]> {
  let tries = 0
  while (tries < startingTries) {
    const { pid, status } = task
    const found = processesOf(task)
    const isOver = status.kind !== 'running' || (pid !== undefined && !readProcess(pid))
    if (found.length > 0 || isOver) return found
    // Without a process ID, the task is waiting for the starter, which always reports the outcome.
    if (pid !== undefined) tries += 1
    await clock.sleep(startingMs)
  }
  return []
}

function processesOf({ pid, base }: Task): number[] {
  return pid === undefined ? [] : commandsOf(pid, base)
}
