// Counts the commits of a database in a small file next to it. LevelDB silently drops a truncated
// or damaged end of its write-ahead log, and opens an older copy like any other. A daemon that
// continued from either would reuse statement numbers.
//
// Invariants: the count is written after its commit is durable, so it is never ahead of a complete
// database. It is not synced, so after a power failure it may be stale or unreadable, and then
// proves nothing.

import { closeSync, constants, openSync, readFileSync } from 'node:fs'
import { crc32 } from 'node:zlib'
import { writeAllSync } from '../system/write-all.ts'
import { storeError } from './store-error.ts'

export interface CommitCount {
  /** The count when the file was opened; 0 if there was none. */
  readonly last: number
  /** Writes the count. Propagates file system errors. */
  set(commits: number): void
  close(): void
}

export function commitCountPath(database: string): string {
  return `${database}.commits`
}

/** Opens the file, creating it if necessary. Throws a StoreError: DISK_FULL, STORE_FAILED. */
export function openCommitCount(database: string): CommitCount {
  const path = commitCountPath(database)
  try {
    const descriptor = openSync(path, constants.O_RDWR | constants.O_CREAT, 0o600)
    return {
      last: parseCommitCount(readFileSync(descriptor, 'latin1')),
      set: (commits) => writeAllSync(descriptor, Buffer.from(lineOf(commits)), 0),
      close: () => closeSync(descriptor),
    }
  } catch (error) {
    throw storeError(error, `opening ${path}`)
  }
}

const digits = 16

/** Formats a fixed-length line, so that each write overwrites the previous one completely. */
function lineOf(commits: number): string {
  const text = String(commits).padStart(digits, '0')
  return `${text} ${crc32(text).toString(16).padStart(8, '0')}\n`
}

/** Returns 0 for anything but an intact line. */
export function parseCommitCount(text: string): number {
  const commits = Number(text.slice(0, digits))
  return Number.isSafeInteger(commits) && text === lineOf(commits) ? commits : 0
}
