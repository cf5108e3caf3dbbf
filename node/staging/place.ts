// Writes a tree into a job's directory. A job may have used the directory before, so no link is
// followed, every file is recreated, and every chunk is verified when it is read.

import { rm, symlink, unlink, type FileHandle } from 'node:fs/promises'
import { limits } from '../../protocol/base/limits.ts'
import { utimeOf } from '../../protocol/rules/jobs/file-attributes.ts'
import {
  reservedName,
  type Manifest,
  type ManifestFile,
} from '../../protocol/rules/jobs/manifest.ts'
import { clock } from '../system/clock.ts'
import { codeOf } from '../system/failure.ts'
import { inParallel } from '../system/parallel.ts'
import type { ChunkStore } from './chunk-store.ts'
import {
  below,
  createFile,
  holeBytes,
  makeDirectory,
  openDirectories,
  writeSparse,
} from './confined.ts'
import { setDirectoryModes } from './directory-modes.ts'
import { modeOf, type EarlyCopies } from './early-copies.ts'
import { quoted, StagingError, writeError } from './staging-error.ts'

interface PlaceOptions {
  readonly store: ChunkStore
  readonly root: FileHandle
  /** The directory's path, for error messages. */
  readonly where: string
  readonly manifest: Manifest
  readonly signal?: AbortSignal | undefined
  readonly copies?: EarlyCopies | undefined
}

const fileConcurrency = 4
const chunkConcurrency = 2

/** @throws CHUNK_MISSING, PLACE_REFUSED, SPOOL_FULL */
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
  for (const { path, target } of manifest.links ?? []) {
    const names = namesOf(path)
    await withDirectory(root, names.slice(0, -1), where, async (directory) => {
      await rm(below(directory, names.at(-1)!), { force: true })
      await symlink(target, below(directory, names.at(-1)!))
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
  { store, where, copies }: PlaceOptions,
  directory: FileHandle,
  file: ManifestFile,
): Promise<void> {
  const name = file.path.slice(file.path.lastIndexOf('/') + 1)
  const copy = await copies?.take(file, below(directory, name))
  let created: FileHandle
  try {
    created = copy?.handle ?? (await createFile(directory, name, modeOf(file)))
  } catch (error) {
    if (codeOf(error) !== 'EISDIR') throw writeError(error, where, file.sizeBytes)
    throw conflictError(file.path, where, 'expected a file, found a directory')
  }
  try {
    const missing = [...file.chunks.keys()].filter((index) => !copy?.written.has(index))
    await inParallel(missing, chunkConcurrency, (index) =>
      store.buffers.lend((buffer) => copyChunk(store, created, { file, index, buffer })),
    )
    // The file may end with a hole.
    if (file.sizeBytes >= holeBytes) await created.truncate(file.sizeBytes)
    await created.chmod(modeOf(file))
    const { modifiedEpochUs: time } = file
    if (time !== undefined) await created.utimes(clock.systemNow() / 1_000, utimeOf(time))
  } catch (error) {
    await unlink(below(directory, name)).catch(() => undefined)
    throw writeError(error, where, file.sizeBytes)
  } finally {
    await created.close()
  }
}

async function copyChunk(
  store: ChunkStore,
  to: FileHandle,
  chunk: { readonly file: ManifestFile; readonly index: number; readonly buffer: Buffer },
): Promise<void> {
  const { file, index, buffer } = chunk
  const hash = file.chunks[index]
  const length = hash && (await store.readInto(hash, buffer))
  if (length === undefined) {
    const what = `chunk ${hash} of ${quoted(file.path)} is not in the spool`
    throw new StagingError('CHUNK_MISSING', `${what}; fetch the tree again`)
  }
  await writeSparse(to, buffer.subarray(0, Number(length)), index * limits.chunkBytes)
}

function conflictError(path: string, where: string, what: string): StagingError {
  const message = `cannot place ${quoted(path)} in ${where}: ${what}`
  return new StagingError('PLACE_REFUSED', `${message}; remove the directory and retry`)
}
