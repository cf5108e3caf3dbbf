// Looks up the groups of a login, to determine project membership. Results are cached for ten
// minutes. If a lookup fails, the previous result is used.

import { run } from '../scheduler/processes/exec.ts'
import { clock } from '../system/clock.ts'

const cachedMs = 600_000
const loginsMax = 10_000
const timeoutMs = 10_000

export interface Groups {
  /** Returns undefined if no lookup of this login has succeeded. */
  of(login: string): Promise<readonly string[] | undefined>
  /** Invalidates the cache, so that the next request for each login looks it up again. */
  expire(): void
}

export function openGroups(): Groups {
  const cache = new Map<string, { readonly groups: readonly string[]; untilMs: number }>()
  return {
    async of(login) {
      const last = cache.get(login)
      if (last && clock.now() < last.untilMs) return last.groups
      // Directory services allow spaces in group names, so -z separates them with NUL bytes.
      const found = await run(['id', '-Gnz', '--', login], { timeoutMs }).catch(() => undefined)
      // The exit code is non-zero if any group has no name, although the output is complete.
      const groups = found?.stdout.split('\0').filter((name) => name !== '') ?? []
      if (groups.length === 0) return last?.groups
      if (cache.size >= loginsMax) cache.clear()
      cache.set(login, { groups, untilMs: clock.now() + cachedMs })
      return groups
    },
    expire() {
      for (const entry of cache.values()) entry.untilMs = 0
    },
  }
}
