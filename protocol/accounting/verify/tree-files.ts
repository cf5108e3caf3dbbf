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
    const nodes = Math.floor(logSize / tileWidth ** level)
    const width = Math.min(tileWidth, nodes - index * tileWidth)
    const path = tilePath({ level, index, width })
    if (!cached.has(path)) {
      if (cached.size >= tilesCachedMax) cached.clear()
      const bytes = await files.read(path, width * hashBytes)
      const tile = bytes && decodeTile(bytes, width)
      cached.set(path, tile?.ok ? tile.value : undefined)
    }
    return cached.get(path)
  }
  const nodeOf = async (level: number, index: number): Promise<Uint8Array | undefined> => {
    const above = level % 8
    const count = 2 ** above
    const first = index * count
    const tile = await tileOf((level - above) / 8, Math.floor(first / tileWidth))
    let row = tile?.slice(first % tileWidth, (first % tileWidth) + count)
    if (row?.length !== count) return undefined
    while (row.length > 1) {
      const below: readonly Uint8Array[] = row
      row = below
        .filter((_, at) => at % 2 === 0)
        .map((left, at) => nodeHash(left, below[2 * at + 1] as Uint8Array))
    }
    return row[0]
  }
  const frontier = async (size: number): Promise<Frontier | undefined> => {
    const needed: { level: number; index: number }[] = []
    frontierAt(size, (level, index) => {
      needed.push({ level, index })
      return new Uint8Array()
    })
    const peaks: Uint8Array[] = []
    for (const { level, index } of needed) {
      const hash = await nodeOf(level, index)
      if (!hash) return undefined
      peaks.push(hash)
    }
    return { size, peaks }
  }
  return {
    async withNodes(work, known = new Map()) {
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
    },
    frontierAt: frontier,
    async rootAt(size) {
      const at = await frontier(size)
      return at && root(at)
    },
  }
}
