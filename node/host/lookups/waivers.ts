// [HOST-7] Limits the work that a host gives away. A task can spoil its own run on purpose.

import { dayMs } from '../../../protocol/base/units.ts'
import { BoundedMap } from '../../system/bounded-map.ts'
import { clock } from '../../system/clock.ts'

export interface Waivers {
  /** Returns whether a run of this size is free of charge, and counts it if so. */
  grant(owner: { readonly home: string; readonly user: string }, coreSeconds: number): boolean
}

/** For each day. A home chooses the names of its users, so it has a limit too. */
const coreSecondsMax = { user: 250 * 3_600, home: 1_000 * 3_600 }
const homesMax = 10_000
const usersPerHomeMax = 1_000

export function openWaivers(now = () => clock.monotonicMs()): Waivers {
  const byHome = new BoundedMap<string, { sinceMs: number; users: Map<string, number> }>(homesMax)
  return {
    grant({ home, user }, coreSeconds) {
      const known = byHome.get(home)
      const day =
        known && now() - known.sinceMs < dayMs
          ? known
          : { sinceMs: now(), users: new Map<string, number>() }
      const own = (day.users.get(user) ?? 0) + coreSeconds
      const all = [...day.users.values()].reduce((sum, one) => sum + one, coreSeconds)
      const isCrowded = !day.users.has(user) && day.users.size >= usersPerHomeMax
      if (own > coreSecondsMax.user || all > coreSecondsMax.home || isCrowded) return false
      day.users.set(user, own)
      byHome.refresh(home, day)
      return true
    },
  }
}
