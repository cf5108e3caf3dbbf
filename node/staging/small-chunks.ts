// Looks up chunks, and reads and writes small ones, with synchronous calls in the small-file
// thread. A chunk is written atomically, by rename. The chunk store verifies its hash beforehand
// and accounts for its size.

import {
  closeSync,
  constants,
  fstatSync,
  mkdirSync,
  openSync,
  readSync,
  renameSync,
  statSync,
  utimesSync,
  writeSync,
} from 'node:fs'
import { dirname } from 'node:path'
import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { codeOf } from '../system/failure.ts'

export interface WriteChunk {
  readonly path: string
  /** A unique path on the same file system, used until the file is complete. */
  readonly partial: string
  readonly bytes: Uint8Array
  /** The chunk's timestamp, in epoch ms. */
  readonly atMs: number
}

export interface WrittenChunk {
  readonly ino: number
  /** False if a chunk of this length already existed. */
  readonly isNew: boolean
}

export interface TouchChunk {
  readonly path: string
  /** The chunk's new timestamp, in epoch ms. */
  readonly atMs: number
}

export interface ReadChunk {
  readonly path: string
  readonly hash: Hash
}

const readBytesMax = 64 * 1024

/** Returns a verified small chunk, or undefined if it is missing, corrupt or large. */
export function readChunk({ path, hash }: ReadChunk): Uint8Array | undefined {
  try {
    const fd = openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW)
    try {
      const { size } = fstatSync(fd)
      if (size === 0 || size > readBytesMax) return undefined
      // Not a pooled buffer, because the entire pool would be copied to the other thread.
      const bytes = new Uint8Array(size)
      return readSync(fd, bytes) === size && sha256Hex(bytes) === hash ? bytes : undefined
    } finally {
      closeSync(fd)
    }
  } catch (error) {
    if (codeOf(error) === '') throw error
    return undefined
  }
}

export interface TouchedChunk {
  /** -1 if the chunk does not exist. */
  readonly size: number
  readonly ino: number
}

/** Refreshes a chunk's timestamp. Returns undefined after a system error. */
export function touchChunk({ path, atMs }: TouchChunk): TouchedChunk | undefined {
  try {
    const found = statSync(path, { throwIfNoEntry: false })
    if (!found) return { size: -1, ino: 0 }
    utimesSync(path, atMs / 1000, atMs / 1000)
    return { size: found.size, ino: found.ino }
  } catch (error) {
    if (codeOf(error) === '') throw error
    return undefined
  }
}

/**
 * Stores a chunk. Returns undefined on failure, in which case only the partial file may have
 * changed.
 */
export function writeChunk({ path, partial, bytes, atMs }: WriteChunk): WrittenChunk | undefined {
  try {
    const found = statSync(path, { throwIfNoEntry: false })
    if (found && found.size !== bytes.length) return undefined
    if (found) {
      utimesSync(path, atMs / 1000, atMs / 1000)
      return { ino: found.ino, isNew: false }
    }
    const fd = openSync(partial, 'wx', 0o600)
    let ino: number
    try {
      if (writeSync(fd, bytes) !== bytes.length) return undefined
      ino = fstatSync(fd).ino
    } finally {
      closeSync(fd)
    }
    moveIn(partial, path)
    return { ino, isNew: true }
  } catch (error) {
    if (codeOf(error) === '') throw error
    return undefined
  }
}

function moveIn(partial: string, path: string): void {
  try {
    renameSync(partial, path)
  } catch (error) {
    if (codeOf(error) !== 'ENOENT') throw error
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
    renameSync(partial, path)
  }
}
