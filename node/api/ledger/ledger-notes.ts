// Streams the entries of the local ledger exactly as they were signed, for commands that read all
// of it.
//
// Invariants: the stream ends at the entry that was newest at the time of the request. Memory use
// is one page, regardless of the ledger's size and the reader's speed.

import type { LedgerNote } from '../../../protocol/api/ledger.ts'
import { entryKey } from '../../../protocol/rules/ledger/tables.ts'
import type { Store } from '../../store/level.ts'

const pageEntries = 256

/**
 * Yields the entries with `from` ≤ index < `size`. Throws if one is missing or the signal is
 * aborted.
 */
export async function* ledgerNotes(
  store: Pick<Store, 'range'>,
  { from, size }: { readonly from: number; readonly size: number },
  signal: AbortSignal,
): AsyncIterable<LedgerNote> {
  for (let first = from; first < size; first += pageEntries) {
    signal.throwIfAborted()
    const end = Math.min(first + pageEntries, size)
    const page = await notesIn(store, first, end)
    if (page.length < end - first) {
      throw new Error(`a ledger entry between ${first} and ${end} is missing from the database`)
    }
    yield* page
  }
}

/** Returns the stored entries with `from` ≤ index < `until`. */
export async function notesIn(
  store: Pick<Store, 'range'>,
  from: number,
  until: number,
): Promise<LedgerNote[]> {
  const page: LedgerNote[] = []
  for await (const [key, note] of store.range('ledgerEntries', entryKey(from), entryKey(until))) {
    if (typeof note === 'string') page.push({ index: Number(key), note })
  }
  return page
}
