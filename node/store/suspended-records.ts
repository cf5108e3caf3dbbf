// Preserves records for the time of a downgrade. A release reports lost records if a hot table that
// it does not know has any, so they wait in the archive, which it never reads.

import { archiveKey } from '../../protocol/base/archive.ts'
import type { Write } from '../../protocol/base/tables.ts'
import type { Store } from './level.ts'

const [prefix, end] = ['suspended/', 'suspended0']

export function suspend({ table, key, value }: Write): Write[] {
  return [
    { table, key, value: undefined },
    { table: 'archive', key: prefix + archiveKey(table, key), value },
  ]
}

export function isSuspended(archivedKey: string): boolean {
  return archivedKey.startsWith(prefix)
}

/** Call it before the tables are loaded. The records are hot, so they fit in one commit. */
export async function resumeRecords(store: Pick<Store, 'range' | 'commit'>): Promise<void> {
  const writes: Write[] = []
  for await (const [name, value] of store.range('archive', prefix, end)) {
    const [table = '', key = ''] = name.slice(prefix.length).split(/\/(.*)/s)
    writes.push({ table: 'archive', key: name, value: undefined }, { table, key, value })
  }
  if (writes.length > 0) await store.commit(writes)
}
