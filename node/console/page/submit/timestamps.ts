// Converts times entered in the user's time zone to the timestamps that are sent to the site.

import type { DraftJob, LocalTime, Members } from '../../../../protocol/api/drafts.ts'
import { epochMsOf, timeConstraints } from '../../../../protocol/scripts/job-times.ts'
import type { BeginOption } from '../../../../protocol/scripts/options/job-options.ts'
import { localZone } from '../../../system/local-zone.ts'
import { Refused } from '../shared/session.ts'

/** @throws Refused if a time is in the past */
export function withTimestamps(
  { document, wishes, moments }: DraftJob,
  now: number,
): { readonly document: Members; readonly wishes: Members } {
  const { begin_ms: begin, deadline_ms: deadline, start_by_ms: startBy } = moments
  const clock = { nowEpochMs: now, zone: localZone }
  const times = timeConstraints(
    {
      ...(deadline && { deadline: optionOf(deadline) }),
      ...(startBy && { startBy: optionOf(startBy) }),
    },
    clock,
  )
  if (!times.ok) {
    const what = times.refusal.option.replace('-', ' ')
    throw new Refused('too_late', `${what}: the time is in the past; expected a future time`)
  }
  return {
    document: { ...document, ...(begin && { begin_ms: epochMsOf(optionOf(begin), clock) }) },
    wishes: { ...wishes, ...times.value },
  }
}

function optionOf(time: LocalTime): BeginOption {
  if ('inSeconds' in time) return { kind: 'in', seconds: time.inSeconds }
  if ('zoned' in time) return time.zoned
  const [year, month, day, hour, minute, second] = time.at
  return { kind: 'at', year, month, day, hour, minute, second }
}
