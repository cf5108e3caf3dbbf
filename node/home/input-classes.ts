// [SUPPLY-6] Divides the chunks of an input tree into those that any host of the job may fetch, and
// those that only offered files have. Assigns these classes to inherited files.

import type { Hash } from '../../protocol/base/ids.ts'
import { isDataPath } from '../../protocol/rules/jobs/data/data-list.ts'
import { defersOffered, isGeneratedInput } from '../../protocol/rules/jobs/data/lookups.ts'
import { isStub } from '../../protocol/rules/jobs/file-attributes.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import type { Manifest } from '../../protocol/rules/jobs/manifest.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { loadTree } from '../staging/stored-tree.ts'
import { BoundedMap } from '../system/bounded-map.ts'

export interface InputClasses {
  /** The chunks of the manifest and of the named files. */
  readonly named: ReadonlySet<Hash>
  /** Only the owner's files count, and not the lists and archives that gridnode adds. */
  readonly namedPaths: readonly string[]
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
  const ownFiles = namedFiles.filter(({ path }) => !isDataPath(path) && !isGeneratedInput(path))
  const bytesOf = (files: typeof namedFiles): number =>
    files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
  return {
    named,
    namedPaths: ownFiles.map(({ path }) => path),
    namedBytes: bytesOf(ownFiles),
    offered,
    offeredPaths: offeredFiles.map(({ path }) => path),
    offeredBytes: bytesOf(offeredFiles),
  }
}

/**
 * [SUPPLY-6] Gives each file of a merged tree the class of the job's own file at that path, instead
 * of the one that it had in a parent. A checked job is offered all other inherited files.
 */
export function withClasses(merged: Manifest, sent: Manifest, job: JobDocument): Manifest {
  const own = new Map(sent.files.map((file) => [file.path, file]))
  // No submitted file is like an inherited one, so a host does not fetch one for the other.
  const parents = 1 + sent.files.reduce((last, { offeredBy = 0 }) => Math.max(last, offeredBy), 0)
  const isDeferred = defersOffered(job)
  const files = merged.files.map((entry) => {
    const submitted = own.get(entry.path)
    if (entry === submitted) return entry
    const { offeredBy: _, ...file } = entry
    const isNamed = file.sizeBytes === 0 || (submitted ? !isStub(submitted) : !isDeferred)
    return isNamed ? file : { ...file, offeredBy: submitted?.offeredBy ?? parents }
  })
  return { ...merged, files }
}
