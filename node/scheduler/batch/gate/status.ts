// Determines the state of a copy that has not passed its gate [COPY-2].
//
// Invariants: a task cannot have started before the driver recorded the opening of its gate. After
// that it can forge its records, so it counts as waiting for at most another minute.

import { quickMsMax } from '../../../../protocol/rules/jobs/failures.ts'
import type { TaskStatus } from '../../driver.ts'
import { endedAtGate } from '../../gate.ts'
import { readRecord, readStart, refreshRecords } from '../../processes/task-records.ts'
import type { BatchRow } from '../dialect.ts'
import { noDirectoryCode } from '../job-script.ts'

export interface Gate {
  /** Undefined while it is closed. */
  openedEpochMs?: number | undefined
}

interface GatedTask {
  readonly base: string
  readonly gate?: Gate
  readonly status: TaskStatus
  readonly cancelled: boolean
  readonly stuck: string | undefined
}

/** Returns undefined if the rules for other tasks apply. `row` is the result of `rowAfterGate`. */
export function statusBeforeGate(
  { base, gate, status, cancelled, stuck }: GatedTask,
  row: BatchRow | undefined,
  nowEpochMs: number,
): TaskStatus | undefined {
  if (!gate || status.kind !== 'queued' || stuck !== undefined) return undefined
  if (row?.phase === 'queued' || row?.phase === 'held' || row?.phase === 'stuck') return undefined
  refreshRecords(base)
  const start = readStart(base).kind
  if (start === 'claimed') return undefined
  const hasExpired = start === 'cancelled'
  if (!row) return hasExpired ? endedAtGate(nowEpochMs, cancelled) : undefined
  const { openedEpochMs = Infinity } = gate
  const isActive = row.phase === 'running' || row.phase === 'suspended'
  const untilEpochMs = (!isActive && row.endEpochMs) || nowEpochMs
  if (untilEpochMs > Math.max(openedEpochMs, row.startEpochMs) + quickMsMax) return undefined
  if (isActive) {
    const isAtGate = row.phase === 'running' && !hasExpired && hasReachedGate(base)
    return { kind: 'queued', ...(isAtGate && { isAtGate }) }
  }
  if (row.phase === 'exited' && row.exitCode === noDirectoryCode) return undefined
  // Behind an open gate, the start record may exist without being visible yet.
  if (openedEpochMs < Infinity && !hasExpired && !cancelled) return undefined
  return endedAtGate(untilEpochMs, cancelled)
}

/** Excludes the wait at the gate from the job's run time. */
export function rowAfterGate(row: BatchRow, { openedEpochMs = 0 }: Gate): BatchRow {
  if (row.startEpochMs === 0) return row
  return { ...row, startEpochMs: Math.max(row.startEpochMs, openedEpochMs) }
}

export function hasReachedGate(base: string): boolean {
  return readRecord(`${base}.gate`) !== undefined
}
