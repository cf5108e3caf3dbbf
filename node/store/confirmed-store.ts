// Wraps a store so that each commit is confirmed before anything can depend on it. With failover,
// the confirmation is a rename of the leader token.
//
// Invariants: a commit returns, and the next one starts, only after its confirmation [FAILOVER-2].
// A read returns only after every commit that it may have seen is confirmed [FAILOVER-3]. After a
// failed commit or confirmation, all commits and reads fail.

import type { OpenedDatabase, Store } from './level.ts'

/** `confirm` receives the number of each synced commit. */
export function confirmedStore(
  { store, commits }: OpenedDatabase,
  confirm: (commit: number) => void | Promise<void>,
): Store {
  let last = commits
  let confirmed: Promise<void> = Promise.resolve()
  const onceConfirmed = async <T>(reading: Promise<T>): Promise<T> => {
    const value = await reading
    await confirmed
    return value
  }
  return {
    commit(writes) {
      confirmed = confirmed.then(async () => {
        await store.commit(writes)
        last += 1
        await confirm(last)
      })
      return confirmed
    },
    get: (table, key) => onceConfirmed(store.get(table, key)),
    async *range(table, from, to) {
      // A range reads one snapshot, so one wait covers all records. An empty range also waits,
      // because it may reflect a deletion.
      let hasWaited = false
      for await (const record of store.range(table, from, to)) {
        if (!hasWaited) await confirmed
        hasWaited = true
        yield record
      }
      if (!hasWaited) await confirmed
    },
    loadAll: () => onceConfirmed(store.loadAll()),
    copyTo: (directory) => onceConfirmed(store.copyTo(directory)),
    scanError: store.scanError,
    ...(store.inspection && { inspection: store.inspection }),
    confirmed: () => confirmed,
    async close() {
      await confirmed.catch(() => undefined)
      await store.close()
    },
  }
}
