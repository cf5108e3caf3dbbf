// Finds the state of a task from its records and the process table. Only here a task is declared
// lost.
//
// Invariant: `lost` needs proof. Either the machine has restarted since the supervisor claimed the
// task. Or no process is the supervisor, and afterwards there is still no end record. What such a
// supervisor left running is killed before the task is reported, so that it cannot run beside its
// successor.

import type { EndedTask } from '../driver.ts'
import { isAlive, killSession } from '../processes/process-table.ts'
import { findClaimer } from '../processes/supervisor.ts'
import {
  readEnd,
  readStart,
  recordLost,
  type EndRecord,
  type StartRecord,
} from '../processes/task-records.ts'

export type Found =
  | { readonly kind: 'absent' }
  | {
      readonly kind: 'running'
      /** The process id of the supervisor. */
      readonly pid: number
      readonly born: number
      readonly startedEpochMs: number
    }
  | EndedTask

/** `base` is the path of the task's records, `boot` the machine's present boot id. */
export function inspect(base: string, boot: string): Found {
  // In this order: when there is an end record, the start record is complete.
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
    // The record may have been completed while we looked for the process that writes it.
    if (readStart(base).kind !== 'torn') return inspect(base, boot)
  } else if (start.kind === 'started' && start.boot === boot) {
    const { pid, born, epochMs } = start
    if (isAlive(pid, born)) return { kind: 'running', pid, born, startedEpochMs: epochMs }
    killSession(pid, born)
  }
  // It may have written its end record between our look for the record and our look for the
  // process.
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
