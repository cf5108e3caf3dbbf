// Remembers which chunks were checked lately, so that large ones are not hashed again and again.
//
// Invariant: a chunk counts as checked for ten minutes, as long as its file is the same. Whoever
// writes to the file changes one of its times. What a disk does to old files is still found.

import type { Hash } from '../../protocol/base/ids.ts'

/** A file as it was when its hash was right. */
export interface ChunkFile {
  readonly ino: number
  readonly mtimeMs: number
  readonly ctimeMs: number
}

export interface CheckedChunks {
  add(hash: Hash, file: ChunkFile): void
  has(hash: Hash, file: ChunkFile): boolean
}

const checkedMs = 600_000
const checkedMax = 10_000

export function openCheckedChunks(now: () => number): CheckedChunks {
  /** The oldest first. */
  const checked = new Map<Hash, ChunkFile & { readonly atMs: number }>()
  return {
    add(hash, { ino, mtimeMs, ctimeMs }) {
      checked.delete(hash)
      checked.set(hash, { ino, mtimeMs, ctimeMs, atMs: now() })
      const [oldest] = checked.keys()
      if (checked.size > checkedMax && oldest) checked.delete(oldest)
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
