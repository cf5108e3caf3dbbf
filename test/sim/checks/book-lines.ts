// Builds the lines of a snapshot from resident and archived records, as the daemon does.

import { compareBytes } from '../../../protocol/base/ids.ts'
import type { View } from '../../../protocol/base/tables.ts'
import {
  archivedLedgerTables,
  openBook,
  type LoadedRecord,
} from '../../../protocol/rules/ledger/snapshot.ts'
import type { LedgerTables } from '../../../protocol/rules/ledger/tables.ts'

export function bookLines(
  view: View<LedgerTables>,
  archive: Iterable<readonly [string, unknown]>,
): string[] {
  const book = openBook(view)
  const lines = [...archive]
    .sort(([a], [b]) => compareBytes(a, b))
    .flatMap(([name, value]) => {
      const [table, key] = name.split('/')
      const isInBook = archivedLedgerTables.some((one) => one === table)
      return isInBook ? [...book.add({ table, key, value } as LoadedRecord)] : []
    })
  return [...lines, ...book.end()]
}
