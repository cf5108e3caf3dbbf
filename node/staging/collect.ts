// Collects the results of a task: the files that match its output patterns become a tree in the
// chunk store. No link that a job creates is followed out of its directory (walk.ts). `.gridnode`
// is not an output, but a link to a file in it may be.

import type { Stats } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { dirname, join, relative } from 'node:path'
import { exceedsBytes } from '../../protocol/base/encoding.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import {
  absoluteDestination,
  fileTimeOf,
  linkDestination,
  type ChangeSet,
} from '../../protocol/rules/jobs/file-attributes.ts'
import {
  reservedName,
  withoutAttributes,
  type Manifest,
} from '../../protocol/rules/jobs/manifest.ts'
import type { OutputPattern } from '../../protocol/rules/jobs/output-patterns.ts'
import { streamNames } from '../../protocol/rules/jobs/results.ts'
import {
  absolutePathOf,
  isDiscarded,
  isInside,
  isRootPath,
  rootPaths,
  rootsDirectory,
  type Roots,
} from '../../protocol/rules/jobs/roots.ts'
import { ignoring } from '../system/failure.ts'
import type { ChunkStore } from './chunk-store.ts'
import { walkOutside } from './collect-outside.ts'
import {
  openAny,
  openDirectory,
  realPathOf,
  restoreAccess,
  type OriginalModes,
} from './confined.ts'
import { withDirectoryModes } from './directory-modes.ts'
import { externalFile, type ExternalFile } from './external-files.ts'
import { inputLinkFollower } from './input-links.ts'
import { openOutputFilter } from './output-filter.ts'
import { StagingError } from './staging-error.ts'
import { storeTree } from './stored-tree.ts'
import { hasStubMode, isUntouched, openStubs } from './stubs.ts'
import {
  openTreeBuilder,
  type BuiltTree,
  type LargeResults,
  type TreeBuilder,
} from './tree-builder.ts'
import { walkTree, type Problem, type Walk } from './walk.ts'

export interface CollectOptions {
  /** The owner that retains the tree's chunks. */
  readonly owner: string
  /** Size limit for new and changed files. */
  readonly bytesMax: number
  readonly signal?: AbortSignal | undefined
  /**
   * Also collects the standard streams as `stdout` and `stderr`, replacing files of those names.
   */
  readonly streams?: boolean
  /** Whether the tree includes file times, modes and symbolic links. */
  readonly attributes?: boolean
  /** Restores attributes that were changed to make the files readable. */
  readonly restore?: ((manifest: Manifest) => Manifest) | undefined
  /** Loads the files that the task started with. Not called for a small tree. */
  readonly inputs?: () => Promise<Manifest>
  /** Allows unchanged inputs to be omitted from the tree. */
  readonly isChangedOnly?: boolean
  /** The path under which the task saw its directory, if its owner can receive links. */
  readonly seenAt?: string | undefined
  /** [ROOT-5] The job's `seen_at`, to also collect what the task wrote outside its directory. */
  readonly outsideOf?: string | undefined
  readonly omitsUnchangedRoots?: boolean
  /** The job's roots, with `seenAt`. */
  readonly roots?: Roots | undefined
  /** Identifies the host's own links to sources and data sets, which are not results. */
  readonly isStagedLink?: ((path: string, target: string) => boolean) | undefined
  /** Sends the output files elsewhere. Only the streams and empty directories enter the tree. */
  readonly external?: SendFiles | undefined
  /** Adds a change set to the tree. */
  readonly baseline?: Baseline | undefined
  readonly large?: LargeResults | undefined
}

/** [STAGE-11] The state of a task's directory when the task started. */
export interface Baseline {
  /** The files and links that staging wrote. */
  readonly staged: Manifest
  /** The changes of the task's earlier runs. */
  readonly earlier: ChangeSet
  /** Writes outside the patterns are repeated by the next run, so they are not lost. */
  readonly isCheckpoint?: boolean
}

/** How a directory differs from its baseline, before any file has been read. */
export interface Comparison {
  readonly changes: ChangeSet
  readonly originalModes: OriginalModes
  readonly problems: readonly Problem[]
}

/** Is called once, after the walk. The files can be opened until it returns. */
export type SendFiles = (files: readonly ExternalFile[]) => Promise<void>

export interface Collected extends BuiltTree {
  readonly treeHash: Hash
  /** The original text of the patterns that matched nothing. */
  readonly missing: readonly string[]
}

/** A collection in progress: the store for its files, and the inputs to compare them with. */
export interface Collection extends Omit<CollectOptions, 'inputs'> {
  readonly store: Pick<ChunkStore, 'addFile' | 'put' | 'retain'>
  readonly inputs?: Manifest | undefined
  readonly comparison?: Comparison | undefined
}

/** @throws TREE_TOO_LARGE, SPOOL_FULL */
export async function collectTree(
  root: FileHandle,
  patterns: readonly OutputPattern[],
  options: Collection,
): Promise<Collected> {
  const { signal, seenAt, roots: shared, external, streams = false } = options
  const builder = openTreeBuilder(options)
  const filter = openOutputFilter(patterns, streams)
  const top = { handle: root, path: await realPathOf(root) }
  const roots = [top.path, ...(seenAt === undefined ? [] : [seenAt])]
  const isDiscardedPath = (path: string): boolean =>
    shared !== undefined && isDiscarded(seenAt!, shared, path)
  const sent: ExternalFile[] = []
  const given = options.baseline?.staged ?? options.inputs
  const inputLinks = new Map(given?.links?.map(({ path, target }) => [path, target]))
  const stubOf = openStubs(top.path, options.inputs)
  // Without patterns, the directory need not be searched.
  if (patterns.length > 0) {
    const walk: Walk = {
      root,
      prefix: '',
      prepare: (directory) => restoreAccess(directory, options.comparison?.originalModes),
      enters: (path) => filter.enters(path) && !isDiscardedPath(path),
      takes: (path, kind) =>
        filter.takes(path, kind) || (kind === 'file' && filter.isShadowed(path)),
      async file(path, handle, stats) {
        const stub = hasStubMode(stats) && (await stubOf(handle))
        if (filter.isShadowed(path))
          return stub ? undefined : noteShadowed(builder, options, { path, stats })
        if (stub && !isUntouched(stub, stats))
          builder.problem({ path, reason: 'changed', problem: 'was written without the recorder' })
        else if (stub) builder.stored({ ...stub, path })
        else if (!external) {
          await builder.file(path, handle, stats)
        } else if (sent.push(await externalFile(top, path, handle)) > limits.filesPerManifest) {
          throw new StagingError('TREE_TOO_LARGE', `more than ${limits.filesPerManifest} files`)
        }
        filter.note(path, 'file')
      },
      emptyDirectory(path) {
        builder.emptyDirectory(path)
        filter.note(path, 'directory')
      },
      link(path, content, stats) {
        if (options.isStagedLink?.(path, content)) return true
        const input = inputLinks.get(path)
        const isKept = input === content || isRootPath(path)
        const link = { path, target: portableTarget(path, content, isKept ? [] : roots) }
        if (!filter.takes(path, 'file') || exceedsBytes(link.target, limits.pathBytes)) return false
        // A target that is not UTF-8 has been decoded with replacement characters.
        if (content.includes('\ufffd')) return false
        // A link is sent as a copy of its target.
        if (external) return options.inputs?.links?.some((one) => one.path === path) ?? false
        const isRewritten =
          link.target !== content &&
          !isInside(content, top.path) &&
          !exceedsBytes(content, limits.pathBytes)
        const actual = isRewritten && { actualTarget: content }
        if (builder.link({ ...link, ...actual, ...fileTimeOf(stats) }) || input === content)
          return true
        const to = shared && absoluteDestination({ ...link, path: absolutePathOf(seenAt!, path) })
        const leadsToRoot = !!to && [seenAt!, ...rootPaths(shared)].some((one) => isInside(to, one))
        return leadsToRoot || (seenAt !== undefined && linkDestination(link) !== undefined)
      },
      ...(seenAt !== undefined && {
        follow: inputLinkFollower(root, { seenAt, roots: shared, links: given?.links ?? [] }),
      }),
      problem: (problem) => builder.problem(problem),
      signal,
    }
    await walkTree(walk)
    if (options.outsideOf !== undefined) {
      if (filter.enters(rootsDirectory)) await walkOutside(walk, options.outsideOf)
      else
        builder.problem({
          path: rootsDirectory,
          reason: 'unmatched',
          problem: 'matches no output pattern',
        })
    }
  }
  await external?.(sent)
  if (streams) for (const name of await addStreams(root, builder)) filter.note(name, 'file')
  // The client adds this pattern, and a task need not change any other directory.
  const missing = filter.missing().filter((pattern) => pattern !== rootsDirectory)
  return storeCollected(root, builder, missing, options)
}

/** @throws TREE_TOO_LARGE, SPOOL_FULL */
export async function storeCollected(
  root: FileHandle,
  builder: TreeBuilder,
  missing: readonly string[],
  collection: Collection,
): Promise<Collected> {
  const { store, owner, attributes, comparison } = collection
  const { restore = (manifest) => manifest } = collection
  for (const problem of comparison?.problems ?? []) builder.problem(problem)
  const built = builder.finish(comparison?.changes)
  const manifest =
    attributes === true
      ? restore(await withDirectoryModes(root, built.manifest, comparison?.originalModes))
      : withoutAttributes(built.manifest)
  return { ...built, manifest, missing, treeHash: await storeTree(store, manifest, owner) }
}

/**
 * Makes an absolute link into the task's directory relative, so that it is valid at other sites.
 */
function portableTarget(path: string, target: string, roots: readonly string[]): string {
  const top = target.startsWith('/') ? roots.find((one) => isInside(target, one)) : undefined
  return top === undefined ? target : relative(dirname(join(top, path)), target) || '.'
}

/**
 * Reports a file that a stream replaces, unless it is an input such as the log of an earlier job.
 */
function noteShadowed(
  builder: TreeBuilder,
  { inputs }: Collection,
  { path, stats }: { readonly path: string; readonly stats: Stats },
): void {
  if (inputs?.files.some((file) => file.path === path && file.sizeBytes === stats.size)) return
  builder.problem({ path, reason: 'stream_name', problem: 'has the name of a standard stream' })
}

/** Adds the streams that the scheduler has written, and returns the names of those that exist. */
async function addStreams(root: FileHandle, builder: TreeBuilder): Promise<string[]> {
  const added: string[] = []
  await unlessReplaced(async () => {
    await using own = await openDirectory(root, reservedName)
    for (const name of streamNames) {
      await unlessReplaced(async () => {
        await using found = await openAny(own, name)
        const stats = await found.stat()
        if (!stats.isFile()) return
        await builder.file(name, found, stats)
        added.push(name)
      })
    }
  })
  return added
}

/**
 * Ignores the errors caused by a job that replaced `.gridnode`, or files in it, with a link or
 * file.
 */
async function unlessReplaced(work: () => Promise<void>): Promise<void> {
  await work().catch(ignoring('ENOENT', 'ENOTDIR', 'ELOOP'))
}
