// [SPACE-5] Stores uploaded chunks, and deletes the recent ones that no job uses if the disk refuses a
// write. They would otherwise fill the quota until their grace period ends.

import type { Hash } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import type { ChunkStore } from '../chunk-store.ts'
import { diskFullCause } from '../staging-error.ts'

const recentMax = 2 ** 14
/** Smaller chunks free little, and may be all that another user's submission needs. */
const bytesMin = limits.chunkBytes / 64
/** After a crash, this is released like a tranche that has ended. */
const owner = 'stage-upload'

export function openUploadWriter(chunks: ChunkStore): ChunkStore['put'] {
  const recent = new Set<Hash>()
  return async (hash, bytes) => {
    try {
      await chunks.put(hash, bytes)
    } catch (error) {
      if (!diskFullCause(error)) throw error
      const hashes = [...recent]
      recent.clear()
      await chunks.retain(owner, hashes)
      await chunks.release(owner, { discard: true, skipGrace: true })
      await chunks.trim(Infinity)
      throw error
    }
    if (bytes.length >= bytesMin) recent.add(hash)
    if (recent.size > recentMax) recent.delete(recent.values().next().value!)
  }
}
