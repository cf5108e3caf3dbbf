// Answers reads of absent keys from a Bloom filter, without LevelDB.
//
// LevelDB compacts a file after about a hundred reads have passed through it, whether or not they
// found their key. With random keys, a read thus causes up to 200 KB of writes, and each new job
// looks up about twenty keys that do not exist yet.
//
// Invariant: once the filter is complete, it contains every stored key. It is not persisted. Each
// miss advances the scan that fills it by one page, so a process that rarely reads scans little.

/** Returns the next stored keys in order, beginning after `after`. An empty page is the end. */
type ReadKeys = (after: string, limit: number) => Promise<readonly string[]>

interface KeyFilter {
  /** Returns false only if the key is certainly absent. */
  mayHave(key: string): boolean
  /** Reports that a read found nothing. Settles when the scan pauses, ends or fails. */
  missed(): Promise<void>
  /** Must be called before a commit is written, and after the previous one is. */
  beforeCommit(put: readonly string[], deleted: number): void
}

/** These values give 0.3% false positives in a full filter. */
const [bitsPerKey, probes] = [12, 8]
const keysPerPage = 2_000
/** A burst of misses, as during startup, must not keep the scan running long after it has ended. */
const pagesDueMax = 32
/** Bit positions are 32-bit integers. */
const capacityMax = Math.floor(2 ** 32 / bitsPerKey)

interface Generation {
  readonly bits: Uint8Array
  readonly capacity: number
  /** Number of keys added, and of those deleted since. */
  added: number
  deleted: number
  /** The last key scanned, or undefined once the filter is complete. */
  cursor: string | undefined
}

export function keyFilter(readKeys: ReadKeys, capacityMin = 2 ** 20): KeyFilter {
  let current = generation(capacityMin)
  let pagesDue = 0
  let scanning: Promise<void> | undefined
  const scan = async (filter: Generation): Promise<void> => {
    for (; pagesDue > 0 && filter.cursor !== undefined; pagesDue--) {
      const keys = await readKeys(filter.cursor, keysPerPage)
      for (const key of keys) probe(filter.bits, key, true)
      filter.added += keys.length
      filter.cursor = keys.at(-1)
      // A short page is usually the last one.
      if (keys.length < keysPerPage) pagesDue++
    }
  }
  return {
    mayHave: (key) => current.cursor !== undefined || probe(current.bits, key, false),
    missed() {
      if (current.cursor === undefined) return Promise.resolve()
      pagesDue = Math.min(pagesDue + 1, pagesDueMax)
      // After an error the filter stays incomplete, so reads go to the database and report it.
      scanning ??= scan(current).finally(() => ([scanning, pagesDue] = [undefined, 0]))
      return scanning
    },
    beforeCommit(put, deleted) {
      const { cursor, added, capacity } = current
      if (cursor === undefined && added > capacity && added - current.deleted < capacityMax / 2) {
        current = generation(Math.max(capacityMin, 1.5 * (added - current.deleted)))
      }
      for (const key of put) if (!probe(current.bits, key, true)) current.added++
      current.deleted += deleted
    },
  }
}

function generation(capacity: number): Generation {
  const bits = new Uint8Array(Math.ceil((capacity * bitsPerKey) / 8))
  return { bits, capacity, added: 0, deleted: 0, cursor: '' }
}

/** Returns whether all bits of the key were set. */
function probe(bits: Uint8Array, key: string, isAdding: boolean): boolean {
  // The database stores a lone surrogate as U+FFFD, and the scan returns it that way.
  const text = key.toWellFormed()
  let first = 0x811c9dc5 | 0
  let step = 0x9e3779b9 | 0
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    first = Math.imul(first ^ code, 0x85ebca6b)
    first ^= first >>> 13
    step = Math.imul(step ^ code, 0xc2b2ae35)
    step ^= step >>> 16
  }
  // Scaling is several times faster than the remainder of a number beyond 31 bits.
  const scale = (bits.length * 8) / 2 ** 32
  let hasAll = true
  for (let round = 0; round < probes; round++) {
    const position = (((first + Math.imul(round, step)) >>> 0) * scale) >>> 0
    const byte = position >>> 3
    const mask = 1 << (position & 7)
    if ((bits[byte]! & mask) !== 0) continue
    if (!isAdding) return false
    hasAll = false
    bits[byte]! |= mask
  }
  return hasAll
}
