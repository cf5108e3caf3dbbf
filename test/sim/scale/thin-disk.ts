// A lightweight disk for very large simulations. Commits take time and never fail. It stores by
// reference what the daemon does not keep in memory: the log and its tree. A process starts on it
// only once.

import { applyWrites, type Tables } from '../../../protocol/base/tables.ts'
import { coldTables } from '../../../protocol/machine/model/tables.ts'
import type { Disk } from '../site/disk.ts'
import type { VirtualTime } from '../virtual-time.ts'

const commitMs = 5
/** Read by the code that publishes the head of the log. */
const keptTables: ReadonlySet<string> = new Set([...coldTables, 'ledgerHead'])

export interface ThinDisk extends Disk {
  /** The number of synced batches. */
  commits(): number
}

/** `stored` is the whole content of the disk; `load` returns the remaining records. */
export function thinDisk(time: VirtualTime, stored: Tables): ThinDisk {
  const kept: Tables = new Map()
  for (const table of keptTables) kept.set(table, stored.get(table) ?? new Map())
  let commits = 0
  const never = (): never => {
    throw new Error('the disk of a site among very many does not fail')
  }
  return {
    commit(writes, done) {
      commits++
      applyWrites(
        kept,
        writes.filter(({ table }) => keptTables.has(table)),
        new Set(),
      )
      time.after(commitMs, done)
    },
    commits: () => commits,
    load: () => new Map([...stored].filter(([table]) => !coldTables.has(table))),
    has: (table, key) => kept.get(table)?.has(key) === true,
    get: (table, key) => kept.get(table)?.get(key),
    records: (table) => new Map([...(kept.get(table) ?? [])].map(([key]) => [key, ''])),
    damage: () => undefined,
    crash: never,
    failNext: never,
    install: never,
    copy: never,
    rot: never,
    putBack: never,
  }
}
