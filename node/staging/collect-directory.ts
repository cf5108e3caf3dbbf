// Collects a task's directory in the cheapest way that suffices: as a small tree or in parts by the
// small-file thread, or else by the main thread.

import type { FileHandle } from 'node:fs/promises'
import { isStub } from '../../protocol/rules/jobs/file-attributes.ts'
import type { Manifest } from '../../protocol/rules/jobs/manifest.ts'
import type { OutputPattern } from '../../protocol/rules/jobs/output-patterns.ts'
import { compareWithBaseline } from './change-set.ts'
import type { ChunkStore } from './chunk-store.ts'
import { collectParts } from './collect-parts.ts'
import { collectTree, type Collected, type CollectOptions } from './collect.ts'
import type { SmallFiles } from './small-files-thread.ts'
import { collectedEntries, smallBytes } from './small-files.ts'
import { storePacked, storeTree } from './stored-tree.ts'
import {
  openTask,
  taskReaders,
  unlock,
  type ParamsOf,
  type Reader,
  type ResultOf,
  type TaskNames,
} from './task-readers.ts'

interface Reading {
  /** The spool. */
  readonly root: FileHandle
  readonly small: SmallFiles
}

export async function readTask<Name extends keyof typeof taskReaders>(
  { root, small }: Reading,
  name: Name,
  params: ParamsOf<Name>,
): Promise<ResultOf<Name>> {
  const read = await small.readTask({ name, params })
  return read ? read.result : await (taskReaders[name] as Reader<Name>)(root, params)
}

/** Sending a larger manifest to the thread would cost more than it could save. */
function isShort(manifest: Manifest | undefined): boolean {
  const { files = [], directories = [], links = [] } = manifest ?? {}
  return files.length + directories.length + links.length <= collectedEntries
}

/** @throws TREE_TOO_LARGE, SPOOL_FULL */
export async function collectDirectory(
  { store, ...reading }: Reading & { readonly store: ChunkStore },
  task: TaskNames,
  patterns: readonly OutputPattern[],
  options: CollectOptions,
): Promise<Collected> {
  const { root, small } = reading
  const { signal: _, isStagedLink: __, inputs, large, restore, external, ...sendable } = options
  const { owner, bytesMax, streams, attributes, baseline, outsideOf, roots } = options
  const [selection, largeBytesMin] = [{ ...sendable, task, patterns }, large?.bytesMin]
  const maySend = !external && isShort(baseline?.staged)
  const compare = async () => {
    if (!baseline) return undefined
    const params = { ...selection, baseline }
    const read = maySend && (await small.readTask({ name: 'compare', params, largeBytesMin }))
    if (read) return read.result
    await using directory = await openTask(root, task)
    return await compareWithBaseline(directory, patterns, { ...options, baseline })
  }
  // Unlocking costs more than the whole fast path, which declines a locked directory.
  const startsFast = !baseline && outsideOf === undefined
  const hasOutside =
    !startsFast && (await readTask(reading, 'hasOutsideWrites', { task, seenAt: outsideOf }))
  const mayBeSmall =
    (largeBytesMin ?? Infinity) > smallBytes &&
    streams &&
    !hasOutside &&
    !external &&
    !roots &&
    !baseline?.staged.files.some(isStub) &&
    /^\d+$/.test(task[1])
  const comparison = await compare()
  const changes = comparison?.changes
  const hasProblems = changes?.complete === false && changes.deleted.length > 0
  const globs = patterns.map(({ text }) => text)
  const request = { tranche: task[0], task: Number(task[1]), patterns: globs }
  const tree =
    mayBeSmall && !hasProblems && !comparison?.originalModes.size && !restore
      ? await small.collect({ ...request, bytesMax, attributes, changes })
      : undefined
  if (tree) {
    await storePacked(store, tree, owner)
    return { ...tree, problems: [], problemCount: 0 }
  }
  if (startsFast) await unlock(root, task)
  const found = {
    comparison,
    outsideOf: hasOutside ? outsideOf : undefined,
    inputs: await inputs?.(),
  }
  if (!mayBeSmall && maySend && isShort(found.inputs)) {
    const params = { ...selection, ...found }
    const read = await small.readTask({ name: 'collect', params, largeBytesMin })
    if (read) {
      const { chunks, ...collected } = read.result
      if (!restore || !attributes) {
        await storePacked(store, read.result, owner)
        return collected
      }
      await Promise.all(Array.from(chunks, ([hash, bytes]) => store.put(hash, bytes)))
      const manifest = restore(collected.manifest)
      return { ...collected, manifest, treeHash: await storeTree(store, manifest, owner) }
    }
  }
  const collection = { ...options, ...found, store }
  await using directory = await openTask(root, task)
  const collected =
    mayBeSmall && (await collectParts(small, { ...collection, ...request, directory }))
  return collected || (await collectTree(directory, patterns, collection))
}
