// Reads the federation's decisions from the database, as the `decisions` file of an export.

import { decisionsText } from '../../protocol/rules/ledger/decisions.ts'
import { entryKey, type Decision } from '../../protocol/rules/ledger/tables.ts'
import type { Store } from './level.ts'

/** Returns undefined if there is no decision. */
export async function decisionsFile(store: Pick<Store, 'get'>): Promise<string | undefined> {
  const decisions: Decision[] = []
  for (;;) {
    const next = (await store.get('decisions', entryKey(decisions.length))) as Decision | undefined
    if (!next) return decisions.length === 0 ? undefined : decisionsText(decisions)
    decisions.push(next)
  }
}
