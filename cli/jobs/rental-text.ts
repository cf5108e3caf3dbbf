// Formats the times of a rental.

import type { JobSummary } from '../../protocol/api/jobs.ts'
import { age, clockText } from '../base/output.ts'

/** Like `clockText`, with the seconds unless they are zero, because a rental starts on time. */
export function exactClockText(epochMs: number, nowEpochMs: number): string {
  const seconds = new Date(epochMs).getSeconds()
  const clock = clockText(epochMs, nowEpochMs)
  return seconds === 0 ? clock : `${clock}:${String(seconds).padStart(2, '0')}`
}

/** Appends `starts in 3h10m` or `25m left` to the note of a confirmed rental, which may be empty. */
export function withTimeLeft(
  note: string,
  rental: JobSummary['rental'],
  nowEpochMs: number,
): string {
  if (!rental?.confirmed || rental.failure || nowEpochMs >= rental.endEpochMs) return note
  const time =
    nowEpochMs < rental.startEpochMs
      ? `starts in ${age(nowEpochMs, rental.startEpochMs)}`
      : `${age(nowEpochMs, rental.endEpochMs)} left`
  return note === '' ? time : `${note}; ${time}`
}
