// Saves calls to a batch scheduler. Starts and ends of tasks are found in their records, so the
// regular query can be rare. The capacity of several queues is read with shared commands.
//
// Invariant: a record only causes a hint. The query still decides the state of a task.

import { closeSync, constants, openSync } from 'node:fs'
import { dirname } from 'node:path'
import { clock } from '../../system/clock.ts'
import { readEnd, readStart } from '../processes/task-records.ts'
import type { BatchShell } from './dialect.ts'
import type { BatchTask } from './task-state.ts'
import type { Session } from './tranches.ts'

const checkMs = 500
/** Further tasks are checked in turn. */
const tasksPerCheck = 128
/** The scheduler shows an end a little after the record. A task can also forge its record. */
const hintsPerState = 4

/**
 * Calls `hint` when the records of a task are ahead of its status, until the session stops. File
 * watches do not report what a compute node writes to a shared file system.
 */
export function watchRecords(
  { tranches, stopping }: Pick<Session, 'tranches' | 'stopping'>,
  hint: () => void,
): void {
  const hinted = new WeakMap<BatchTask, { readonly state: string; readonly times: number }>()
  let turn = 0
  const needsHint = (task: BatchTask): boolean => {
    const state = task.status.kind
    const before = hinted.get(task)
    const times = before?.state === state ? before.times : 0
    if (times >= hintsPerState || !isAhead(task)) return false
    hinted.set(task, { state, times: times + 1 })
    return true
  }
  const timer = clock.every(checkMs, () => {
    const tasks = [...tranches.values()].flatMap((one) =>
      one.jobId === undefined ? [] : one.tasks,
    )
    turn++
    // Separately, so that a long queue does not delay the ends of running tasks.
    const checked = ['running', 'queued'].flatMap((kind) => {
      const some = tasks.filter(({ status }) => status.kind === kind)
      const first = (turn % Math.max(1, Math.ceil(some.length / tasksPerCheck))) * tasksPerCheck
      return some.slice(first, first + tasksPerCheck)
    })
    if (checked.filter(needsHint).length > 0) hint()
  })
  stopping.signal.addEventListener('abort', () => timer.stop(), { once: true })
}

function isAhead({ base, status }: BatchTask): boolean {
  try {
    // NFS caches that a name is missing until its directory is opened again.
    const { O_RDONLY, O_DIRECTORY, O_NOFOLLOW } = constants
    closeSync(openSync(dirname(base), O_RDONLY | O_DIRECTORY | O_NOFOLLOW))
    return status.kind === 'queued' ? readStart(base).kind === 'claimed' : !!readEnd(base)
  } catch {
    // The regular query reports a record that cannot be read.
    return false
  }
}

/** A shell for one round of queries, in which equal commands run once. */
export function sharingAnswers(shell: BatchShell): BatchShell {
  const once = <Ask, Answer>(run: (ask: Ask, signal: AbortSignal) => Promise<Answer>) => {
    const answers = new Map<string, Promise<Answer>>()
    return (ask: Ask, signal: AbortSignal): Promise<Answer> => {
      const name = JSON.stringify(ask)
      const answer = answers.get(name) ?? run(ask, signal)
      answers.set(name, answer)
      return answer
    }
  }
  return { ...shell, run: once(shell.run.bind(shell)), ask: once(shell.ask.bind(shell)) }
}
