// Puts back the records that `admin downgrade` of 0.4.0 or 0.5.0 has set aside, because the release
// before it lacked their tables.

import type { Write } from '../../protocol/base/tables.ts'
import type { DatabaseStep } from './step.ts'

const [prefix, end] = ['suspended/', 'suspended0']
const holders = ['archive', 'offerSequence']

export const suspendedRecords: DatabaseStep = {
  name: 'suspended-records',
  layout: 6,
  async run(database) {
    // The records are resident ones, so they fit in one commit.
    const writes: Write[] = []
    for (const holder of holders) {
      for await (const [name, value] of database.range(holder, prefix, end)) {
        const [table = '', key = ''] = name.slice(prefix.length).split(/\/(.*)/s)
        writes.push({ table: holder, key: name, value: undefined }, { table, key, value })
      }
    }
    await database.commit(writes)
  },
}
