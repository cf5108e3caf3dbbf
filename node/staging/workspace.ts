// Manages the directories of jobs: `<spool>/<tranche>/<task>/`, with our own `.gridnode/` inside. A
// task that is placed again gets a new one. Every path is walked from the spool's handle, name by
// name, and nothing outside the spool is written or deleted.

import {
  chmod,
  chown,
  lchown,
  lstat,
  mkdir,
  readdir,
  rmdir,
  statfs,
  type FileHandle,
} from 'node:fs/promises'
import { dirname, isAbsolute, join, relative, resolve } from 'node:path'
import { assert } from '../../protocol/base/assert.ts'
import type { TrancheId } from '../../protocol/base/ids.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import {
  reservedName,
  sizeOf,
  type Manifest,
  type ManifestFile,
} from '../../protocol/rules/jobs/manifest.ts'
import type { OutputPattern } from '../../protocol/rules/jobs/output-patterns.ts'
import { codeOf, messageOf } from '../system/failure.ts'
import type { Logger } from '../system/logger.ts'
import type { ChunkStore } from './chunk-store.ts'
import { collectParts } from './collect-parts.ts'
import { collectTree, type Collected, type CollectOptions } from './collect.ts'
import {
  below,
  isWithin,
  makeDirectory,
  openAny,
  openDirectories,
  openDirectory,
  openRoot,
  pathOf,
  readAll,
  reopenForReading,
} from './confined.ts'
import { lookAt, type Looked } from './inspect.ts'
import { placeTree } from './place.ts'
import { removeTree } from './removal.ts'
import { openSmallFiles } from './small-files-thread.ts'
import type { PlaceSmall } from './small-files.ts'
import { spoolFull, StagingError, writeError } from './staging-error.ts'
import { storePacked } from './stored-tree.ts'

export interface Peeked {
  readonly bytes: Uint8Array
  /** Where the next peek goes on. */
  readonly offset: number
  readonly sizeBytes: number
}

export interface Workspace {
  directory(trancheId: TrancheId, taskIndex: number): string
  /**
   * Makes the directory, its `.gridnode/` and the tree's files. May be repeated after a crash.
   * @throws CHUNK_MISSING, PLACE_REFUSED, SPOOL_FULL
   */
  place(manifest: Manifest, directory: string, signal?: AbortSignal): Promise<void>
  /**
   * Makes the directories of many tasks with a few small files each. Returns the tasks for which
   * that did not work, which need `place`.
   */
  placeSmall(request: Omit<PlaceSmall, 'freeBytesMin'>): Promise<readonly number[]>
  /** @throws TREE_TOO_LARGE, SPOOL_FULL */
  collect(
    directory: string,
    patterns: readonly OutputPattern[],
    options: CollectOptions,
  ): Promise<Collected>
  /** The first of these files that the task has created in its `.gridnode/`. */
  marker<Name extends string>(directory: string, names: readonly Name[]): Promise<Name | undefined>
  /** At most `bytesMax` bytes of the job's output so far; none while there is no output file. */
  peek(
    directory: string,
    stream: 'stdout' | 'stderr',
    range: { offset: number; bytesMax: number },
  ): Promise<Peeked>
  /**
   * What lies at `path` in a job's directory: the beginning of a list, or a piece of a file. Links
   * are not followed.
   * @throws PATH_REFUSED
   */
  look(
    directory: string,
    path: string,
    range: { offset: number; bytesMax: number },
  ): Promise<Looked>
  /** Makes a job's directory, with all that is in it, another account's; for root only. */
  give(directory: string, account: { readonly uid: number; readonly gid: number }): Promise<void>
  /** Removes a job's directory, and its tranche's when that was the last. Repeating it is fine. */
  remove(directory: string): Promise<void>
  removeTasks(trancheId: TrancheId, tasks: readonly number[]): Promise<void>
  close(): Promise<void>
}

export interface WorkspaceOptions {
  /** Made when it is not there. */
  readonly spool: string
  readonly store: ChunkStore
  /** Placing leaves at least this much of the disk free. Default 64 MiB. */
  readonly freeBytesMin?: number
  /** Told when the fast way for small files is lost. */
  readonly logger?: Pick<Logger, 'warn'>
}

/** What placing files leaves of the disk, for the database and for others. */
export const freeBytesMinDefault = 64 * 1024 * 1024
/** Few at a time, because the thread for small files also collects results, which must not wait. */
const removedAtOnce = 8
const placedAtOnce = 64
const placedBytesMax = 64 * 1024
const peekBytesMax = 4 * 1024 * 1024

export async function openWorkspace(options: WorkspaceOptions): Promise<Workspace> {
  const { store, logger } = options
  const spool = resolve(options.spool)
  const first = await mkdir(spool, { recursive: true, mode: 0o700 })
  // Job accounts must be able to traverse the parents that were created.
  for (let at = dirname(spool); first !== undefined && isWithin(at, first); at = dirname(at)) {
    await chmod(at, 0o711)
  }
  const root = await openRoot(spool)
  const freeBytesMin = options.freeBytesMin ?? freeBytesMinDefault
  /** The two names of a job's directory. */
  const namesOf = (directory: string): readonly [string, string] => {
    const [tranche, task, ...more] = relative(spool, resolve(directory)).split('/')
    const isOne = tranche && task && more.length === 0 && tranche !== '..' && task !== '..'
    assert(isOne && isAbsolute(directory), `${directory} is a job's directory in ${spool}`)
    return [tranche, task]
  }
  const opened = async <T>(
    directory: string,
    work: (handle: FileHandle) => Promise<T>,
  ): Promise<T> => {
    await using handle = await openDirectories(root, namesOf(directory), openDirectory)
    return await work(handle)
  }
  const remove = async (directory: string): Promise<void> => {
    const [tranche, task] = namesOf(directory)
    let parent: FileHandle
    try {
      parent = await openDirectory(root, tranche)
    } catch (error) {
      if (codeOf(error) === 'ENOENT') return
      throw error
    }
    try {
      await removeTree(parent, task)
    } finally {
      await parent.close()
    }
    await removeIfEmpty(root, tranche)
  }
  const directoryOf = (trancheId: string, taskIndex: number): string => {
    assert(Number.isSafeInteger(taskIndex) && taskIndex >= 0, 'a task index is a count')
    return join(spool, trancheId, String(taskIndex))
  }
  const small = openSmallFiles(root, (cause) => {
    logger?.warn('small files are staged the slow way until the next start: their thread is gone', {
      why: messageOf(cause),
    })
  })
  store.keepSmallBy(small)
  /** Places the small files of a large tree; gives those that are left. */
  const placeSmallOf = async (
    { files }: Manifest,
    directory: string,
    signal: AbortSignal | undefined,
  ): Promise<readonly ManifestFile[]> => {
    const [tranche, task] = namesOf(directory)
    const isSmall = ({ chunks, sizeBytes }: ManifestFile): boolean =>
      chunks.length === 1 && sizeBytes <= placedBytesMax
    const left = files.filter((file) => !isSmall(file))
    const all = files.filter(isSmall)
    for (let at = 0; at < all.length; at += placedAtOnce) {
      signal?.throwIfAborted()
      const some = all.slice(at, at + placedAtOnce)
      const asked = some.map(({ executable, chunks: [hash], ...file }) => ({
        ...file,
        mode: executable === 1 ? 0o755 : 0o644,
        hash: hash!,
        source: store.fileOf(hash!),
      }))
      for (const place of await small.placeChunks({ tranche, task, files: asked })) {
        left.push(some[place]!)
      }
    }
    return left
  }
  return {
    directory: directoryOf,
    async place(manifest, directory, signal) {
      await requireRoom(root, { spool, sizeBytes: sizeOf(manifest), freeBytesMin })
      const made: string[] = []
      try {
        await using handle = await makeDirectories(root, namesOf(directory), directory, made)
        // What was there before is not ours to trust.
        const isNew = made.includes(namesOf(directory)[1])
        const files = isNew ? await placeSmallOf(manifest, directory, signal) : manifest.files
        const rest = { ...manifest, files }
        await placeTree({ store, root: handle, where: directory, manifest: rest, signal })
      } catch (error) {
        // Half a tree is of no use.
        if (made.includes(namesOf(directory)[1])) await remove(directory)
        throw error
      }
    },
    async placeSmall(request) {
      // As in `give`.
      if (request.account) await chmod(pathOf(root), 0o711)
      return small.place({ ...request, freeBytesMin })
    },
    async collect(directory, patterns, collectOptions) {
      const { owner, bytesMax, streams, attributes } = collectOptions
      const [tranche, task] = namesOf(directory)
      const texts = patterns.map(({ text }) => text)
      const request = { tranche, task: Number(task), patterns: texts }
      const tree =
        streams && /^\d+$/.test(task)
          ? await small.collect({ ...request, bytesMax, attributes })
          : undefined
      if (tree) {
        await storePacked(store, tree, owner)
        return { ...tree, problems: [], problemCount: 0 }
      }
      const collection = { ...collectOptions, store, inputs: await collectOptions.inputs?.() }
      return opened(directory, async (handle) => {
        const asked = { ...collection, ...request, directory: handle }
        const collected = streams && /^\d+$/.test(task) && (await collectParts(small, asked))
        return collected || collectTree(handle, patterns, collection)
      })
    },
    marker: (directory, names) =>
      opened(directory, async (handle) => {
        await using own = await openDirectory(handle, reservedName)
        for (const name of names) {
          if (await lstat(below(own, name)).catch(() => undefined)) return name
        }
        return undefined
      }).catch((error: unknown) => {
        if (['ENOENT', 'ENOTDIR'].includes(codeOf(error))) return undefined
        throw error
      }),
    peek: (directory, stream, { offset, bytesMax }) =>
      opened(directory, (handle) =>
        peekFile(handle, stream, { offset, bytesMax: Math.min(bytesMax, peekBytesMax) }),
      ),
    look: (directory, path, range) => opened(directory, (handle) => lookAt(handle, path, range)),
    async give(directory, account) {
      // The account must be able to reach its directory, but not to list the others.
      await chmod(pathOf(root), 0o711)
      await using parent = await openDirectory(root, namesOf(directory)[0])
      await chmod(pathOf(parent), 0o711)
      await opened(directory, (handle) => giveTree(handle, account))
    },
    remove,
    async removeTasks(trancheId, tasks) {
      for (let at = 0; at < tasks.length; at += removedAtOnce) {
        const some = tasks.slice(at, at + removedAtOnce)
        for (const task of await small.remove(trancheId, some)) {
          await remove(directoryOf(trancheId, task))
        }
      }
      await removeIfEmpty(root, trancheId)
    },
    async close() {
      await small.close()
      await root.close()
    },
  }
}

/**
 * Root walks the tree while it still belongs to the node, so that nobody can change it meanwhile.
 * Links are given away themselves, not their targets.
 */
async function giveTree(
  directory: FileHandle,
  account: { readonly uid: number; readonly gid: number },
): Promise<void> {
  const { uid, gid } = account
  const give = async (path: string): Promise<void> => {
    const entries = await readdir(path, { withFileTypes: true })
    for (const entry of entries) {
      const inside = join(path, entry.name)
      if (entry.isDirectory()) await give(inside)
      await lchown(inside, uid, gid)
    }
  }
  await give(pathOf(directory))
  await chmod(pathOf(directory), 0o700)
  // The handle's own path is a link to the directory.
  await chown(pathOf(directory), uid, gid)
}

/** Adds to `made` the names of those that were not there. */
async function makeDirectories(
  root: FileHandle,
  names: readonly string[],
  where: string,
  made: string[],
): Promise<FileHandle> {
  for (let tries = 1; ; tries++) {
    try {
      return await openDirectories(root, names, (directory, name) =>
        makeDirectory(directory, name, () => made.push(name)),
      )
    } catch (error) {
      // The tranche's directory may be deleted with its last task just when another task comes.
      if (codeOf(error) !== 'ENOENT' || tries === 3) throw writeError(error, where, 4096)
    }
  }
}

async function requireRoom(
  root: FileHandle,
  need: { spool: string; sizeBytes: number; freeBytesMin: number },
): Promise<void> {
  const { bavail, bsize } = await statfs(pathOf(root))
  if (need.sizeBytes + need.freeBytesMin <= bavail * bsize) return
  const free = `${formatBytes(bavail * bsize)} free on the disk`
  const limit = `${free}, of which ${formatBytes(need.freeBytesMin)} are kept`
  throw spoolFull(need.spool, { sizeBytes: need.sizeBytes, limit })
}

async function peekFile(
  directory: FileHandle,
  stream: 'stdout' | 'stderr',
  range: { readonly offset: number; readonly bytesMax: number },
): Promise<Peeked> {
  const { offset, bytesMax } = range
  try {
    await using own = await openDirectory(directory, reservedName)
    await using found = await openAny(own, stream)
    const stats = await found.stat()
    if (!stats.isFile()) throw outputReplaced(stream)
    await using file = await reopenForReading(found)
    const length = Math.max(0, Math.min(bytesMax, stats.size - offset))
    const bytes = Buffer.allocUnsafe(length)
    const read = await readAll(file, bytes, offset)
    return { bytes: bytes.subarray(0, read), offset: offset + read, sizeBytes: stats.size }
  } catch (error) {
    if (codeOf(error) === 'ENOTDIR') throw outputReplaced(stream)
    if (codeOf(error) !== 'ENOENT') throw error
    return { bytes: new Uint8Array(0), offset, sizeBytes: 0 }
  }
}

function outputReplaced(stream: string): StagingError {
  const what = `${reservedName}/${stream} is no longer the file that the job's output goes to`
  return new StagingError('PATH_REFUSED', `${what}: the job has replaced it`)
}

async function removeIfEmpty(root: FileHandle, name: string): Promise<void> {
  try {
    await rmdir(below(root, name))
  } catch (error) {
    const code = codeOf(error)
    if (code !== 'ENOTEMPTY' && code !== 'ENOENT' && code !== 'EEXIST') throw error
  }
}
