// Records which user keys may use each chunk [GATE-3]. The list is part of the chunk's record, so it
// is as durable as the chunk and disappears with it.

import type { Hash } from '../../../protocol/base/ids.ts'
import type { RecordBuffer } from './record-buffer.ts'

export interface ChunkHolders {
  /** Ignores chunks that are neither stored nor retained. */
  add(key: string, hashes: readonly Hash[]): Promise<void>
  /** Returns the chunks that one of these keys holds. */
  heldBy(keys: Iterable<string>, hashes: readonly Hash[]): Promise<Hash[]>
}

/** Beyond this, the earliest holder must upload the chunk again. A class may submit one file at once. */
export const holdersMax = 256
/** 96 bits of a public key, which is too many to generate a matching one. */
const tagLength = 24
const batchSize = 1_024

export function openChunkHolders(records: RecordBuffer): ChunkHolders {
  const forEach = async (hashes: readonly Hash[], work: (hash: Hash) => void): Promise<void> => {
    for (let at = 0; at < hashes.length; at += batchSize) {
      const batch = hashes.slice(at, at + batchSize)
      await records.update('spoolChunks', batch, () => batch.forEach(work))
    }
  }
  return {
    add(key, hashes) {
      const tag = key.slice(0, tagLength)
      return forEach(hashes, (hash) => {
        const chunk = records.get('spoolChunks', hash)
        if (!chunk || chunk.holders?.includes(tag)) return
        // No total or index depends on this field.
        const holders = [...(chunk.holders ?? []), tag].slice(-holdersMax)
        records.set('spoolChunks', hash, { ...chunk, holders })
      })
    },
    async heldBy(keys, hashes) {
      const tags = new Set(Array.from(keys, (key) => key.slice(0, tagLength)))
      const held: Hash[] = []
      await forEach(hashes, (hash) => {
        if (records.get('spoolChunks', hash)?.holders?.some((tag) => tags.has(tag))) held.push(hash)
      })
      return held
    },
  }
}
