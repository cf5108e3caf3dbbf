// Times that a person has written, by their own clock, as the moments that a site is told.

import type { DraftJob, LocalTime, Value } from '../../../http/api/drafts.ts'
import { Refused } from '../shared/session.ts'

export type Members = Readonly<Record<string, Value>>

/** @throws Refused for one that is over */
export function timed(
  { document, wishes, moments }: DraftJob,
  now: number,
): { readonly document: Members; readonly wishes: Members } {
  const { begin_ms: begin, ...others } = moments
  const times = Object.entries(others).map(([name, one]) => [name, timeOf(one, now)] as const)
  for (const [name, at] of times) {
    if (at > now) continue
    const what = name === 'deadline_ms' ? 'done by' : 'start by'
    throw new Refused('too_late', `${what}: that time is over; expected a time to come`)
  }
  return {
    document: { ...document, ...(begin && { begin_ms: timeOf(begin, now) }) },
    wishes: { ...wishes, ...Object.fromEntries(times) },
  }
}

function timeOf(time: LocalTime, now: number): number {
  if ('inSeconds' in time) return now + time.inSeconds * 1_000
  const [year, month, day, hour, minute, second] = time.at
  return new Date(year, month - 1, day, hour, minute, second).getTime()
}
