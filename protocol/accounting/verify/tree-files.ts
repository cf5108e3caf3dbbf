// Computes the frontier and the root of an exported log at any size from its hash tiles, without
// reading entries. The tiles are not validated here; they are verified against the signed root
// elsewhere.

import { frontierAt, nodeHash, root, type Frontier, type NodeAt } from '../../base/merkle.ts'
import { decodeTile, tilePath, tileWidth } from '../../base/tiles.ts'
import type { LogFiles } from './log-files.ts'

export interface TreeFiles {
  /** Returns undefined if a tile is missing or malformed. `size` must not exceed the log size. */
  frontierAt(size: number): Promise<Frontier | undefined>
  rootAt(size: number): Promise<Uint8Array | undefined>
  /**
   * Calls `work` with a node reader that prefers `known` nodes to the tiles. `work` is called
   * twice, first with zeroed hashes, and must request the same nodes both times.
   */
  withNodes<T>(
    work: (nodeAt: NodeAt) => T,
    known?: ReadonlyMap<string, Uint8Array>,
  ): Promise<T | undefined>
}

/** Returns the key of a node in the map of known nodes. */
export function nodeName(level: number, index: number): string {
  return `${level}/${index}`
}

const hashBytes = 32
const tilesCachedMax = 64

/** Opens the tiles of a log with `logSize` entries. */
export function openTreeFiles(files: LogFiles, logSize: number): TreeFiles {
  const cached = new Map<string, readonly Uint8Array[] | undefined>()
  const tileOf = async (
    level: number,
    index: number,
  ): Promise<readonly Uint8Array[] | undefined> => {
    const name = nodeName(level, index)
    if (!cached.has(name)) {
      if (cached.size >= tilesCachedMax) cached.clear()
      cached.set(name, await readTile(files, { level, index, size: logSize }))
    }
    return cached.get(name)
  }
  const nodeOf = async (level: number, index: number): Promise<Uint8Array | undefined> => {
    const above = level % 8
    const count = 2 ** above
    const first = index * count
    const tile = await tileOf((level - above) / 8, Math.floor(first / tileWidth))
    const row = tile?.slice(first % tileWidth, (first % tileWidth) + count)
    return row?.length === count ? rootOf(row) : undefined
  }
  const withNodes: TreeFiles['withNodes'] = async (work, known = new Map()) => {
    const needed = new Map<string, readonly [number, number]>()
    work((level, index) => {
      needed.set(nodeName(level, index), [level, index])
      return new Uint8Array(32)
    })
    const nodes = new Map<string, Uint8Array>()
    for (const [name, [level, index]] of needed) {
      const hash = known.get(name) ?? (await nodeOf(level, index))
      if (!hash) return undefined
      nodes.set(name, hash)
    }
    return work((level, index) => nodes.get(nodeName(level, index)) ?? new Uint8Array(32))
  }
  const frontier = (size: number): Promise<Frontier | undefined> =>
    withNodes((nodeAt) => frontierAt(size, nodeAt))
  return {
    withNodes,
    frontierAt: frontier,
    async rootAt(size) {
      const at = await frontier(size)
      return at && root(at)
    },
  }
}

/** Reads a tile of a log with `size` entries. Returns undefined if it is missing or malformed. */
export async function readTile(
  files: LogFiles,
  { level, index, size }: Readonly<Record<'level' | 'index' | 'size', number>>,
): Promise<readonly Uint8Array[] | undefined> {
  const nodes = Math.floor(size / tileWidth ** level)
  const width = Math.min(tileWidth, nodes - index * tileWidth)
  const bytes = await files.read(tilePath({ level, index, width }), width * hashBytes)
  const tile = bytes && decodeTile(bytes, width)
  return tile?.ok ? tile.value : undefined
}

/** Returns the root above a row of hashes whose length is a power of two. */
export function rootOf(row: readonly Uint8Array[]): Uint8Array {
  if (row.length <= 1) return row[0]!
  const half = row.length / 2
  return nodeHash(rootOf(row.slice(0, half)), rootOf(row.slice(half)))
}
