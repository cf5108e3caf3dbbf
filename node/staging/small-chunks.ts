// Reads and writes the files of small chunks, with synchronous calls in the small-file thread. A
// chunk is written atomically, by rename. The chunk store verifies its hash beforehand and accounts
// for its size.

import {
  closeSync,
  constants,
  fstatSync,
  mkdirSync,
  openSync,
  readSync,
  renameSync,
  writeFileSync,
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

/** Stores a chunk. Returns false on failure, in which case only the partial file may have changed. */
export function writeChunk({ path, partial, bytes }: WriteChunk): boolean {
  try {
    writeFileSync(partial, bytes, { flag: 'wx', mode: 0o600 })
    moveIn(partial, path)
    return true
  } catch (error) {
    if (codeOf(error) === '') throw error
    return false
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
