// Converts times entered in the user's time zone to the timestamps that are sent to the site.

import type { DraftJob, LocalTime, Value } from '../../../../protocol/api/drafts.ts'
import { Refused } from '../shared/session.ts'

export type Members = Readonly<Record<string, Value>>

/** @throws Refused if a time is in the past */
export function withTimestamps(
  { document, wishes, moments }: DraftJob,
  now: number,
): { readonly document: Members; readonly wishes: Members } {
  const { begin_ms: begin, ...others } = moments
  const times = Object.entries(others).map(([name, one]) => [name, timeOf(one, now)] as const)
  for (const [name, at] of times) {
    if (at > now) continue
    const what = name === 'deadline_ms' ? 'deadline' : 'start by'
    throw new Refused('too_late', `${what}: the time is in the past; expected a future time`)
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
