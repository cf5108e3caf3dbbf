// Converts the records of a database to those of 0.6.0. It changes no ledger entry.
//
// Invariant: every step can be repeated after a crash. New fields stay, unless 0.6.0 would misuse
// them or leave them outdated.

import type { Write } from '../../protocol/base/tables.ts'
import { decisionCountPrefix } from '../../protocol/machine/ledger/record-decisions.ts'
import type { Store } from '../store/level.ts'
import { resident } from './records.ts'

/** [GOVERN-12] 0.6.0 does not reset the count at a snapshot. Without it, the next upgrade records all decisions. */
export async function convertRecords(store: Store): Promise<void> {
  const writes: Write[] = []
  for await (const [key] of resident(store, 'daysSaid'))
    if (key.startsWith(decisionCountPrefix))
      writes.push({ table: 'daysSaid', key, value: undefined })
  if (writes.length > 0) await store.commit(writes)
}
