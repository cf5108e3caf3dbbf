// Tracks the last period in which the driver could not query the scheduler. Pure.
//
// A scheduler that was down records its own return as the end of the jobs that finished meanwhile,
// and may report that they exceeded their time limit. The task's end record then takes precedence.
// A task can forge that record, so it is trusted only as far back as the outage.

import type { BatchRow } from './dialect.ts'

export interface Outage {
  /** Last response before the outage; 0 if the daemon has started since. */
  readonly fromEpochMs: number
  /** First response after the outage; Infinity while it lasts. */
  readonly untilEpochMs: number
  readonly respondedEpochMs: number
}

/** Time for nodes to report finished jobs after an outage. Slurm's nodes retry every 15 s. */
const catchUpMs = 60_000

/** The scheduler may have been down together with the daemon, as in a reboot of the head node. */
export function outageAtStart(nowEpochMs: number): Outage {
  return { fromEpochMs: 0, untilEpochMs: nowEpochMs, respondedEpochMs: 0 }
}

export function afterFailure(outage: Outage): Outage {
  const { fromEpochMs, untilEpochMs, respondedEpochMs } = outage
  const isContinued = respondedEpochMs < untilEpochMs + catchUpMs
  return {
    fromEpochMs: isContinued ? fromEpochMs : respondedEpochMs,
    untilEpochMs: Infinity,
    respondedEpochMs,
  }
}

export function afterResponse(outage: Outage, nowEpochMs: number): Outage {
  const untilEpochMs = Math.min(outage.untilEpochMs, nowEpochMs)
  return { ...outage, untilEpochMs, respondedEpochMs: nowEpochMs }
}

/** Marks the rows whose end time may be that of the scheduler's return. */
export function markLateEnds(
  rows: readonly BatchRow[],
  { fromEpochMs, untilEpochMs }: Outage,
): BatchRow[] {
  return rows.map((row) =>
    row.endEpochMs > fromEpochMs && row.endEpochMs < untilEpochMs + catchUpMs
      ? { ...row, outageFromEpochMs: fromEpochMs }
      : row,
  )
}
