// Looks for chunks, and reads and writes small ones, with synchronous calls in the thread for small
// files. One is written whole or not at all, by rename. The chunk store has checked its hash, and
// counts it.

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

export interface KeepChunk {
  readonly path: string
  /** A name of its own on the same file system, for as long as the file is not complete. */
  readonly partial: string
  readonly bytes: Uint8Array
  /** Its time, in epoch ms. */
  readonly atMs: number
}

export interface KeptChunk {
  readonly ino: number
  /** False: a chunk of this length was there. */
  readonly isNew: boolean
}

export interface TouchChunk {
  readonly path: string
  /** Its new time, in epoch ms. */
  readonly atMs: number
}

export interface ReadChunk {
  readonly path: string
  readonly hash: Hash
}

const readBytesMax = 64 * 1024

/** A small chunk, checked; undefined when that cannot be said of it. */
export function readChunk({ path, hash }: ReadChunk): Uint8Array | undefined {
  try {
    const fd = openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW)
    try {
      const { size } = fstatSync(fd)
      if (size === 0 || size > readBytesMax) return undefined
      // Not of a pool, which would travel to the other thread as a whole.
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
  /** -1: it is not there. */
  readonly size: number
  readonly ino: number
}

/** Undefined when nothing can be said of it. */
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

/** Undefined when it cannot be written. Then at most the partial file was changed. */
export function keepChunk({ path, partial, bytes, atMs }: KeepChunk): KeptChunk | undefined {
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
