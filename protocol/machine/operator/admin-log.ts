// Records administrative actions and who performed them in the admin log.

import type { EventOf } from '../model/events.ts'
import { provenNow } from '../model/time-doubt.ts'
import type { Turn } from '../model/turn.ts'
import type { AdminAction } from '../model/user-records.ts'

const retentionMs = 400 * 86_400_000
export const adminLogEntriesMax = 10_000
/** The share of tokens in a full log, so that a portal cannot displace all other entries. */
export const tokenEntriesMax = 2_000

/** Appends an entry, and deletes the oldest entries beyond the age and count limits. */
export function onAdminAction({ view, now, doubt }: Turn, event: EventOf<'acted'>): void {
  const { who, what, entry, byToken } = event
  const time = String(now).padStart(15, '0')
  let number = 0
  while (view.get('acts', `${time}/${number}`)) number++
  view.put('acts', `${time}/${number}`, {
    epochMs: now,
    who,
    what,
    ...(entry !== undefined && { entry }),
    ...(byToken && { byToken }),
  })
  for (const [key] of view.upTo('acts', provenNow({ now, doubt }) - retentionMs - 1, timeOf))
    view.remove('acts', key)
  const excess = view.count('acts') - adminLogEntriesMax
  if (excess <= 0) return
  const all = Array.from(view.entries('acts'))
  const ofTokens = all.filter(([, action]) => action.byToken)
  const keys = (ofTokens.length > tokenEntriesMax ? ofTokens : all)
    .map(([key]) => key)
    .sort((a, b) => (a < b ? -1 : 1))
  for (const key of keys.slice(0, excess)) view.remove('acts', key)
}

function timeOf({ epochMs }: AdminAction): number {
  return epochMs
}
