// [SUPPLY-6] Divides the chunks of an input tree into those that any host of the job may fetch, and
// those that only offered files have.

import type { Hash } from '../../protocol/base/ids.ts'
import { checkOf } from '../../protocol/rules/jobs/data/lookups.ts'
import { isStub } from '../../protocol/rules/jobs/file-attributes.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { loadTree } from '../staging/stored-tree.ts'
import { BoundedMap } from '../system/bounded-map.ts'

export interface InputClasses {
  /** The chunks of the manifest and of the named files. */
  readonly named: ReadonlySet<Hash>
  readonly namedFiles: number
  readonly namedBytes: number
  /** For each other chunk: the positions in `offeredPaths` of the files that have it. */
  readonly offered: ReadonlyMap<Hash, readonly number[]>
  /** In the order of the manifest. Stored records refer to these positions. */
  readonly offeredPaths: readonly string[]
  readonly offeredBytes: number
}

/** A transfer makes many requests for one tree. */
const cachedTreesMax = 64
const caches = new WeakMap<ChunkStore, BoundedMap<Hash, InputClasses>>()

/** The host of any other job fetches the offered files with the named ones. */
export function defersOffered(document: JobDocument): boolean {
  return checkOf(document)?.required === true
}

/** @throws CHUNK_MISSING, TREE_REFUSED */
export async function inputClassesOf(store: ChunkStore, tree: Hash): Promise<InputClasses> {
  const cache = caches.getOrInsertComputed(store, () => new BoundedMap(cachedTreesMax))
  const classes = cache.get(tree) ?? (await classify(store, tree))
  cache.refresh(tree, classes)
  return classes
}

export function hasChunk({ named, offered }: InputClasses, hash: Hash): boolean {
  return named.has(hash) || offered.has(hash)
}

async function classify(store: ChunkStore, tree: Hash): Promise<InputClasses> {
  const { manifest, packing } = await loadTree(store, tree)
  const namedFiles = manifest.files.filter((file) => !isStub(file))
  const offeredFiles = manifest.files.filter(({ offeredBy }) => offeredBy !== undefined)
  const named = new Set([...namedFiles.flatMap(({ chunks }) => chunks), ...packing])
  const offered = new Map<Hash, number[]>()
  for (const [position, { chunks }] of offeredFiles.entries()) {
    for (const hash of new Set(chunks))
      if (!named.has(hash)) offered.getOrInsertComputed(hash, () => []).push(position)
  }
  const bytesOf = (files: typeof namedFiles): number =>
    files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
  return {
    named,
    namedFiles: namedFiles.length,
    namedBytes: bytesOf(namedFiles),
    offered,
    offeredPaths: offeredFiles.map(({ path }) => path),
    offeredBytes: bytesOf(offeredFiles),
  }
}
