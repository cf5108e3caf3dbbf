// [VAR-15] Removes the deleted jobs of guests from the database's files. LevelDB would keep them, with
// the values of their variables, until it happens to compact their keys.

import type { Write } from '../../protocol/base/tables.ts'
import type { Database } from './database.ts'
import { boundsOf, namespaceOf } from './keyspace.ts'

const table = 'hostJobs'
/** A purge rewrites some megabytes, so one covers all the deletions of this time. */
export const purgeIntervalMs = 5 * 60_000

export function openPurges(database: Database) {
  // The previous process may have ended before its last purge.
  let isDue = true
  return {
    afterCommit(writes: readonly Write[]): void {
      isDue ||= writes.some((one) => one.table === table && one.value === undefined)
    },
    async purge(): Promise<void> {
      if (!isDue) return
      isDue = false
      const { first, end } = boundsOf(namespaceOf(table))
      await database.compactRange(first, end)
      // The deepest level is rewritten only if the level above has keys around it. No record has these.
      await database.batch([first, end].map((key) => ({ type: 'del', key })))
      await database.compactRange(first, end)
    },
  }
}
