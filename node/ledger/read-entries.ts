// Reads entries and receipts that may prove misbehavior: local ledger entries that contradict a
// peer's statement, and receipts that contradict each other.

import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import type { Effect, Included } from '../../protocol/machine/model/effects.ts'
import type { EventOf } from '../../protocol/machine/model/events.ts'
import type { StoredReceipt } from '../../protocol/machine/model/log-records.ts'
import { entryKey, numberKey } from '../../protocol/rules/ledger/tables.ts'
import type { Store } from '../store/level.ts'

type ReadEntries = Extract<Effect, { readonly kind: 'readEntries' }>

/** Names a search, so that it runs only once at a time even if the peer repeats its statement. */
export function searchName({ search, entries }: ReadEntries): string {
  return `search ${sha256Hex(JSON.stringify([search.proof, entries]))}`
}

/**
 * Reads the entries and returns their event, or undefined if the peer only repeated a statement
 * that is already in the ledger. Throws a StoreError: CORRUPT, STORE_FAILED.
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

/**
 * Searches for two receipts that place different statements of `site` at the same index of another
 * log.
 */
export async function readPlaces(
  store: Pick<Store, 'get' | 'range'>,
  site: SiteName,
  places: readonly string[],
): Promise<Omit<EventOf<'placeTaken'>, 'at'>[]> {
  const search = async (place: string): Promise<Omit<EventOf<'placeTaken'>, 'at'>[]> => {
    const sids: string[] = []
    // '0' is the character after '/'.
    for await (const [key] of store.range('receiptPlaces', `${place}/`, `${place}0`)) {
      sids.push(key.slice(place.length + 1))
    }
    if (sids.length < 2) return []
    const conflicting: Included[] = []
    for (const sid of sids) {
      const receipt = (await store.get('receipts', sid)) as StoredReceipt | undefined
      const number = receipt && numberKey(site, receipt.peer, receipt)
      const index = number && (await store.get('ledgerNumbers', number))
      const leaf =
        typeof index === 'number' ? await store.get('ledgerEntries', entryKey(index)) : undefined
      if (receipt && typeof leaf === 'string') conflicting.push({ leaf, proof: receipt.proof })
      if (conflicting.length === 2) break
    }
    const [first, second] = conflicting
    return first && second ? [{ kind: 'placeTaken', first, second }] : []
  }
  return (await Promise.all(Array.from(new Set(places), search))).flat()
}
