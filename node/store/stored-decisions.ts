// Reads the federation's decisions from the database.

import { entryKey, type Decision } from '../../protocol/rules/ledger/tables.ts'
import type { Store } from './level.ts'

/** Returns the oldest decision first. */
export async function storedDecisions(store: Pick<Store, 'get'>): Promise<Decision[]> {
  const decisions: Decision[] = []
  for (;;) {
    const next = (await store.get('decisions', entryKey(decisions.length))) as Decision | undefined
    if (!next) return decisions
    decisions.push(next)
  }
}
