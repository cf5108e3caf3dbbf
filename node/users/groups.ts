// Looks up the groups of logins, for the membership of projects. Results are cached for ten
// minutes; when a lookup fails, the last result applies.

import { run } from '../scheduler/processes/exec.ts'
import { clock } from '../system/clock.ts'

const cachedMs = 600_000
const loginsMax = 10_000
const timeoutMs = 10_000

export interface Groups {
  /** Undefined if no lookup of this login has succeeded. */
  of(login: string): Promise<readonly string[] | undefined>
  /** The next request for each login looks it up again. */
  expire(): void
}

export function openGroups(): Groups {
  const cache = new Map<string, { readonly groups: readonly string[]; untilMs: number }>()
  return {
    async of(login) {
      const last = cache.get(login)
      if (last && clock.now() < last.untilMs) return last.groups
      // Directory services allow blanks in group names, so -z separates them by zero bytes.
      const found = await run(['id', '-Gnz', '--', login], { timeoutMs }).catch(() => undefined)
      // The exit code is not 0 when one group has no name, although the output is complete.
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
