// Writes a tree into a job's directory. A job may have used the directory before, so no link is
// followed, every file is recreated, and every chunk is verified when it is read.

import { link, open, rm, symlink, unlink, type FileHandle } from 'node:fs/promises'
import { limits } from '../../protocol/base/limits.ts'
import { modeOf } from '../../protocol/rules/jobs/file-attributes.ts'
import {
  chunkLength,
  reservedName,
  type Manifest,
  type ManifestFile,
} from '../../protocol/rules/jobs/manifest.ts'
import { clock } from '../system/clock.ts'
import { codeOf, Failure } from '../system/failure.ts'
import { setFileTime, setLinkTime } from '../system/file-times.ts'
import { inParallel } from '../system/parallel.ts'
import type { ChunkStore } from './chunk-store.ts'
import {
  below,
  createFile,
  holeBytes,
  makeDirectory,
  openDirectories,
  readAll,
  writeSparse,
} from './confined.ts'
import { setDirectoryModes } from './directory-modes.ts'
import { quoted, StagingError, writeError } from './staging-error.ts'

/** [FILE-1] The files of a tree that are in the data cache instead of the chunk store. */
export interface CachedInputs {
  pathOf(file: ManifestFile): string | undefined
  /** Whether the tree gets a hard link to that path instead of a copy. */
  readonly isLinked: (file: ManifestFile) => boolean
}

interface PlaceOptions {
  readonly store: ChunkStore
  readonly root: FileHandle
  /** The directory's path, for error messages. */
  readonly where: string
  readonly manifest: Manifest
  readonly signal?: AbortSignal | undefined
  readonly cached?: CachedInputs | undefined
}

const fileConcurrency = 4
const chunkConcurrency = 2

/** Some file systems have no hard links, and all limit their number. */
export function linkFailed(error: unknown): never {
  if (!['EMLINK', 'EXDEV', 'EPERM', 'ENOTSUP', 'ENOSYS'].includes(codeOf(error))) throw error
  throw new Failure('no_links', `cannot create a hard link (${codeOf(error)})`)
}

/** @throws CHUNK_MISSING, PLACE_REFUSED, SPOOL_FULL, Failure `no_links` */
export async function placeTree(options: PlaceOptions): Promise<void> {
  const { root, where, manifest, signal } = options
  await withDirectory(root, [reservedName], where, async () => undefined)
  const byParent = Map.groupBy(manifest.files, ({ path }) =>
    path.slice(0, Math.max(0, path.lastIndexOf('/'))),
  )
  for (const [parent, files] of byParent) {
    await withDirectory(root, namesOf(parent), where, (directory) =>
      inParallel(files, fileConcurrency, async (file) => {
        signal?.throwIfAborted()
        await placeFile(options, directory, file)
      }),
    )
  }
  for (const path of manifest.directories) {
    await withDirectory(root, namesOf(path), where, async () => undefined)
  }
  // Links are created last, so that nothing is written through them.
  for (const { path, target, ...time } of manifest.links ?? []) {
    const names = namesOf(path)
    await withDirectory(root, names.slice(0, -1), where, async (directory) => {
      const location = below(directory, names.at(-1)!)
      await rm(location, { force: true })
      await symlink(target, location)
      await setLinkTime(location, time, clock.systemNow())
    })
  }
  await setDirectoryModes(root, manifest)
}

function namesOf(path: string): string[] {
  return path === '' ? [] : path.split('/')
}

async function withDirectory(
  root: FileHandle,
  names: readonly string[],
  where: string,
  work: (directory: FileHandle) => Promise<void>,
): Promise<void> {
  await using directory = await openDirectories(root, names, makeDirectory).catch(
    (error: unknown) => {
      if (codeOf(error) !== 'ENOTDIR') throw writeError(error, where, 4096)
      throw conflictError(names.join('/'), where, 'expected a directory, found a link or a file')
    },
  )
  await work(directory)
}

async function placeFile(
  { store, where, cached, signal }: PlaceOptions,
  directory: FileHandle,
  file: ManifestFile,
): Promise<void> {
  const name = file.path.slice(file.path.lastIndexOf('/') + 1)
  const source = cached?.pathOf(file)
  if (source !== undefined && cached?.isLinked(file)) {
    await rm(below(directory, name), { force: true })
    return link(source, below(directory, name)).catch(linkFailed)
  }
  await using from = source === undefined ? undefined : await open(source)
  let created: FileHandle
  try {
    created = await createFile(directory, name, modeOf(file))
  } catch (error) {
    if (codeOf(error) !== 'EISDIR') throw writeError(error, where, file.sizeBytes)
    throw conflictError(file.path, where, 'expected a file, found a directory')
  }
  try {
    await inParallel([...file.chunks.keys()], chunkConcurrency, (index) => {
      signal?.throwIfAborted()
      return store.buffers.lend((buffer) =>
        copyChunk(from ?? store, created, { file, index, buffer }),
      )
    })
    // The file may end with a hole.
    if (file.sizeBytes >= holeBytes) await created.truncate(file.sizeBytes)
    await created.chmod(modeOf(file))
    await setFileTime(created, file, clock.systemNow())
  } catch (error) {
    await unlink(below(directory, name)).catch(() => undefined)
    throw writeError(error, where, file.sizeBytes)
  } finally {
    await created.close()
  }
}

async function copyChunk(
  from: ChunkStore | FileHandle,
  to: FileHandle,
  chunk: { readonly file: ManifestFile; readonly index: number; readonly buffer: Buffer },
): Promise<void> {
  const { file, index, buffer } = chunk
  const [hash, offset] = [file.chunks[index]!, index * limits.chunkBytes]
  const length = await ('fd' in from ? readAll(from, buffer, offset) : from.readInto(hash, buffer))
  if (length !== chunkLength(file.sizeBytes, index)) {
    const what = `chunk ${hash} of ${quoted(file.path)} is not in the spool`
    throw new StagingError('CHUNK_MISSING', `${what}; fetch the tree again`)
  }
  await writeSparse(to, buffer.subarray(0, length), offset)
}

function conflictError(path: string, where: string, what: string): StagingError {
  const message = `cannot place ${quoted(path)} in ${where}: ${what}`
  return new StagingError('PLACE_REFUSED', `${message}; remove the directory and retry`)
}
