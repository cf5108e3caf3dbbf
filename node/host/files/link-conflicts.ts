// [FILE-6] Remembers which jobs could not work with links, so that their next runs get copies.

import { dayMs } from '../../../protocol/base/units.ts'
import { BoundedMap } from '../../system/bounded-map.ts'
import { clock } from '../../system/clock.ts'

interface LinkConflicts {
  add(user: string, jobName: string): void
  has(user: string, jobName: string): boolean
}

const lifetimeMs = 7 * dayMs
/** A task can feign a conflict, and its run is free. With this many, all jobs of its user get copies. */
const namesPerUserMax = 8
const usersMax = 10_000

export function openLinkConflicts(now = () => clock.monotonicMs()): LinkConflicts {
  const byUser = new BoundedMap<string, { name: string; atMs: number }[]>(usersMax)
  const recentOf = (user: string) =>
    byUser.get(user)?.filter(({ atMs }) => now() - atMs < lifetimeMs) ?? []
  return {
    add(user, name) {
      const others = recentOf(user).filter((one) => one.name !== name)
      byUser.refresh(user, [...others, { name, atMs: now() }].slice(-namesPerUserMax))
    },
    has(user, name) {
      const recent = recentOf(user)
      return recent.length === namesPerUserMax || recent.some((one) => one.name === name)
    },
  }
}
