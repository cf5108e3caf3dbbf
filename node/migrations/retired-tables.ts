// Empties the tables that nothing reads. `outdated` listed the members that ran 0.4.0 or older.

import type { DatabaseStep } from './step.ts'

export const retiredTables: DatabaseStep = {
  name: 'retired-tables',
  layout: 6,
  async run(database) {
    const records = await Array.fromAsync(database.range('outdated', '', '\u{10ffff}'))
    await database.commit(records.map(([key]) => ({ table: 'outdated', key, value: undefined })))
  },
}
