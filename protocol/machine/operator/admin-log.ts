// Records administrative actions and who performed them in the admin log.

import type { EventOf } from '../model/events.ts'
import type { Turn } from '../model/turn.ts'

const retentionMs = 400 * 86_400_000
export const adminLogEntriesMax = 10_000

/** Appends an entry, and deletes the oldest entries beyond the age and count limits. */
export function onAdminAction({ view, now }: Turn, { who, what, entry }: EventOf<'acted'>): void {
  const time = String(now).padStart(15, '0')
  let number = 0
  while (view.get('acts', `${time}/${number}`)) number++
  view.put('acts', `${time}/${number}`, {
    epochMs: now,
    who,
    what,
    ...(entry !== undefined && { entry }),
  })
  const all = [...view.entries('acts')].toSorted(([a], [b]) => (a < b ? -1 : 1))
  for (const [at, [key, { epochMs }]] of all.entries()) {
    if (now - epochMs > retentionMs || all.length - at > adminLogEntriesMax)
      view.remove('acts', key)
  }
}
