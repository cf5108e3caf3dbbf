// Splits input files into chunks and hashes them, as the command line does. Results are cached, so
// a file that was read when dropped is not read again on submission or after an interrupted upload.

import { inParallel } from '../../../system/parallel.ts'
import { sha256 } from '../shared/notes.ts'
import type { DroppedFile } from './dropped.ts'

/** Must match protocol/base/limits.ts. */
const chunkBytes = 4 * 1024 * 1024
const concurrency = 4
const smallBytesMax = 64 * 1024
const groupFilesMax = 256
const groupBytesMax = 2 * 1024 * 1024
/** Maximum total size of small files cached in memory, because reopening each is slow. */
const cachedBytesMax = 64 * 1024 * 1024

/** Location of a chunk's bytes. */
export interface Part {
  readonly path: string
  readonly file: Blob | Uint8Array<ArrayBuffer>
  readonly start: number
  readonly end: number
}

export interface ReadFile {
  readonly sizeBytes: number
  readonly executable: 0 | 1
  readonly modifiedEpochUs?: number
  readonly chunks: readonly (Part & { readonly hash: string })[]
}

/** A file was deleted, changed after it was dropped, or is not readable by the browser. */
export class Unreadable extends Error {
  override readonly name = 'Unreadable'
  readonly path: string
  constructor(path: string) {
    super(`${path} cannot be read or has changed; add it again`)
    this.path = path
  }
}

type Read = ReadFile | Unreadable

interface CacheUsage {
  bytes: number
}

/** Cached results, keyed by the `open` function, which survives a rename. */
const known = new WeakMap<DroppedFile['open'], Promise<Read>>()

/** Reads the files concurrently. Stops if `take` throws. */
export async function readAll(
  files: readonly DroppedFile[],
  take: (file: DroppedFile, read: Read) => void,
  signal?: AbortSignal,
): Promise<void> {
  const cached = { bytes: 0 }
  await inParallel(groupsOf(files).toReversed(), concurrency, async (group) => {
    if (signal?.aborted) return
    const read = await readGroup(group, cached)
    for (const [at, file] of group.entries()) take(file, read[at]!)
  })
}

/**
 * Groups small files, because a browser reads hundreds as one blob about as fast as a single file.
 */
function groupsOf(files: readonly DroppedFile[]): DroppedFile[][] {
  const groups: DroppedFile[][] = []
  let [group, freeBytes]: [DroppedFile[], number] = [[], 0]
  for (const file of files) {
    if (file.bytes > smallBytesMax) groups.push([file])
    else {
      if (file.bytes > freeBytes || group.length === groupFilesMax) {
        ;[group, freeBytes] = [[], groupBytesMax]
        groups.push(group)
      }
      group.push(file)
      freeBytes -= file.bytes
    }
  }
  return groups
}

/**
 * Reads a group, reusing any read in progress: a job may be submitted while its files are being
 * checked.
 */
function readGroup(group: readonly DroppedFile[], cached: CacheUsage): Promise<Read[]> {
  const fresh = group.filter(({ open }) => !known.has(open))
  const reading = readFresh(fresh, cached)
  for (const [at, { open }] of fresh.entries()) {
    known.set(
      open,
      reading.then((all) => {
        // Failures are not cached, because the user may fix the file and add it again.
        if (all[at] instanceof Unreadable) known.delete(open)
        return all[at]!
      }),
    )
  }
  return Promise.all(group.map(({ open }) => known.get(open)!))
}

async function readFresh(group: readonly DroppedFile[], cached: CacheUsage): Promise<Read[]> {
  const opened = await Promise.all(
    group.map(({ path, open }) => open().catch(() => new Unreadable(path))),
  )
  const blobs = opened.filter((one) => one instanceof Blob)
  const all = blobs.length > 1 ? await readTogether(blobs) : undefined
  const isCached = all !== undefined && cached.bytes < cachedBytesMax
  if (isCached) for (const { length } of all.values()) cached.bytes += length
  return Promise.all(
    opened.map(async (one, at) => {
      if (!(one instanceof Blob)) return one
      const whole = all?.get(one)
      return readOne(group[at]!.path, isCached ? whole! : one, whole).then(
        (read) => {
          const time = one instanceof File ? one.lastModified : 0
          return time > 0 ? { ...read, modifiedEpochUs: time * 1_000 } : read
        },
        (error: unknown) => {
          if (error instanceof Unreadable) return error
          throw error
        },
      )
    }),
  )
}

/**
 * Reads several files as one blob. Returns undefined if one is unreadable or its size has changed.
 */
async function readTogether(
  blobs: readonly Blob[],
): Promise<ReadonlyMap<Blob, Uint8Array<ArrayBuffer>> | undefined> {
  const size = blobs.reduce((sum, blob) => sum + blob.size, 0)
  // The files may have grown since they were dropped.
  if (size > 2 * groupBytesMax) return undefined
  const bytes = await new Blob([...blobs]).arrayBuffer().catch(() => undefined)
  if (bytes?.byteLength !== size) return undefined
  let at = 0
  return new Map(
    blobs.map((blob) => [blob, new Uint8Array(bytes, (at += blob.size) - blob.size, blob.size)]),
  )
}

/** @param whole the file's bytes, if already read */
async function readOne(
  path: string,
  file: Part['file'],
  whole: Uint8Array<ArrayBuffer> | undefined,
): Promise<ReadFile> {
  const sizeBytes = file instanceof Blob ? file.size : file.length
  const chunks: ReadFile['chunks'][number][] = []
  let executable: 0 | 1 = 0
  for (let start = 0; start < sizeBytes; start += chunkBytes) {
    const part = { path, file, start, end: Math.min(sizeBytes, start + chunkBytes) }
    const bytes = whole ?? (await bytesOf(part))
    if (start === 0 && isProgram(bytes)) executable = 1
    chunks.push({ ...part, hash: (await sha256(bytes)).toHex() })
  }
  return { sizeBytes, executable, chunks }
}

/** @throws Unreadable */
export async function bytesOf({ path, file, start, end }: Part): Promise<Uint8Array<ArrayBuffer>> {
  if (!(file instanceof Blob)) return file.subarray(start, end)
  try {
    return new Uint8Array(await file.slice(start, end).arrayBuffer())
  } catch {
    throw new Unreadable(path)
  }
}

/**
 * Detects an executable by its shebang or ELF header, because browsers do not expose file modes.
 */
function isProgram(bytes: Uint8Array): boolean {
  const [a, b, c, d] = bytes
  return (a === 0x23 && b === 0x21) || (a === 0x7f && b === 0x45 && c === 0x4c && d === 0x46)
}
