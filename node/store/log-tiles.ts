// Reads tiles and proofs of the Merkle log from the database, for exports and servers. Invariants:
// only one tile or proof is in memory, regardless of the log's size. Missing data causes a CORRUPT
// error, never an empty result. Only pruned entries may be missing.

import { assert } from '../../protocol/base/assert.ts'
import type { NodeAt } from '../../protocol/base/merkle.ts'
import { encodeBundle, encodeTile, tileWidth, type Tile } from '../../protocol/base/tiles.ts'
import type { PrunedRecord } from '../../protocol/machine/model/log-records.ts'
import { entryKey, nodeKey } from '../../protocol/rules/ledger/tables.ts'
import type { Store } from './level.ts'
import { StoreError } from './store-error.ts'

type Reading = Pick<Store, 'get' | 'range'>

/**
 * Returns the bytes of an existing tile, or undefined for pruned entries. Throws CORRUPT if part of
 * it is missing.
 */
export function readTile(store: Reading, tile: Tile): Promise<Uint8Array | undefined> {
  return tile.level === 'entries' ? readBundle(store, tile) : readHashTile(store, tile, tile.level)
}

/** Returns the index below which entries have been or are being pruned. */
export async function prunedBelow(store: Pick<Store, 'get'>): Promise<number> {
  const pruned = (await store.get('pruned', 'own')) as PrunedRecord | undefined
  return pruned?.below ?? 0
}

async function readBundle(store: Reading, tile: Tile): Promise<Uint8Array | undefined> {
  const first = tile.index * tileWidth
  const entries: Uint8Array[] = []
  const [from, to] = [entryKey(first), entryKey(first + tile.width)]
  for await (const [key, note] of store.range('ledgerEntries', from, to)) {
    if (key !== entryKey(first + entries.length) || typeof note !== 'string') break
    entries.push(Buffer.from(note))
  }
  if (entries.length < tile.width) {
    if (first + tile.width <= (await prunedBelow(store))) return undefined
    throw missing(`entry ${first + entries.length}`)
  }
  return encodeBundle(entries)
}

async function readHashTile(
  store: Pick<Store, 'range'>,
  tile: Tile,
  tileLevel: number,
): Promise<Uint8Array> {
  const level = tileLevel * 8
  const first = tile.index * tileWidth
  const nodes: Uint8Array[] = []
  const [from, to] = [nodeKey(level, first), nodeKey(level, first + tile.width)]
  for await (const [key, hash] of store.range('ledgerNodes', from, to)) {
    if (key !== nodeKey(level, first + nodes.length) || !(hash instanceof Uint8Array)) break
    nodes.push(hash)
  }
  if (nodes.length < tile.width) throw missing(`tree node ${nodeKey(level, first + nodes.length)}`)
  return encodeTile(tile, (_, index) => nodes[index - first] as Uint8Array)
}

/**
 * Calls `work` with stored tree nodes. It is called twice, first with zeros, and must request the
 * same nodes both times. A proof needs at most a few hundred.
 */
export async function withNodes<T>(
  store: Pick<Reading, 'get'>,
  work: (nodeAt: NodeAt) => T,
): Promise<T> {
  const keys = new Set<string>()
  work((level, index) => {
    keys.add(nodeKey(level, index))
    return new Uint8Array(32)
  })
  const nodes = new Map<string, Uint8Array>()
  // On a busy daemon, each sequential read would wait for a turn of the event loop.
  await Promise.all(
    Array.from(keys, async (key) => {
      const node = await store.get('ledgerNodes', key)
      if (!(node instanceof Uint8Array)) throw missing(`tree node ${key}`)
      nodes.set(key, node)
    }),
  )
  return work((level, index) => {
    const node = nodes.get(nodeKey(level, index))
    assert(node, 'both passes request the same nodes')
    return node
  })
}

const nodesCachedMax = 4_096

/** Caches the nodes of one log for `withNodes`. They never change, and proofs share the upper ones. */
export function cachingNodes(store: Pick<Reading, 'get'>): Pick<Reading, 'get'> {
  const cache = new Map<string, Promise<unknown>>()
  const read = async (table: string, key: string): Promise<unknown> => {
    let node: unknown
    try {
      return (node = await store.get(table, key))
    } finally {
      if (node === undefined) cache.delete(key)
    }
  }
  return {
    get(table, key) {
      if (cache.size >= nodesCachedMax) cache.clear()
      if (!cache.has(key)) cache.set(key, read(table, key))
      return cache.get(key)!
    },
  }
}

function missing(what: string): StoreError {
  return new StoreError('CORRUPT', `${what} is missing from the database`)
}
