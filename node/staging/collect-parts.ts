// Collects thousands of result files of one task. The small-file thread reads them in parts, and
// each part is stored before the next one is requested. Larger files are read in this thread.

import type { FileHandle } from 'node:fs/promises'
import { codeOf } from '../system/failure.ts'
import { storeCollected, type Collected, type Collection } from './collect.ts'
import { openNested } from './confined.ts'
import type { CollectPart } from './result-parts.ts'
import type { SmallFiles } from './small-files-thread.ts'
import { openTreeBuilder, type TreeBuilder } from './tree-builder.ts'

interface CollectParts extends Collection, Omit<CollectPart, 'walk' | 'isOver'> {
  /** The task's directory. */
  readonly directory: FileHandle
}

let walks = 0

/**
 * Returns undefined if the caller must use the general path (collect.ts).
 * @throws TREE_TOO_LARGE, SPOOL_FULL
 */
export async function collectParts(
  small: SmallFiles,
  options: CollectParts,
): Promise<Collected | undefined> {
  const { tranche, task, patterns, directory, store, signal } = options
  const builder = openTreeBuilder(options)
  const request = { walk: walks++, tranche, task, patterns }
  try {
    for (;;) {
      signal?.throwIfAborted()
      const part = await small.part(request)
      if (!part) return undefined
      await Promise.all(Array.from(part.chunks, ([hash, bytes]) => store.put(hash, bytes)))
      for (const file of part.files) builder.stored(file)
      for (const path of part.directories) builder.emptyDirectory(path)
      for (const file of part.large) {
        if (!(await addLarge(builder, directory, file))) return undefined
      }
      if (part.missing) return await storeCollected(directory, builder, part.missing, options)
    }
  } finally {
    await small.part({ ...request, isOver: true })
  }
}

/** Adds a large file to the tree. Returns false if it is no longer a regular file. */
async function addLarge(
  builder: TreeBuilder,
  root: FileHandle,
  { path, names }: { readonly path: string; readonly names: readonly string[] },
): Promise<boolean> {
  try {
    await using found = await openNested(root, names)
    const stats = await found.stat()
    if (stats.isFile()) await builder.file(path, found, stats)
    return stats.isFile()
  } catch (error) {
    if (['ENOENT', 'ENOTDIR', 'ELOOP'].includes(codeOf(error))) return false
    throw error
  }
}
