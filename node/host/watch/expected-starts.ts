// [RUN-17] Selects which of the scheduler's start estimates are reported to homes. Schedulers revise
// them in every cycle, so only the earliest of each tranche is reported, after a large change.

import { minuteMs } from '../../../protocol/base/units.ts'
import type { Observation } from '../../scheduler/driver.ts'

/** By tag. */
export type ExpectedStarts = ReadonlyMap<
  string,
  { readonly task: number; readonly epochMs: number }
>

const changeMsMin = 2 * minuteMs
/** Slurm assumes a year for a job without a time limit. */
const horizonMs = 180 * 24 * 60 * minuteMs

export function expectedStarts(
  reported: ExpectedStarts,
  tasks: readonly Observation[],
  nowEpochMs: number,
): ExpectedStarts {
  const starts = new Map<string, { task: number; epochMs: number }>()
  const stillQueued = new Set<string>()
  for (const { tag, taskIndex: task, status, isRental } of tasks) {
    if (status.kind !== 'queued' || status.held || isRental) continue
    if (reported.get(tag)?.task === task) stillQueued.add(tag)
    const { startsEpochMs: epochMs = 0 } = status
    const earliest = starts.get(tag)?.epochMs ?? nowEpochMs + horizonMs
    if (epochMs > nowEpochMs && epochMs < earliest) starts.set(tag, { task, epochMs })
  }
  for (const [tag, { epochMs }] of starts) {
    const old = stillQueued.has(tag) ? reported.get(tag) : undefined
    const toleranceMs = Math.max(changeMsMin, (epochMs - nowEpochMs) / 10)
    if (old && Math.abs(old.epochMs - epochMs) < toleranceMs) starts.set(tag, old)
    else if (!old && epochMs - nowEpochMs < minuteMs) starts.delete(tag)
  }
  return starts
}
