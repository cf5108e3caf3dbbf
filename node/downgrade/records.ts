// Reads and writes the records of a stopped site in bounded memory, whether or not they are archived.

import { archiveKey } from '../../protocol/base/archive.ts'
import { pack } from '../../protocol/base/record.ts'
import type { Write } from '../../protocol/base/tables.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import type { Store } from '../store/level.ts'

export type Table = keyof CoreTables
type Rows<K extends Table> = AsyncIterable<readonly [string, CoreTables[K]]>

const lastKey = '\u{10ffff}'
const commitCharactersMax = 2 ** 19

export function resident<K extends Table>(store: Store, table: K): Rows<K> {
  return store.range(table, '', lastKey) as Rows<K>
}

/** Yields the resident records, and then the archived ones. */
export async function* all<K extends Table>(store: Store, table: K): Rows<K> {
  yield* resident(store, table)
  yield* archived(store, table)
}

export async function* archived<K extends Table>(store: Store, table: K): Rows<K> {
  const prefix = archiveKey(table, '')
  for await (const [key, value] of store.range('archive', prefix, prefix + lastKey)) {
    yield [key.slice(prefix.length), value as CoreTables[K]]
  }
}

export async function find<K extends Table>(
  store: Store,
  table: K,
  key: string,
): Promise<CoreTables[K] | undefined> {
  const found =
    (await store.get(table, key)) ?? (await store.get('archive', archiveKey(table, key)))
  return found as CoreTables[K] | undefined
}

export function put<K extends Table>(table: K, key: string, value: CoreTables[K]): Write {
  return { table, key, value }
}

/** Commits in batches. The writes of one group are always in the same commit. */
export async function commitAll(
  store: Store,
  groups: AsyncIterable<readonly Write[]>,
): Promise<void> {
  const batch: Write[] = []
  let characters = 0
  for await (const group of groups) {
    batch.push(...group)
    for (const { key, value = '' } of group) characters += key.length + pack(value).length
    if (characters < commitCharactersMax) continue
    await store.commit(batch.splice(0))
    characters = 0
  }
  if (batch.length > 0) await store.commit(batch)
}
