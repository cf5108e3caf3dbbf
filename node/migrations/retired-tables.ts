// Empties the tables that nothing reads any longer. They have few records.

import type { DatabaseStep } from './step.ts'

export const retiredTables: DatabaseStep = {
  name: 'retired-tables',
  layout: 6,
  async run(database) {
    for (const table of ['outdated', 'documentsCount']) {
      const records = await Array.fromAsync(database.range(table, '', '\u{10ffff}'))
      await database.commit(records.map(([key]) => ({ table, key, value: undefined })))
    }
  },
}
