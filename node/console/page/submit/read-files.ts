// Cuts and hashes the files that go along, as the command line does. Each is read once: what was
// read when it was dropped need not be read again when the job is handed in, or after an upload has
// broken off.

import { hex, sha256 } from '../shared/notes.ts'
import type { DroppedFile } from './dropped.ts'

/** That of protocol/base/limits.ts. */
const chunkBytes = 4 * 1024 * 1024
const atOnce = 4
const smallBytesMax = 64 * 1024
const groupFilesMax = 256
const groupBytesMax = 2 * 1024 * 1024
/** So much of small files stays in memory, because to open each again takes a browser long. */
const keptBytesMax = 64 * 1024 * 1024

/** Where the bytes of a hash are. */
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

/** It is gone, has changed since it was dropped, or the browser may not read it. */
export class Unreadable extends Error {
  override readonly name = 'Unreadable'
  readonly path: string
  constructor(path: string) {
    super(`${path} cannot be read, or has changed meanwhile; bring it again`)
    this.path = path
  }
}

type Read = ReadFile | Unreadable

interface Kept {
  bytes: number
}

/** A file that gets another name keeps how it is opened. */
const known = new WeakMap<DroppedFile['open'], Promise<Read>>()

/** Some at a time. `take` may throw, which ends it. */
export async function readAll(
  files: readonly DroppedFile[],
  take: (file: DroppedFile, read: Read) => void,
  signal?: AbortSignal,
): Promise<void> {
  const groups = groupsOf(files)
  const kept = { bytes: 0 }
  const work = async (): Promise<void> => {
    for (let group = groups.pop(); group && !signal?.aborted; group = groups.pop()) {
      const read = await readGroup(group, kept)
      for (const [at, file] of group.entries()) take(file, read[at]!)
    }
  }
  await Promise.all(Array.from({ length: atOnce }, work))
}

/** A browser takes about as long for one small file as for hundreds that it reads as one. */
function groupsOf(files: readonly DroppedFile[]): DroppedFile[][] {
  const groups: DroppedFile[][] = []
  let [group, room]: [DroppedFile[], number] = [[], 0]
  for (const file of files) {
    if (file.bytes > smallBytesMax) groups.push([file])
    else {
      if (file.bytes > room || group.length === groupFilesMax) {
        ;[group, room] = [[], groupBytesMax]
        groups.push(group)
      }
      group.push(file)
      room -= file.bytes
    }
  }
  return groups
}

/** What somebody else reads just now is waited for: a job may be handed in meanwhile. */
function readGroup(group: readonly DroppedFile[], kept: Kept): Promise<Read[]> {
  const fresh = group.filter(({ open }) => !known.has(open))
  const reading = readFresh(fresh, kept)
  for (const [at, { open }] of fresh.entries()) {
    known.set(
      open,
      reading.then((all) => {
        // Whoever brings it again may have mended it.
        if (all[at] instanceof Unreadable) known.delete(open)
        return all[at]!
      }),
    )
  }
  return Promise.all(group.map(({ open }) => known.get(open)!))
}

async function readFresh(group: readonly DroppedFile[], kept: Kept): Promise<Read[]> {
  const opened = await Promise.all(
    group.map(({ path, open }) => open().catch(() => new Unreadable(path))),
  )
  const blobs = opened.filter((one) => one instanceof Blob)
  const all = blobs.length > 1 ? await togetherOf(blobs) : undefined
  const isKept = all !== undefined && kept.bytes < keptBytesMax
  if (isKept) for (const { length } of all.values()) kept.bytes += length
  return Promise.all(
    opened.map(async (one, at) => {
      if (!(one instanceof Blob)) return one
      const whole = all?.get(one)
      return readOne(group[at]!.path, isKept ? whole! : one, whole).then(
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

/** Undefined when one of them cannot be read, or has another size by now. */
async function togetherOf(
  blobs: readonly Blob[],
): Promise<ReadonlyMap<Blob, Uint8Array<ArrayBuffer>> | undefined> {
  const size = blobs.reduce((sum, blob) => sum + blob.size, 0)
  // They may have grown since they were dropped.
  if (size > 2 * groupBytesMax) return undefined
  const bytes = await new Blob([...blobs]).arrayBuffer().catch(() => undefined)
  if (bytes?.byteLength !== size) return undefined
  let at = 0
  return new Map(
    blobs.map((blob) => [blob, new Uint8Array(bytes, (at += blob.size) - blob.size, blob.size)]),
  )
}

/** @param whole its bytes, if they are known */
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
    chunks.push({ ...part, hash: hex(await sha256(bytes)) })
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

/** Browsers do not tell modes: a program is known by how it begins. */
function isProgram(bytes: Uint8Array): boolean {
  const [a, b, c, d] = bytes
  return (a === 0x23 && b === 0x21) || (a === 0x7f && b === 0x45 && c === 0x4c && d === 0x46)
}
