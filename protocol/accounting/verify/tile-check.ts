// Compares the Merkle tree computed from the entries with the exported hash tiles.
//
// Invariant: at most one partial tile per level is in memory.

import { sameBytes } from '../../base/crypto.ts'
import type { TreeNode } from '../../base/merkle.ts'
import { decodeTile, tilePath, tileWidth } from '../../base/tiles.ts'
import type { LogFiles } from './log-files.ts'

interface TileError {
  /** The entry whose hash differs; undefined above the lowest level. */
  readonly index: number | undefined
  readonly detail: string
}

interface TileCheck {
  /** Adds a tree node. Nodes must be added in the order in which they are completed. */
  node(node: TreeNode): void
  /** Compares the full tiles; with `end`, also the partial ones. */
  compare(at: { readonly end: boolean }): Promise<TileError[]>
}

const hashBytes = 32

/** @param open for each level, the known part of the tile that the next nodes extend */
export function openTileCheck(
  files: LogFiles,
  open: readonly { readonly index: number; readonly hashes: readonly Uint8Array[] }[] = [],
): TileCheck {
  const levels = open.map(({ index, hashes }) => ({ index, hashes: [...hashes] }))
  return {
    node({ level, index, hash }) {
      if (level % 8 !== 0) return
      const at = level / 8
      levels[at] ??= { index: 0, hashes: [] }
      if (levels[at].index * tileWidth + levels[at].hashes.length === index) {
        levels[at].hashes.push(hash)
      }
    },
    async compare({ end }) {
      const faults: TileError[] = []
      for (const [level, tile] of levels.entries()) {
        const width = tile.hashes.length
        if (width === 0 || (width < tileWidth && !end)) continue
        faults.push(
          ...(await compareTile(files, { level, index: tile.index, hashes: tile.hashes })),
        )
        levels[level] = { index: tile.index + 1, hashes: [] }
      }
      return faults
    },
  }
}

async function compareTile(
  files: LogFiles,
  {
    level,
    index,
    hashes,
  }: {
    readonly level: number
    readonly index: number
    readonly hashes: readonly Uint8Array[]
  },
): Promise<TileError[]> {
  const width = hashes.length
  const path = tilePath({ level, index, width })
  const bytes = await files.read(path, width * hashBytes)
  if (!bytes) return [{ index: undefined, detail: `the file ${path} is missing` }]
  const tile = decodeTile(bytes, width)
  if (!tile.ok) return [{ index: undefined, detail: `${path}: ${tile.refusal.detail}` }]
  const at = hashes.findIndex((hash, i) => !sameBytes(hash, tile.value[i] ?? new Uint8Array()))
  if (at < 0) return []
  if (level === 0) {
    const detail = `the entry does not match its hash in ${path}`
    return [{ index: index * tileWidth + at, detail }]
  }
  return [{ index: undefined, detail: `hash ${at} of ${path} does not match the entries below it` }]
}
