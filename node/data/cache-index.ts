// Tracks the entries of the data cache in memory: their sizes, their users and the order of eviction
// [DATA-12]. It performs no I/O, so each decision is atomic.

import type { StoredEntry } from './cache-directory.ts'

interface CacheIndex {
  get(name: string): StoredEntry | undefined
  add(entry: StoredEntry): void
  delete(entry: StoredEntry): void
  /** Protects a name from eviction until the matching `unpin`. The entry need not exist yet. */
  pin(name: string): void
  unpin(name: string): void
  /** Removes and returns the least recently used entries that are not pinned, for `bytes` in total. */
  evict(bytes: number, usedEpochMsMax?: number): StoredEntry[]
  /** The entries that are not pinned. */
  unused(): StoredEntry[]
  bytes(): number
  pinnedBytes(): number
}

export function createCacheIndex(): CacheIndex {
  const entries = new Map<string, StoredEntry>()
  const pins = new Map<string, number>()
  /** A set iterates in insertion order, which is the order of last use. */
  const unused = new Set<StoredEntry>()
  let [bytes, unusedBytes] = [0, 0]

  function setUnused(entry: StoredEntry | undefined, isUnused: boolean): void {
    if (!entry || unused.has(entry) === isUnused) return
    if (isUnused) unused.add(entry)
    else unused.delete(entry)
    unusedBytes += isUnused ? entry.bytes : -entry.bytes
  }

  function remove(entry: StoredEntry | undefined): void {
    if (!entry || entries.get(entry.name) !== entry) return
    setUnused(entry, false)
    entries.delete(entry.name)
    bytes -= entry.bytes
  }

  return {
    get: (name) => entries.get(name),
    add(entry) {
      remove(entries.get(entry.name))
      entries.set(entry.name, entry)
      bytes += entry.bytes
      setUnused(entry, !pins.has(entry.name))
    },
    delete: remove,
    pin(name) {
      pins.set(name, (pins.get(name) ?? 0) + 1)
      setUnused(entries.get(name), false)
    },
    unpin(name) {
      const count = (pins.get(name) ?? 0) - 1
      if (count > 0) pins.set(name, count)
      else pins.delete(name)
      setUnused(entries.get(name), count <= 0)
    },
    evict(wantedBytes, usedEpochMsMax = Infinity) {
      const [victims, targetBytes] = [[] as StoredEntry[], bytes - wantedBytes]
      for (const entry of unused) {
        if (bytes <= targetBytes && entries.size <= entriesMax) break
        if (entry.usedEpochMs > usedEpochMsMax) break
        remove(entry)
        victims.push(entry)
      }
      return victims
    },
    unused: () => [...unused],
    bytes: () => bytes,
    pinnedBytes: () => bytes - unusedBytes,
  }
}

/** Bounds the memory of the index and the time to load it, if the files are small. */
const entriesMax = 250_000
