// Caches values in memory up to a total size, and evicts the least recently used ones.

export interface ByteCache<Key, Value> {
  get(key: Key): Value | undefined
  /** Adds or replaces a value. `bytes` is its size without the overhead of the entry. */
  set(key: Key, value: Value, bytes: number): void
  bytes(): number
}

/** Charged for every entry, so that the number of entries is bounded too. */
const entryBytes = 256

export function openByteCache<Key, Value>(bytesMax: number): ByteCache<Key, Value> {
  const entries = new Map<Key, { readonly value: Value; readonly bytes: number }>()
  let total = 0
  const remove = (key: Key): void => {
    total -= entries.get(key)?.bytes ?? 0
    entries.delete(key)
  }
  return {
    get(key) {
      const entry = entries.get(key)
      if (!entry) return undefined
      entries.delete(key)
      entries.set(key, entry)
      return entry.value
    },
    set(key, value, bytes) {
      remove(key)
      entries.set(key, { value, bytes: bytes + entryBytes })
      total += bytes + entryBytes
      for (const oldest of entries.keys()) {
        if (total <= bytesMax) break
        remove(oldest)
      }
    },
    bytes: () => total,
  }
}
