// Reads entries and receipts that may prove a lie: entries of our log that contradict a peer's
// statement, and receipts that contradict each other.

import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import type { Effect, Included } from '../../protocol/machine/model/effects.ts'
import type { EventOf } from '../../protocol/machine/model/events.ts'
import type { KeptReceipt } from '../../protocol/machine/model/log-records.ts'
import { entryKey, numberKey } from '../../protocol/rules/ledger/tables.ts'
import type { Store } from '../store/level.ts'

type ReadEntries = Extract<Effect, { readonly kind: 'readEntries' }>

/** The same search runs only once at a time, even if the peer repeats its statement. */
export function searchName({ search, entries }: ReadEntries): string {
  return `search ${sha256Hex(JSON.stringify([search.proof, entries]))}`
}

/**
 * Reads the entries, and returns the event for them; undefined when the peer has only repeated what
 * the log has. Throws a StoreError: CORRUPT, STORE_FAILED.
 */
export async function readEntries(
  store: Pick<Store, 'get'>,
  { search, entries }: ReadEntries,
): Promise<Omit<EventOf<'entriesRead'>, 'at'> | undefined> {
  const notes: string[] = []
  for (const name of entries) {
    const index = 'index' in name ? name.index : await store.get('ledgerNumbers', name.number)
    const note =
      typeof index === 'number' ? await store.get('ledgerEntries', entryKey(index)) : undefined
    notes.push(typeof note === 'string' ? note : '')
  }
  return notes[0] === search.note ? undefined : { kind: 'entriesRead', search, notes }
}

/** Looks for two receipts that put different statements of `site` at one index of another log. */
export async function readPlaces(
  store: Pick<Store, 'get' | 'range'>,
  site: SiteName,
  places: readonly string[],
): Promise<Omit<EventOf<'placeTaken'>, 'at'>[]> {
  const found: Omit<EventOf<'placeTaken'>, 'at'>[] = []
  for (const place of new Set(places)) {
    const there: Included[] = []
    // '0' is the character after '/'.
    for await (const [key] of store.range('receiptPlaces', `${place}/`, `${place}0`)) {
      const sid = key.slice(place.length + 1)
      const kept = (await store.get('receipts', sid)) as KeptReceipt | undefined
      const number = kept && numberKey(site, kept.peer, kept)
      const index = number && (await store.get('ledgerNumbers', number))
      const leaf =
        typeof index === 'number' ? await store.get('ledgerEntries', entryKey(index)) : undefined
      if (kept && typeof leaf === 'string') there.push({ leaf, proof: kept.proof })
      if (there.length === 2) break
    }
    const [first, second] = there
    if (first && second) found.push({ kind: 'placeTaken', first, second })
  }
  return found
}
