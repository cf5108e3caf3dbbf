// Preserves records for the time of a downgrade. A release reports lost records if a hot table that
// it does not know has any, so they wait in a table in which it reads only one key.

import { archiveKey } from '../../protocol/base/archive.ts'
import type { Write } from '../../protocol/base/tables.ts'
import type { Store } from './level.ts'

const [prefix, end] = ['suspended/', 'suspended0']
const ownTable = 'offerSequence'
/** Version 0.4.0 suspends its records here, and would resume those of a later version too. */
const releasedTable = 'archive'

export function suspend({ table, key, value }: Write): Write[] {
  return [
    { table, key, value: undefined },
    { table: ownTable, key: prefix + archiveKey(table, key), value },
  ]
}

/** Call it before the tables are loaded. The records are hot, so they fit in one commit. */
export async function resumeRecords(store: Pick<Store, 'range' | 'commit'>): Promise<void> {
  const writes: Write[] = []
  for (const holder of [releasedTable, ownTable]) {
    for await (const [name, value] of store.range(holder, prefix, end)) {
      const [table = '', key = ''] = name.slice(prefix.length).split(/\/(.*)/s)
      writes.push({ table: holder, key: name, value: undefined }, { table, key, value })
    }
  }
  if (writes.length > 0) await store.commit(writes)
}
