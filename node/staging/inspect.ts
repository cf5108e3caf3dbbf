// Lists and reads files in the directory of a task. Each path component is opened from its
// parent's handle and must not be a link.

import { lstat, opendir, readlink, type FileHandle } from 'node:fs/promises'
import {
  keptPathErrorOf,
  listedEntriesMax,
  type KeptEntry,
} from '../../protocol/rules/jobs/data/kept-listing.ts'
import { pathErrorOf, pathErrorTexts } from '../../protocol/rules/jobs/manifest.ts'
import { codeOf } from '../system/failure.ts'
import { below, openNested, pathOf, readPart, restoreAccess } from './confined.ts'
import { quoted, StagingError } from './staging-error.ts'

export type InspectedPath =
  | { readonly kind: 'file'; readonly bytes: Uint8Array; readonly sizeBytes: number }
  | { readonly kind: 'directory'; readonly entries: readonly InspectedEntry[] }

interface InspectedEntry {
  readonly name: string
  readonly kind: 'file' | 'directory' | 'other'
  readonly sizeBytes: number
  readonly modifiedEpochMs: number
}

/** A page must fit into one response, in which it is quoted twice. */
const pageBytesMax = 200 * 1024
/**
 * A job can create more names than fit in memory. Beyond this limit, arbitrary ones are omitted.
 */
export const namesMax = 100_000

/**
 * Lists a directory or reads part of a file. A listing has the first entries by name or, with
 * `isPaged`, those from `offset` on in the directory's own order, which must no longer change.
 *
 * @throws PATH_REFUSED if the file does not exist, or is a link or a device
 */
export async function inspectPath(
  directory: FileHandle,
  path: string,
  range: { offset: number; bytesMax: number; isPaged?: boolean },
): Promise<InspectedPath> {
  const names = path === '' ? [] : path.split('/')
  const error = path === '' ? undefined : (range.isPaged ? keptPathErrorOf : pathErrorOf)(path)
  if (error !== undefined) throw refused(path, pathErrorTexts[error])
  const list = (found: FileHandle) => (range.isPaged ? pageOf(found, range.offset) : listOf(found))
  try {
    if (names.length === 0) return await list(directory)
    await using found = await openNested(directory, names)
    // The task has ended, and the kept files may be the only copies.
    if (range.isPaged) await restoreAccess(found)
    const stats = await found.stat()
    if (stats.isDirectory()) return await list(found)
    if (!stats.isFile()) throw refused(path, 'is not a regular file')
    return { kind: 'file', bytes: await readPart(found, stats.size, range), sizeBytes: stats.size }
  } catch (error) {
    const code = codeOf(error)
    if (code === 'ENOENT') throw refused(path, 'does not exist')
    if (code === 'ENOTDIR' || code === 'ELOOP')
      throw refused(path, 'has a parent that is a link or a file')
    throw error
  }
}

async function listOf(directory: FileHandle): Promise<InspectedPath> {
  const names: string[] = []
  for await (const { name } of await opendir(pathOf(directory), { bufferSize: 1_024 })) {
    if (names.push(name) === namesMax) break
  }
  names.sort((a, b) => (a < b ? -1 : 1))
  const entries: InspectedEntry[] = []
  for (const name of names.slice(0, listedEntriesMax)) {
    const stats = await lstat(below(directory, name)).catch(() => undefined)
    if (!stats) continue
    const kind = stats.isFile() ? 'file' : stats.isDirectory() ? 'directory' : 'other'
    entries.push({ name, kind, sizeBytes: stats.size, modifiedEpochMs: Math.floor(stats.mtimeMs) })
  }
  return { kind: 'directory', entries }
}

async function pageOf(directory: FileHandle, offset: number): Promise<InspectedPath> {
  const entries: KeptEntry[] = []
  let [seen, bytes] = [0, 0]
  for await (const found of await opendir(pathOf(directory), { bufferSize: 1_024 })) {
    if (seen++ < offset) continue
    const { name } = found
    const stats = await lstat(below(directory, name)).catch(() => undefined)
    const entry: KeptEntry = {
      name,
      kind: stats?.isFile() ? 'file' : stats?.isDirectory() ? 'directory' : 'other',
      sizeBytes: Math.min(stats?.size ?? 0, Number.MAX_SAFE_INTEGER),
      modifiedEpochMs: Math.max(0, Math.floor(stats?.mtimeMs ?? 0)),
      mode: (stats?.mode ?? 0) & 0o777,
      ...(stats?.isSymbolicLink() && { target: await readlink(below(directory, name)) }),
    }
    bytes += Buffer.byteLength(JSON.stringify(entry))
    if (entries.push(entry) === listedEntriesMax || bytes > pageBytesMax) break
  }
  return { kind: 'directory', entries: entries.sort((a, b) => (a.name < b.name ? -1 : 1)) }
}

export function refused(path: string, why: string): StagingError {
  return new StagingError('PATH_REFUSED', `${quoted(path)} ${why}`)
}
