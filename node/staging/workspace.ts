// Manages job directories: `<spool>/<tranche>/<task>/`, each containing a `.gridnode/`. A task that
// is placed again gets a new directory. Every path is resolved name by name from the spool's
// handle, and nothing outside the spool is written or deleted.

import {
  chmod,
  chown,
  lchown,
  mkdir,
  readdir,
  rename,
  rmdir,
  writeFile,
  type FileHandle,
} from 'node:fs/promises'
import { dirname, isAbsolute, join, relative, resolve } from 'node:path'
import { assert } from '../../protocol/base/assert.ts'
import type { TrancheId } from '../../protocol/base/ids.ts'
import { modeOf } from '../../protocol/rules/jobs/file-attributes.ts'
import {
  reservedName,
  sizeOf,
  type Manifest,
  type ManifestFile,
} from '../../protocol/rules/jobs/manifest.ts'
import type { OutputPattern } from '../../protocol/rules/jobs/output-patterns.ts'
import { isInside } from '../../protocol/rules/jobs/roots.ts'
import { codeOf, ignoreAbsent, ignoring, messageOf } from '../system/failure.ts'
import { temporaryName } from '../system/generation.ts'
import type { Logger } from '../system/logger.ts'
import type { ChunkStore } from './chunk-store.ts'
import { collectDirectory, readTask } from './collect-directory.ts'
import type { Collected, CollectOptions } from './collect.ts'
import {
  below,
  createFile,
  makeDirectory,
  openDirectories,
  openDirectory,
  openRoot,
  pathOf,
} from './confined.ts'
import { openDiskReserve } from './disk-reserve.ts'
import { inspectPath, type InspectedPath } from './inspect.ts'
import { placeTree, type CachedInputs } from './place.ts'
import { removeTree } from './removal.ts'
import { placeSentinel, sentinelName, type FileTimes, type SentinelState } from './sentinel.ts'
import { openSmallFiles } from './small-files-thread.ts'
import type { PlaceSmall } from './small-files.ts'
import { writeError } from './staging-error.ts'
import { openTask, type Peeked } from './task-readers.ts'

type OwnContent = string | AsyncIterable<Uint8Array>

export interface Workspace {
  directory(trancheId: TrancheId, taskIndex: number): string
  /**
   * Creates the directory, its `.gridnode/` and the tree's files. Can be repeated after a crash.
   * @throws CHUNK_MISSING, PLACE_REFUSED, SPOOL_FULL
   */
  place(
    manifest: Manifest,
    directory: string,
    signal?: AbortSignal,
    cached?: CachedInputs,
  ): Promise<void>
  /**
   * Creates the directories of many tasks with a few small files each. Returns the tasks for which
   * that failed, which need `place`.
   */
  placeSmall(request: Omit<PlaceSmall, 'freeBytesMin'>): Promise<readonly number[]>
  /** @throws TREE_TOO_LARGE, SPOOL_FULL */
  collect(
    directory: string,
    patterns: readonly OutputPattern[],
    options: CollectOptions,
  ): Promise<Collected>
  /**
   * Returns whether the owner and the group of the tranche's directory can read everything in a job's
   * directory or, with `isShallow`, list it and its `.gridnode/`. Returns false if in doubt.
   */
  isShared(directory: string, options?: { readonly isShallow?: boolean }): Promise<boolean>
  /** [STAGE-12] The sentinel lasts until `removeTasks`. */
  placeSentinel(trancheId: TrancheId, oldest: FileTimes): Promise<void>
  sentinelState(trancheId: TrancheId): Promise<SentinelState>
  /** Returns the first of these files that the task has created in its `.gridnode/`. */
  marker<Name extends string>(directory: string, names: readonly Name[]): Promise<Name | undefined>
  /** Atomically replaces a file in the `.gridnode/` of a task, which may be running. */
  replaceOwnFile(directory: string, name: string, content: OwnContent): Promise<void>
  /**
   * Reads at most `bytesMax` bytes of a file in the task's `.gridnode/`, such as `stdout`, or none
   * if it does not exist yet.
   */
  peek(
    directory: string,
    stream: string,
    range: { offset: number; bytesMax: number },
  ): Promise<Peeked>
  /**
   * Returns the start of a directory listing, or part of a file, at `path` in a job's directory.
   * Links are not followed.
   * @throws PATH_REFUSED
   */
  inspect(
    directory: string,
    path: string,
    range: { offset: number; bytesMax: number },
  ): Promise<InspectedPath>
  /** Transfers ownership of a job's directory and its contents to an account. Requires root. */
  changeOwner(
    directory: string,
    account: { readonly uid: number; readonly gid: number },
    except?: ReadonlySet<string>,
  ): Promise<void>
  /** Removes a job's directory, and the tranche's directory once it is empty. Idempotent. */
  remove(directory: string): Promise<void>
  removeTasks(trancheId: TrancheId, tasks: readonly number[]): Promise<void>
  close(): Promise<void>
}

interface WorkspaceOptions {
  /** Created if it does not exist. */
  readonly spool: string
  readonly store: ChunkStore
  /** Minimum disk space to leave free when placing files. The default depends on the disk. */
  readonly freeBytesMin?: number
  /** Receives a warning if the small-file thread exits. */
  readonly logger?: Pick<Logger, 'warn'>
}

/** Batches are small, because the small-file thread also collects results, which must not wait. */
const removeBatchSize = 8
/** A tranche of this many tasks is deleted by a second thread, since `rmdir` waits for the disk. */
const separateRemovalTasks = 32
const placeBatchSize = 64
const placedBytesMax = 64 * 1024
const peekBytesMax = 4 * 1024 * 1024

export async function openWorkspace(options: WorkspaceOptions): Promise<Workspace> {
  const { store, logger } = options
  const spool = resolve(options.spool)
  const first = await mkdir(spool, { recursive: true, mode: 0o700 })
  // Job accounts must be able to traverse the parents that were created.
  for (let at = dirname(spool); first !== undefined && isInside(at, first); at = dirname(at)) {
    await chmod(at, 0o711)
  }
  const root = await openRoot(spool)
  const reserve = await openDiskReserve(spool, options.freeBytesMin)
  /** Returns the tranche and task components of a job's directory. */
  const namesOf = (directory: string): readonly [string, string] => {
    const [tranche, task, ...more] = relative(spool, resolve(directory)).split('/')
    const isOne = tranche && task && more.length === 0 && tranche !== '..' && task !== '..'
    assert(isOne && isAbsolute(directory), `${directory} must be a job directory in ${spool}`)
    return [tranche, task]
  }
  const opened = async <T>(
    directory: string,
    work: (handle: FileHandle) => Promise<T>,
  ): Promise<T> => {
    await using handle = await openTask(root, namesOf(directory))
    return await work(handle)
  }
  const remove = async (directory: string): Promise<void> => {
    const [tranche, task] = namesOf(directory)
    const parent = await openDirectory(root, tranche).catch(ignoreAbsent)
    if (!parent) return
    try {
      await removeTree(parent, task)
    } finally {
      await parent.close()
    }
    await removeIfEmpty(root, tranche)
  }
  const directoryOf = (trancheId: string, taskIndex: number): string => {
    assert(
      Number.isSafeInteger(taskIndex) && taskIndex >= 0,
      'a task index must be a non-negative integer',
    )
    return join(spool, trancheId, String(taskIndex))
  }
  const onLost = (cause: unknown): void => {
    logger?.warn(
      'the small-file thread has exited; staging small files is slower until the next restart',
      {
        why: messageOf(cause),
      },
    )
  }
  const [small, remover] = [openSmallFiles(root, onLost), openSmallFiles(root, onLost)]
  store.useSmallChunkWorker(small)
  const reading = { root, small }
  /** Places the small files of a large tree and returns the remaining files. */
  const placeSmallOf = async (
    { files }: Manifest,
    directory: string,
    signal: AbortSignal | undefined,
    cached: CachedInputs | undefined,
  ): Promise<readonly ManifestFile[]> => {
    const [tranche, task] = namesOf(directory)
    const isSmall = (file: ManifestFile): boolean =>
      file.chunks.length === 1 && file.sizeBytes <= placedBytesMax && !cached?.pathOf(file)
    const left = files.filter((file) => !isSmall(file))
    const all = files.filter(isSmall)
    for (let at = 0; at < all.length; at += placeBatchSize) {
      signal?.throwIfAborted()
      const batch = all.slice(at, at + placeBatchSize)
      const params = await Promise.all(
        batch.map(async ({ chunks: [hash], ...file }) => ({
          ...file,
          mode: modeOf(file),
          hash: hash!,
          source: await store.sourceOf(hash!, file.sizeBytes),
        })),
      )
      for (const index of await small.placeChunks({ tranche, task, files: params })) {
        left.push(batch[index]!)
      }
    }
    return left
  }
  return {
    directory: directoryOf,
    async place(manifest, directory, signal, cached) {
      const written = manifest.files.filter((file) => !cached?.isLinked(file))
      using _ = await reserve.claim(sizeOf({ ...manifest, files: written }))
      const created: string[] = []
      try {
        await using handle = await makeDirectories(root, namesOf(directory), directory, created)
        // The contents of an existing directory cannot be trusted.
        const isNew = created.includes(namesOf(directory)[1])
        const files = isNew
          ? await placeSmallOf(manifest, directory, signal, cached)
          : manifest.files
        const rest = { ...manifest, files }
        await placeTree({ store, root: handle, where: directory, manifest: rest, signal, cached })
      } catch (error) {
        // An incomplete tree is useless.
        if (created.includes(namesOf(directory)[1])) await remove(directory)
        throw error
      }
    },
    async placeSmall(request) {
      // The account must be able to traverse the spool, as in `changeOwner`.
      if (request.account) await chmod(pathOf(root), 0o711)
      return small.place({ ...request, freeBytesMin: reserve.reserveBytes })
    },
    collect: (directory, patterns, collectOptions) =>
      collectDirectory({ ...reading, store }, namesOf(directory), patterns, collectOptions),
    async isShared(directory, { isShallow = false } = {}) {
      const params = { task: namesOf(directory), isShallow }
      return (await small.readTask({ name: 'isShared', params }))?.result === true
    },
    placeSentinel: (trancheId, oldest) => placeSentinel(root, trancheId, oldest),
    sentinelState: (tranche) => readTask(reading, 'sentinel', { tranche }),
    async marker(directory, names) {
      const found = await readTask(reading, 'marker', { task: namesOf(directory), names })
      return names.find((name) => name === found)
    },
    replaceOwnFile: (directory, name, content) =>
      opened(directory, async (handle) => {
        await using own = await openDirectory(handle, reservedName)
        {
          await using file = await createFile(own, temporaryName(name), 0o644)
          await writeFile(file, content)
          // The umask may have removed bits, and the task may run under another account.
          await file.chmod(0o644)
        }
        await rename(below(own, temporaryName(name)), below(own, name))
      }),
    async peek(directory, name, { offset, bytesMax }) {
      const range = { offset, bytesMax: Math.min(bytesMax, peekBytesMax) }
      return await readTask(reading, 'peek', { task: namesOf(directory), name, ...range })
    },
    inspect: (directory, path, range) =>
      opened(directory, (handle) => inspectPath(handle, path, range)),
    async changeOwner(directory, account, except) {
      // The account must be able to reach its directory, but not to list the others.
      await chmod(pathOf(root), 0o711)
      await using parent = await openDirectory(root, namesOf(directory)[0])
      await chmod(pathOf(parent), 0o711)
      await opened(directory, (handle) => chownTree(handle, account, except))
    },
    remove,
    async removeTasks(trancheId, tasks) {
      const [thread, size] =
        tasks.length < separateRemovalTasks
          ? [small, removeBatchSize]
          : [remover, separateRemovalTasks]
      for (let at = 0; at < tasks.length; at += size) {
        const batch = tasks.slice(at, at + size)
        for (const task of await thread.remove(trancheId, batch)) {
          await remove(directoryOf(trancheId, task))
        }
      }
      await remove(join(spool, trancheId, sentinelName))
    },
    async close() {
      await Promise.all([small.close(), remover.close()])
      await root.close()
    },
  }
}

/**
 * Changes ownership as root from the inside out, while the tree still belongs to the daemon and so
 * cannot be modified. Links themselves are changed, not their targets.
 */
async function chownTree(
  directory: FileHandle,
  account: { readonly uid: number; readonly gid: number },
  except: ReadonlySet<string> | undefined,
): Promise<void> {
  const { uid, gid } = account
  const visit = async (path: string): Promise<void> => {
    const entries = await readdir(path, { withFileTypes: true })
    for (const entry of entries) {
      const inside = join(path, entry.name)
      if (entry.isDirectory()) await visit(inside)
      if (!except?.has(relative(pathOf(directory), inside))) await lchown(inside, uid, gid)
    }
  }
  await visit(pathOf(directory))
  await chmod(pathOf(directory), 0o700)
  // Not lchown, because the handle's path is a link to the directory.
  await chown(pathOf(directory), uid, gid)
}

/** Creates the directories and appends the names of the new ones to `created`. */
async function makeDirectories(
  root: FileHandle,
  names: readonly string[],
  where: string,
  created: string[],
): Promise<FileHandle> {
  for (let tries = 1; ; tries++) {
    try {
      return await openDirectories(root, names, (directory, name) =>
        makeDirectory(directory, name, () => created.push(name)),
      )
    } catch (error) {
      // The tranche's directory may be deleted with its last task just as another task is placed.
      if (codeOf(error) !== 'ENOENT' || tries === 3) throw writeError(error, where, 4096)
    }
  }
}

async function removeIfEmpty(root: FileHandle, name: string): Promise<void> {
  await rmdir(below(root, name)).catch(ignoring('ENOTEMPTY', 'ENOENT', 'EEXIST'))
}
