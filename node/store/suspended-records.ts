// Puts back the records that the downgrade of a released version has set aside, because its
// predecessor lacks their tables.

import type { Write } from '../../protocol/base/tables.ts'
import type { Store } from './level.ts'

const [prefix, end] = ['suspended/', 'suspended0']
/** The tables in which 0.4.0 and 0.5.0 keep them. */
const holders = ['archive', 'offerSequence']

/** Call it before the tables are loaded. The records are hot, so they fit in one commit. */
export async function resumeRecords(store: Pick<Store, 'range' | 'commit'>): Promise<void> {
  const writes: Write[] = []
  for (const holder of holders) {
    for await (const [name, value] of store.range(holder, prefix, end)) {
      const [table = '', key = ''] = name.slice(prefix.length).split(/\/(.*)/s)
      writes.push({ table: holder, key: name, value: undefined }, { table, key, value })
    }
  }
  if (writes.length > 0) await store.commit(writes)
}
