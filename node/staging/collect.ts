// Collects the results of a task: the files that match its output patterns become a tree in the
// chunk store. No link that a job makes leads out of its directory (walk.ts). Our own `.gridnode`
// is no output, but a link to a file in it may be.

import type { Stats } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { dirname, join, relative } from 'node:path'
import { exceedsBytes } from '../../protocol/base/encoding.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { linkDestination } from '../../protocol/rules/jobs/file-attributes.ts'
import {
  reservedName,
  withoutAttributes,
  type Manifest,
} from '../../protocol/rules/jobs/manifest.ts'
import type { OutputPattern } from '../../protocol/rules/jobs/output-patterns.ts'
import { streamNames } from '../../protocol/rules/jobs/results.ts'
import { codeOf } from '../system/failure.ts'
import type { ChunkStore } from './chunk-store.ts'
import { isWithin, openAny, openDirectory, realPathOf } from './confined.ts'
import { openWanted } from './output-filter.ts'
import { storeTree } from './stored-tree.ts'
import { openTreeBuilder, type BuiltTree, type TreeBuilder } from './tree-builder.ts'
import { walkTree } from './walk.ts'

export interface CollectOptions {
  /** Retains the tree's chunks. */
  readonly owner: string
  /** The limit for new and changed files. */
  readonly bytesMax: number
  readonly signal?: AbortSignal | undefined
  /** Also takes the standard streams, as files `stdout` and `stderr` in place of the job's own. */
  readonly streams?: boolean
  /** Whether the tree has file times and symbolic links. */
  readonly attributes?: boolean
  /** Loads the files that the task started with. Not called for a small tree. */
  readonly inputs?: () => Promise<Manifest>
  /** Inputs that have not changed may be left out of the tree. */
  readonly isChangedOnly?: boolean
  /** The path under which the task saw its directory, if its owner can receive links. */
  readonly seenAt?: string | undefined
}

export interface Collected extends BuiltTree {
  readonly treeHash: Hash
  /** Patterns that matched nothing, as they were given. */
  readonly missing: readonly string[]
}

/** A collection that was begun: where its files go, and what they are compared with. */
export interface Collection extends Omit<CollectOptions, 'inputs'> {
  readonly store: ChunkStore
  readonly inputs?: Manifest | undefined
}

/** @throws TREE_TOO_LARGE, SPOOL_FULL */
export async function collectTree(
  root: FileHandle,
  patterns: readonly OutputPattern[],
  options: Collection,
): Promise<Collected> {
  const { signal, seenAt, streams = false } = options
  const builder = openTreeBuilder(options)
  const wanted = openWanted(patterns, streams)
  const tops = [await realPathOf(root), ...(seenAt === undefined ? [] : [seenAt])]
  // Without patterns there is nothing to look for.
  if (patterns.length > 0)
    await walkTree({
      root,
      prefix: '',
      enters: wanted.enters,
      takes: (path, kind) =>
        wanted.takes(path, kind) || (kind === 'file' && wanted.isShadowed(path)),
      async file(path, handle, stats) {
        if (wanted.isShadowed(path)) return noteShadowed(builder, options, { path, stats })
        await builder.file(path, handle, stats)
        wanted.note(path, 'file')
      },
      emptyDirectory(path) {
        builder.emptyDirectory(path)
        wanted.note(path, 'directory')
      },
      link(path, content) {
        const link = { path, target: portableTarget(path, content, tops) }
        if (!wanted.takes(path, 'file') || exceedsBytes(link.target, limits.pathBytes)) return false
        return builder.link(link) || (seenAt !== undefined && linkDestination(link) !== undefined)
      },
      problem: (problem) => builder.problem(problem),
      signal,
    })
  if (streams) for (const name of await takeStreams(root, builder)) wanted.note(name, 'file')
  return storeCollected(builder, wanted.missing(), options)
}

/** @throws TREE_TOO_LARGE, SPOOL_FULL */
export async function storeCollected(
  builder: TreeBuilder,
  missing: readonly string[],
  { store, owner, attributes }: Collection,
): Promise<Collected> {
  const built = builder.finish()
  const manifest = attributes === true ? built.manifest : withoutAttributes(built.manifest)
  return { ...built, manifest, missing, treeHash: await storeTree(store, manifest, owner) }
}

/** An absolute link into the task's directory becomes relative, so that it holds at other sites. */
function portableTarget(path: string, target: string, tops: readonly string[]): string {
  const top = target.startsWith('/') ? tops.find((one) => isWithin(target, one)) : undefined
  return top === undefined ? target : relative(dirname(join(top, path)), target) || '.'
}

/** An input of that name, such as a fetched log of an earlier job, is no lost result. */
function noteShadowed(
  builder: TreeBuilder,
  { inputs }: Collection,
  { path, stats }: { readonly path: string; readonly stats: Stats },
): void {
  if (inputs?.files.some((file) => file.path === path && file.sizeBytes === stats.size)) return
  builder.problem({ path, reason: 'stream_name', problem: 'has the name of a standard stream' })
}

/** The streams that the scheduler has written: the names of those that are there. */
async function takeStreams(root: FileHandle, builder: TreeBuilder): Promise<string[]> {
  const taken: string[] = []
  await unlessReplaced(async () => {
    await using own = await openDirectory(root, reservedName)
    for (const name of streamNames) {
      await unlessReplaced(async () => {
        await using found = await openAny(own, name)
        const stats = await found.stat()
        if (!stats.isFile()) return
        await builder.file(name, found, stats)
        taken.push(name)
      })
    }
  })
  return taken
}

/** A job may have replaced our directory, or files in it, by a link or a file. */
async function unlessReplaced(work: () => Promise<void>): Promise<void> {
  try {
    await work()
  } catch (error) {
    if (!['ENOENT', 'ENOTDIR', 'ELOOP'].includes(codeOf(error))) throw error
  }
}
