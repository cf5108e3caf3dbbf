// Determines the state of a task from its records and the process table. This is the only place
// that declares a task lost.
//
// Invariant: `lost` requires proof. Either the machine has rebooted since the supervisor claimed
// the task, or the supervisor process no longer exists and there is still no end record afterward.
// The remaining processes of such a supervisor are killed before the task is reported, so that they
// cannot run concurrently with a retry.

import type { EndedTask } from '../driver.ts'
import { isAlive, killSession } from '../processes/process-table.ts'
import { setupFailure, wasUntraceable, whyNotStarted } from '../processes/setup-failure.ts'
import { findClaimer } from '../processes/supervisor.ts'
import {
  readEnd,
  readRecord,
  readStart,
  recordLost,
  reportedStart,
  type EndRecord,
  type StartRecord,
} from '../processes/task-records.ts'

/** The exit codes of bubblewrap and of the programs before it. */
const setupCodes = [1, 125, 126, 127]

type Paths = Readonly<Record<'base' | 'directory', string>>

type InspectedState =
  | { readonly kind: 'absent' }
  | {
      readonly kind: 'running'
      /** Process ID of the supervisor. */
      readonly pid: number
      readonly born: number
      readonly startedEpochMs: number
    }
  | EndedTask

/**
 * Returns the state of a task. `base` is the path of its records, and `boot` is the current boot
 * ID. `bookedEpochMs` is the start time of a rental.
 */
export function inspect(task: Paths, boot: string, bookedEpochMs?: number): InspectedState {
  const recorded = recordedState(task.base, boot)
  const state = (recorded.kind === 'ended' && startFailure(task, recorded)) || recorded
  if (state.kind === 'absent') return state
  const startedEpochMs = reportedStart(state.startedEpochMs, bookedEpochMs)
  if (state.kind === 'running') return { ...state, startedEpochMs }
  return { ...state, startedEpochMs, endedEpochMs: Math.max(startedEpochMs, state.endedEpochMs) }
}

/** [FAIL-10] bubblewrap records an exit code only if it has started the command. */
function startFailure({ base, directory }: Paths, ended: EndedTask): EndedTask | undefined {
  if (ended.how !== 'exited' || !setupCodes.includes(ended.exitCode)) return undefined
  if (wasUntraceable(directory, ended)) {
    return setupFailure(ended, `cannot start: ${whyNotStarted(directory, ended)}`)
  }
  const status = readRecord(`${base}.sandbox`)
  if (!status || status.text.includes('"exit-code"')) return undefined
  return setupFailure(ended, `cannot start the sandbox: ${whyNotStarted(directory, ended)}`)
}

function recordedState(base: string, boot: string): InspectedState {
  // Read the end record first: if it exists, the start record is complete.
  const end = readEnd(base)
  const start = readStart(base)
  if (start.kind === 'absent') return start
  if (start.kind === 'cancelled') return neverStarted(start.epochMs)
  if (end) return endedTask(start, end)
  if (start.kind === 'torn') {
    const claimer = findClaimer(base)
    if (claimer) {
      const { pid, born } = claimer
      return { kind: 'running', pid, born, startedEpochMs: start.epochMs }
    }
    // The record may have been completed during the search for its writer.
    if (readStart(base).kind !== 'torn') return recordedState(base, boot)
  } else if (start.kind === 'started' && start.boot === boot) {
    const { pid, born, epochMs } = start
    if (isAlive(pid, born)) return { kind: 'running', pid, born, startedEpochMs: epochMs }
    killSession(pid, born)
  }
  // The supervisor may have written the end record between the record check and the process check.
  const meanwhile = readEnd(base)
  if (meanwhile) return endedTask(readStart(base), meanwhile)
  recordLost(base)
  const lost = readEnd(base)
  const endedEpochMs = lost?.epochMs ?? start.epochMs
  return { kind: 'ended', how: 'lost', exitCode: -1, startedEpochMs: start.epochMs, endedEpochMs }
}

function endedTask(start: StartRecord, end: EndRecord): EndedTask {
  const { how, exitCode, durationMs, cpuMs, epochMs } = end
  if (how === 'lost') {
    const startedEpochMs = start.kind === 'absent' ? epochMs : Math.min(start.epochMs, epochMs)
    return { kind: 'ended', how, exitCode, startedEpochMs, endedEpochMs: epochMs }
  }
  const startedEpochMs = epochMs - durationMs
  const before = start.kind === 'started' ? start.cpuMsBefore : 0
  return {
    kind: 'ended',
    how,
    exitCode,
    startedEpochMs,
    endedEpochMs: epochMs,
    cpuMs: cpuMs - before,
    ...(how === 'stopped' && { words: 'preempted by a job of the site' }),
  }
}

function neverStarted(epochMs: number): EndedTask {
  return {
    kind: 'ended',
    how: 'cancelled',
    exitCode: -1,
    startedEpochMs: epochMs,
    endedEpochMs: epochMs,
  }
}
