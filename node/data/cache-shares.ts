// [SPACE-6] Counts the cache entries that the tranches of each user pin. An entry counts once for a user.

import { shareOf } from '../../protocol/rules/jobs/users/share.ts'

interface CacheShares {
  /** Returns whether the owner may pin one more entry. `all` and `max` describe the whole cache. */
  admits(owner: string, entry: Entry, cache: { all: number; max: number }): boolean
  /** Adds an entry, or corrects its size. */
  set(owner: string, entry: Entry): void
  /** Removes these entries of the owner, or all. */
  delete(owner: string, names?: readonly string[]): void
}

interface Entry {
  readonly name: string
  readonly bytes: number
}

interface User {
  readonly id: string
  /** The names by owner, oldest owner first. */
  readonly owners: Map<string, Set<string>>
  readonly entries: Map<string, { bytes: number; owners: number }>
  bytes: number
}

export function createCacheShares(userOf: (owner: string) => string): CacheShares {
  const [users, byOwner] = [new Map<string, User>(), new Map<string, User>()]
  const find = (owner: string): User => {
    const id = byOwner.get(owner)?.id ?? userOf(owner)
    return users.get(id) ?? { id, owners: new Map(), entries: new Map(), bytes: 0 }
  }
  return {
    admits(owner, { name, bytes }, { all, max }) {
      const { owners, entries, bytes: own } = find(owner)
      const [oldest = owner] = owners.keys()
      if (oldest === owner || entries.has(name)) return true
      return own + bytes <= shareOf({ own, all: Math.max(all, own), max })
    },
    set(owner, { name, bytes }) {
      const user = find(owner)
      const names = user.owners.getOrInsert(owner, new Set())
      const known = user.entries.get(name) ?? { bytes: 0, owners: 0 }
      user.entries.set(name, { bytes, owners: known.owners + Number(!names.has(name)) })
      user.bytes += bytes - known.bytes
      names.add(name)
      users.set(user.id, user)
      byOwner.set(owner, user)
    },
    delete(owner, some) {
      const user = byOwner.get(owner)
      if (!user) return
      const names = user.owners.get(owner)!
      for (const name of some ?? names) {
        const entry = user.entries.get(name)!
        if (!names.delete(name) || --entry.owners > 0) continue
        user.entries.delete(name)
        user.bytes -= entry.bytes
      }
      if (names.size > 0) return
      user.owners.delete(owner)
      byOwner.delete(owner)
      if (user.owners.size === 0) users.delete(user.id)
    },
  }
}
