// Writes down what was done for the whole site, and by whom.

import type { EventOf } from '../model/events.ts'
import type { Turn } from '../model/turn.ts'

const keptMs = 400 * 86_400_000
export const actsMax = 10_000

/** The oldest go when they are too old, or too many. */
export function onActed({ view, now }: Turn, { who, what, entry }: EventOf<'acted'>): void {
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
    if (now - epochMs > keptMs || all.length - at > actsMax) view.remove('acts', key)
  }
}
