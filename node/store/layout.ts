// Tracks the layout version of the database, which keeps a version of gridnode from opening records
// that it would misread. Versions up to 0.3.0 accept only layout 1, 0.4.0 also layout 2, 0.5.0 also
// layout 3, and 0.6.0 also layout 4.

import type { Write } from '../../protocol/base/tables.ts'
import type { HomeTask } from '../../protocol/machine/model/home-records.ts'
import { spoolTables } from '../../protocol/machine/model/spool-records.ts'
import { ownNamespace, storedKey } from './keyspace.ts'
import { openRecord, sealRecord } from './sealed-record.ts'
import { StoreError } from './store-error.ts'

/** COMPAT Released versions print the value of `downgrading` when they reject it. */
export const layouts = {
  first: 1,
  archive: 2,
  native: 3,
  previous: 4,
  current: 5,
  downgrading: 'an unfinished downgrade to 0.6.0',
} as const
export type Layout = (typeof layouts)[keyof typeof layouts]

interface Database {
  get(key: string): Promise<string | undefined>
  put(key: string, value: string, options: { sync: boolean }): Promise<void>
  keys(options: { limit: number }): AsyncIterable<string>
}

export const layoutKey = storedKey(ownNamespace, 'version')
export const layoutTable = 'layout'
/**
 * A database has version 2 from its first write to one of these tables. Version 1 would not find
 * archived records, and would collect chunks whose owners it cannot see.
 */
const archiveLayoutTables: ReadonlySet<string> = new Set(['archive', ...spoolTables])
const currentJobFields = ['native', 'proxy', 'races', 'copyBack']
/** By value of `downgrading`: the release that alone can complete that conversion. */
const releasedDowngrades: ReadonlyMap<unknown, string> = new Map([
  ['an unfinished downgrade', '0.4.0'],
  ['an unfinished downgrade to 0.4.0', '0.5.0'],
  ['an unfinished downgrade to 0.5.0', '0.6.0'],
])

/** Returns a write that sets the layout atomically with the rest of its commit. */
export function setLayout(value: Layout): Write {
  return { table: layoutTable, key: '', value }
}

export function layoutAfter(layout: Layout, table: string, value: unknown): Layout {
  if (table === layoutTable) return value as Layout
  if (layout !== layouts.downgrading && needsCurrentLayout(table, value)) return layouts.current
  return layout === layouts.first && archiveLayoutTables.has(table) ? layouts.archive : layout
}

/** Without a conversion, a release could run such work twice, or return wrong results. */
function needsCurrentLayout(table: string, value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false
  if (table === 'jobs') return currentJobFields.some((field) => field in value)
  if (table === 'homeTasks') return (value as HomeTask).report?.spoiled !== undefined
  return table === 'hostTranches'
}

/** Returns the layout, and sets that of an empty database. @throws StoreError CORRUPT, VERSION */
export async function checkLayout(
  database: Database,
  { isDowngrade }: { readonly isDowngrade?: boolean },
): Promise<Layout> {
  const stored = await database.get(layoutKey)
  if (stored === undefined) {
    for await (const key of database.keys({ limit: 1 })) {
      throw new StoreError(
        'CORRUPT',
        `it has records (${key.slice(0, 40)}) but no version: it is damaged or not a gridnode ` +
          'database',
      )
    }
    await database.put(layoutKey, sealRecord(layoutKey, layouts.first), { sync: true })
    return layouts.first
  }
  const layout = openRecord(layoutKey, stored)
  const known = Object.values(layouts).find((one) => one === layout)
  if (known !== undefined && (known !== layouts.downgrading || isDowngrade)) return known
  const release = releasedDowngrades.get(layout)
  throw new StoreError(
    'VERSION',
    layout === layouts.downgrading || release
      ? "a downgrade was interrupted; run 'gridnode admin downgrade' again" +
          `${release ? ` with version ${release}` : ''}, and then start either version`
      : `its layout version is ${String(layout)}, but this gridnode supports versions ` +
          `${layouts.first} to ${layouts.current}; use the gridnode version that wrote it`,
  )
}
