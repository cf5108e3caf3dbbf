// Reduces the number of calls to a batch scheduler. Task starts and exits are detected from their
// records, so the periodic query can be infrequent. Capacity queries for several queues share
// commands.
//
// Invariant: a record only triggers a hint. The query still determines the state of a task.

import { existsSync } from 'node:fs'
import { clock } from '../../system/clock.ts'
import { readEnd, readStart, refreshRecords } from '../processes/task-records.ts'
import type { BatchShell } from './dialect.ts'
import { hasReachedGate } from './gate/status.ts'
import type { BatchTask } from './task-state.ts'
import type { Session, Tranche } from './tranches.ts'

const checkMs = 500
/** Additional tasks are checked in later rounds. */
const tasksPerCheck = 128
/**
 * The scheduler reports an exit slightly after the record appears, so hints are repeated. They are
 * limited because a task can forge its record.
 */
const hintsPerState = 4
/** Smaller tranches cause no urgent hints, so that these add at most one query per eight tasks. */
const urgentTasksMin = 8 * hintsPerState

/**
 * Calls `hint` whenever a task's records are ahead of its status, until the session stops. Polls,
 * because file watches do not report a compute node's writes to a shared file system. The hint
 * is urgent if a whole tranche has finished, because its slots are then idle until the next query.
 */
export function watchRecords(
  { tranches, stopping }: Pick<Session, 'tranches' | 'stopping'>,
  hint: (isUrgent: boolean) => void,
): void {
  const hinted = new WeakMap<BatchTask, { readonly state: string; readonly times: number }>()
  let turn = 0
  const needsHint = (task: BatchTask): boolean => {
    const { status } = task
    const state = status.kind === 'queued' && status.isAtGate ? 'gate' : status.kind
    const before = hinted.get(task)
    const times = before?.state === state ? before.times : 0
    if (times >= hintsPerState || !isAhead(task)) return false
    hinted.set(task, { state, times: times + 1 })
    return true
  }
  const urged = new WeakMap<Tranche, number>()
  const needsUrgentHint = (tranche: Tranche): boolean => {
    const times = urged.get(tranche) ?? 0
    if (times >= hintsPerState || tranche.tasks.length < urgentTasksMin) return false
    const open = tranche.tasks.filter(({ status }) => status.kind !== 'ended')
    if (open.length === 0 || !open.every(hasEndRecord)) return false
    urged.set(tranche, times + 1)
    return true
  }
  const timer = clock.every(checkMs, () => {
    const tasks = [...tranches.values()].flatMap((one) =>
      one.jobId === undefined ? [] : one.tasks,
    )
    turn++
    // Check each state separately, so that a long queue does not delay detecting finished tasks.
    const groups = Map.groupBy(
      tasks.filter(({ status }) => status.kind !== 'ended'),
      ({ status, gate }) => (status.kind === 'queued' && gate ? 'copy' : status.kind),
    )
    const checked = [...groups.values()].flatMap((some) => {
      const first = (turn % Math.max(1, Math.ceil(some.length / tasksPerCheck))) * tasksPerCheck
      return some.slice(first, first + tasksPerCheck)
    })
    const isUrgent = [...tranches.values()].filter(needsUrgentHint).length > 0
    if (checked.filter(needsHint).length > 0 || isUrgent) hint(isUrgent)
  })
  stopping.signal.addEventListener('abort', () => timer.stop(), { once: true })
}

function hasEndRecord({ base }: BatchTask): boolean {
  return existsSync(`${base}.end`)
}

function isAhead({ base, status, gate }: BatchTask): boolean {
  try {
    refreshRecords(base)
    if (status.kind !== 'queued') return !!readEnd(base)
    const start = readStart(base).kind
    if (!gate || start === 'claimed') return start === 'claimed'
    return start === 'cancelled' || (!status.isAtGate && hasReachedGate(base))
  } catch {
    // The periodic query reports unreadable records.
    return false
  }
}

/** Returns a shell for one round of queries that runs identical commands only once. */
export function memoizingShell(shell: BatchShell): BatchShell {
  const once = <Input, Result>(run: (input: Input, signal: AbortSignal) => Promise<Result>) => {
    const results = new Map<string, Promise<Result>>()
    return (input: Input, signal: AbortSignal): Promise<Result> => {
      const name = JSON.stringify(input)
      const result = results.get(name) ?? run(input, signal)
      results.set(name, result)
      return result
    }
  }
  return { ...shell, run: once(shell.run.bind(shell)), output: once(shell.output.bind(shell)) }
}
