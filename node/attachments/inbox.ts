// Buffers the chunks that peers have attached, until the state machine requests their tree.
//
// Invariants [ATTACH-3]: the buffer is in memory, and is bounded per peer and in total. A chunk
// reaches the spool only as part of a tree that this site is about to fetch from the same peer.

import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import {
  chunksOf,
  sizeOf,
  unpackManifest,
  unpackRoot,
  type Manifest,
} from '../../protocol/rules/jobs/manifest.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { storePacked } from '../staging/stored-tree.ts'
import type { Counters } from '../system/counters.ts'
import { openByteCache, type ByteCache } from './byte-cache.ts'
import { decodeAttachment } from './format.ts'

export interface WantedTree {
  readonly treeHash: Hash
  /** Retains the tree's chunks. */
  readonly owner: string
  /** The declared size of the tree's files. Nothing of a larger tree is stored. */
  readonly bytesMax?: number
}

export interface Inbox {
  receive(from: string, body: Uint8Array): void
  /** Returns whether the root of the tree is buffered. */
  has(from: string, treeHash: Hash): boolean
  /**
   * Stores the attached chunks of a tree. Returns whether the entire tree is now stored and
   * retained; otherwise the caller must fetch the rest.
   * @throws SPOOL_FULL
   */
  store(from: string, wanted: WantedTree): Promise<boolean>
}

type Chunks = ByteCache<Hash, Uint8Array>

const bytesPerPeerMax = 1024 * 1024
const bytesTotalMax = 16 * 1024 * 1024

export function openInbox(store: ChunkStore, counters: Counters): Inbox {
  const peers = openByteCache<string, Chunks>(bytesTotalMax)
  /** Many tasks of an array often return the same tree at once. */
  const storing = new Map<string, Promise<boolean>>()

  async function storeTree(from: string, wanted: WantedTree): Promise<boolean> {
    const { treeHash, owner, bytesMax = Infinity } = wanted
    const buffered = peers.get(from)
    const tree = buffered && treeIn(buffered, treeHash)
    if (!tree || sizeOf(tree.manifest) > bytesMax) return false
    const { manifest, chunks } = tree
    let isComplete = true
    for (const [hash, length] of chunksOf(manifest)) {
      const bytes = buffered.get(hash)
      if (bytes?.length === length) chunks.set(hash, bytes)
      else isComplete = false
    }
    await storePacked(store, { treeHash, manifest, chunks }, owner)
    return isComplete
  }

  return {
    receive(from, body) {
      const chunks = decodeAttachment(body)
      if (!chunks) return counters.add('attachmentsMalformed')
      counters.add('attachmentsReceived')
      const buffered = peers.get(from) ?? openByteCache(bytesPerPeerMax)
      // A view would keep the entire frame in memory.
      for (const chunk of chunks)
        buffered.set(sha256Hex(chunk), new Uint8Array(chunk), chunk.length)
      peers.set(from, buffered, buffered.bytes())
    },
    has: (from, treeHash) => peers.get(from)?.get(treeHash) !== undefined,
    async store(from, wanted) {
      const key = `${from} ${wanted.treeHash} ${wanted.owner} ${wanted.bytesMax}`
      const stored = storing.get(key) ?? storeTree(from, wanted).finally(() => storing.delete(key))
      storing.set(key, stored)
      const isComplete = await stored
      if (isComplete) counters.add('attachedTreesUsed')
      return isComplete
    },
  }
}

/** Returns the manifest and its chunks. An invalid tree is left to the fetch, which reports it. */
function treeIn(
  buffered: Chunks,
  treeHash: Hash,
): { readonly manifest: Manifest; readonly chunks: Map<Hash, Uint8Array> } | undefined {
  const rootBytes = buffered.get(treeHash)
  const root = rootBytes && unpackRoot(rootBytes)
  if (!rootBytes || !root?.ok) return undefined
  // A manifest of several chunks is too large to be attached, and fails the length check.
  const manifestHash = root.value.chunks[0]!
  const manifestBytes = buffered.get(manifestHash)
  const manifest = manifestBytes && unpackManifest(root.value, manifestBytes)
  if (!manifestBytes || !manifest?.ok) return undefined
  const chunks = new Map([
    [treeHash, rootBytes],
    [manifestHash, manifestBytes],
  ])
  return { manifest: manifest.value, chunks }
}
