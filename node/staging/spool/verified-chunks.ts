// Caches which chunks were verified recently, so that large ones are not hashed repeatedly.
//
// Invariant: a chunk is considered verified for ten minutes, provided that its file is unchanged.
// Any write to the file changes one of its timestamps. Disk corruption of older files is still
// detected.

import type { Hash } from '../../../protocol/base/ids.ts'
import { BoundedMap } from '../../system/bounded-map.ts'

/** The state of a file when its hash was verified. */
interface ChunkFile {
  readonly ino: number
  readonly mtimeMs: number
  readonly ctimeMs: number
}

interface CheckedChunks {
  add(hash: Hash, file: ChunkFile): void
  has(hash: Hash, file: ChunkFile): boolean
}

const checkedMs = 600_000
const checkedMax = 10_000

export function openCheckedChunks(now: () => number): CheckedChunks {
  /** Oldest first. */
  const checked = new BoundedMap<Hash, ChunkFile & { readonly atMs: number }>(checkedMax)
  return {
    add(hash, { ino, mtimeMs, ctimeMs }) {
      checked.refresh(hash, { ino, mtimeMs, ctimeMs, atMs: now() })
    },
    has(hash, { ino, mtimeMs, ctimeMs }) {
      const known = checked.get(hash)
      return (
        known !== undefined &&
        Math.abs(now() - known.atMs) < checkedMs &&
        known.ino === ino &&
        known.mtimeMs === mtimeMs &&
        known.ctimeMs === ctimeMs
      )
    },
  }
}
