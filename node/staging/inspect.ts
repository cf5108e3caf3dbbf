// Lists and reads files in the directory of a running job. Each path component is opened from its
// parent's handle and must not be a link.

import { lstat, opendir, type FileHandle } from 'node:fs/promises'
import { pathErrorOf, pathErrorTexts } from '../../protocol/rules/jobs/manifest.ts'
import { codeOf } from '../system/failure.ts'
import { below, openNested, pathOf, readPart } from './confined.ts'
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

/** Maximum number of entries in a listing, which is sorted by name. */
const entriesMax = 1_000
/**
 * A job can create more names than fit in memory. Beyond this limit, arbitrary ones are omitted.
 */
const namesMax = 100_000

/**
 * Lists a directory or reads part of a file.
 *
 * @throws PATH_REFUSED if the file does not exist, or is a link or a device
 */
export async function inspectPath(
  directory: FileHandle,
  path: string,
  range: { offset: number; bytesMax: number },
): Promise<InspectedPath> {
  const names = path === '' ? [] : path.split('/')
  const error = path === '' ? undefined : pathErrorOf(path)
  if (error !== undefined) throw refused(path, pathErrorTexts[error])
  try {
    if (names.length === 0) return await listOf(directory)
    await using found = await openNested(directory, names)
    const stats = await found.stat()
    if (stats.isDirectory()) return await listOf(found)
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
  for (const name of names.slice(0, entriesMax)) {
    const stats = await lstat(below(directory, name)).catch(() => undefined)
    if (!stats) continue
    const kind = stats.isFile() ? 'file' : stats.isDirectory() ? 'directory' : 'other'
    entries.push({ name, kind, sizeBytes: stats.size, modifiedEpochMs: Math.floor(stats.mtimeMs) })
  }
  return { kind: 'directory', entries }
}

function refused(path: string, why: string): StagingError {
  return new StagingError('PATH_REFUSED', `${quoted(path)} ${why}`)
}
