// Typed, read-only access to the loop's tables, for views and request handlers. Only the state
// machine writes them.

import { lookUp } from '../../protocol/base/archive.ts'
import { compareBytes } from '../../protocol/base/ids.ts'
import { draft, type Draft, type Tables } from '../../protocol/base/tables.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'

type TableName = keyof CoreTables

/** Also finds an archived record. */
export function get<K extends TableName>(
  tables: Tables,
  table: K,
  key: string,
): CoreTables[K] | undefined {
  return lookUp(tables, table, key) as CoreTables[K] | undefined
}

/** For indexes of the records in memory. */
export function resident<K extends TableName>(
  tables: Tables,
  table: K,
  key: string,
): CoreTables[K] | undefined {
  return tables.get(table)?.get(key) as CoreTables[K] | undefined
}

/** Returns the resident records of a table in byte order of their keys. */
export function sorted<K extends TableName>(tables: Tables, table: K): [string, CoreTables[K]][] {
  const records = (tables.get(table) ?? new Map<string, unknown>()) as Map<string, CoreTables[K]>
  return [...records].sort(([a], [b]) => compareBytes(a, b))
}

/** Returns a view for protocol rules. Anything that they write to it is discarded. */
export function viewOf(tables: Tables): Draft<CoreTables> {
  return draft<CoreTables>(tables)
}
