// Stores the layout number of the database, which keeps a program from opening records that it would
// misread. `node/migrations` converts a database with a lower number.

import type { Write } from '../../protocol/base/tables.ts'
import type { Database } from './database.ts'
import { ownNamespace, storedKey } from './keyspace.ts'
import { openRecord, sealRecord } from './sealed-record.ts'
import { StoreError } from './store-error.ts'

/** A release that adds a migration step increments this. */
export const currentLayout = 6

/** A string describes a conversion that has begun. */
export type Layout = number | string

export const layoutKey = storedKey(ownNamespace, 'version')
export const layoutTable = 'layout'

/** Returns a write that sets the layout atomically with the rest of its commit. */
export function setLayout(value: Layout): Write {
  return { table: layoutTable, key: '', value }
}

/** Returns the layout, and sets that of an empty database. @throws StoreError CORRUPT, VERSION */
export async function readLayout(database: Database): Promise<Layout> {
  const stored = await database.get(layoutKey)
  if (stored === undefined) {
    for (const key of await database.keys({ limit: 1 })) {
      throw new StoreError(
        'CORRUPT',
        `it has records (${key.slice(0, 40)}) but no version: it is damaged or not a gridnode ` +
          'database',
      )
    }
    const value = sealRecord(layoutKey, currentLayout)
    await database.batch([{ type: 'put', key: layoutKey, value }], { sync: true })
    return currentLayout
  }
  const layout = openRecord(layoutKey, stored)
  if (typeof layout === 'string') return layout
  if (typeof layout === 'number' && layout <= currentLayout) return layout
  throw unknownLayout(layout)
}

export function unknownLayout(layout: unknown): StoreError {
  return new StoreError(
    'VERSION',
    `the layout version of the database is ${String(layout)}, but this gridnode supports ` +
      `versions up to ${currentLayout}; use the gridnode version that wrote it`,
  )
}
