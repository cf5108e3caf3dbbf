// Reads the records of a stopped site in bounded memory, whether or not they are archived.

import { archiveKey } from '../../protocol/base/archive.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import type { Store } from './level.ts'

export type Table = keyof CoreTables
type Reader = Pick<Store, 'get' | 'range'>
type Rows<K extends Table> = AsyncIterable<readonly [string, CoreTables[K]]>

const lastKey = '\u{10ffff}'

export function resident<K extends Table>(store: Reader, table: K): Rows<K> {
  return store.range(table, '', lastKey) as Rows<K>
}

/** Yields the resident records, and then the archived ones. */
export async function* all<K extends Table>(store: Reader, table: K): Rows<K> {
  yield* resident(store, table)
  yield* archived(store, table)
}

export async function* archived<K extends Table>(store: Reader, table: K): Rows<K> {
  const prefix = archiveKey(table, '')
  for await (const [key, value] of store.range('archive', prefix, prefix + lastKey)) {
    yield [key.slice(prefix.length), value as CoreTables[K]]
  }
}

export async function find<K extends Table>(
  store: Reader,
  table: K,
  key: string,
): Promise<CoreTables[K] | undefined> {
  const found =
    (await store.get(table, key)) ?? (await store.get('archive', archiveKey(table, key)))
  return found as CoreTables[K] | undefined
}
