// Stores trees in the chunk store and loads them by hash.

import type { Hash } from '../../protocol/base/ids.ts'
import {
  applyAttributes,
  attributesFileOf,
  chunksOf,
  describeStageRefusal,
  packTree,
  unpackManifest,
  unpackRoot,
  type Manifest,
} from '../../protocol/rules/jobs/manifest.ts'
import { BoundedMap } from '../system/bounded-map.ts'
import type { ChunkStore } from './chunk-store.ts'
import { ignoreStagingError, StagingError } from './staging-error.ts'

type ChunkTarget = Pick<ChunkStore, 'put' | 'retain'>

export const emptyManifest: Manifest = { files: [], directories: [] }

/**
 * Caches the chunk lists of recently stored trees, but only small ones, such as typical task
 * results.
 */
const recent = new WeakMap<ChunkTarget, BoundedMap<Hash, readonly Hash[]>>()
const recentTreesMax = 1_000
const recentChunksMax = 64

/**
 * Stores a manifest and retains its entire tree for `owner`. The files' chunks must already exist.
 * @throws TREE_TOO_LARGE, SPOOL_FULL
 */
export async function storeTree(
  store: ChunkTarget,
  manifest: Manifest,
  owner: string,
): Promise<Hash> {
  const packed = packTree(manifest)
  if (!packed.ok) throw new StagingError('TREE_TOO_LARGE', describeStageRefusal(packed.refusal))
  const { treeHash, chunks } = packed.value
  const all = new Map(chunks.map(({ hash, bytes }) => [hash, bytes]))
  await storePacked(store, { treeHash, manifest, chunks: all }, owner)
  return treeHash
}

/** Like `storeTree`, for a tree that is already packed. It may include new file chunks. */
export async function storePacked(
  store: ChunkTarget,
  tree: {
    readonly treeHash: Hash
    readonly manifest: Manifest
    readonly chunks: ReadonlyMap<Hash, Uint8Array>
  },
  owner: string,
): Promise<void> {
  const { treeHash, manifest, chunks } = tree
  const all = [...new Set([...chunksOf(manifest).keys(), ...chunks.keys()])]
  await store.retain(owner, all)
  await Promise.all(Array.from(chunks, ([hash, bytes]) => store.put(hash, bytes)))
  noteStored(store, treeHash, all)
}

function noteStored(store: ChunkTarget, treeHash: Hash, all: readonly Hash[]): void {
  if (all.length > recentChunksMax) return
  let trees = recent.get(store)
  if (!trees) recent.set(store, (trees = new BoundedMap<Hash, readonly Hash[]>(recentTreesMax)))
  trees.refresh(treeHash, all)
}

/**
 * Retains a stored tree for an additional owner. A recently stored tree is not read again.
 * @throws CHUNK_MISSING, TREE_REFUSED, SPOOL_FULL
 */
export async function retainTree(store: ChunkStore, treeHash: Hash, owner: string): Promise<void> {
  const known = recent.get(store)?.get(treeHash)
  if (known && (await store.has(treeHash))) {
    await store.retain(owner, known)
    return
  }
  const { manifest, packing } = await loadTree(store, treeHash)
  await store.retain(owner, [...chunksOf(manifest).keys(), ...packing])
}

type ChunkSource = Pick<ChunkStore, 'read'>

interface LoadedTree {
  readonly manifest: Manifest
  /** The chunks of the tree that belong to none of its files. */
  readonly packing: readonly Hash[]
}

/**
 * Loads the manifest of a tree whose root, pieces and attributes are stored.
 * @throws CHUNK_MISSING, TREE_REFUSED
 */
export async function loadTree(store: ChunkStore, treeHash: Hash): Promise<LoadedTree> {
  return withAttributes(store, treeHash, await loadPackedTree(store, treeHash))
}

/**
 * Loads the manifest in its transfer form, in which the attributes are one of its files.
 * @throws CHUNK_MISSING, TREE_REFUSED
 */
export async function loadPackedTree(store: ChunkSource, treeHash: Hash): Promise<LoadedTree> {
  const root = unpackRoot(await requireChunk(store, treeHash, treeHash))
  if (!root.ok) throw treeRefused(treeHash, describeStageRefusal(root.refusal))
  const manifest = unpackManifest(root.value, await joinChunks(store, root.value.chunks, treeHash))
  if (!manifest.ok) throw treeRefused(treeHash, describeStageRefusal(manifest.refusal))
  return { manifest: manifest.value, packing: [...root.value.chunks, treeHash] }
}

/** Applies the attributes file of a packed tree to its manifest. @throws CHUNK_MISSING */
export async function withAttributes(
  store: ChunkStore,
  treeHash: Hash,
  packed: LoadedTree,
): Promise<LoadedTree> {
  const file = attributesFileOf(packed.manifest)
  if (!file) return packed
  const manifest = applyAttributes(packed.manifest, await joinChunks(store, file.chunks, treeHash))
  return { manifest, packing: [...file.chunks, ...packed.packing] }
}

/** Like `loadTree`, but returns undefined if the tree is invalid or no longer stored. */
export function loadTreeIfStored(
  store: ChunkStore,
  treeHash: Hash,
): Promise<LoadedTree | undefined> {
  return loadTree(store, treeHash).catch(ignoreStagingError)
}

/** Returns the content of a file, without any chunks that are missing. */
export async function storedContent(store: ChunkSource, hashes: readonly Hash[]): Promise<Buffer> {
  const pieces: Buffer[] = []
  for (const hash of hashes) pieces.push((await store.read(hash)) ?? Buffer.alloc(0))
  return Buffer.concat(pieces)
}

/** Returns the content of a file of a tree. @throws CHUNK_MISSING */
export async function joinChunks(
  store: ChunkSource,
  hashes: readonly Hash[],
  treeHash: Hash,
): Promise<Buffer> {
  const pieces: Buffer[] = []
  for (const hash of hashes) pieces.push(await requireChunk(store, hash, treeHash))
  return pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces)
}

export function treeRefused(treeHash: Hash, why: string): StagingError {
  return new StagingError('TREE_REFUSED', `tree ${treeHash} was rejected: ${why}`)
}

async function requireChunk(store: ChunkSource, hash: Hash, treeHash: Hash): Promise<Buffer> {
  const bytes = await store.read(hash)
  if (bytes) return bytes
  const what = `chunk ${hash} of tree ${treeHash} is missing`
  throw new StagingError('CHUNK_MISSING', `${what}; fetch the tree again`)
}
