// Preserves the files of a database while LevelDB opens it, and restores them if it is damaged.
// LevelDB rewrites a database on opening: it deletes the write-ahead log, including parts that it
// could not read, and creates a new database if CURRENT is missing.
//
// Invariants: nothing is committed while files are preserved, so restoring them loses nothing. A
// crash at any point leaves the database or the preserved files, and the next open uses whichever
// exists.

import {
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { syncDirectory } from '../system/files.ts'
import { rebuildAdvice } from './damage/damage.ts'
import { StoreError } from './store-error.ts'

export interface PreservedFiles {
  /** Deletes the preserved files, after the database was opened intact. */
  drop(): void
  /** Restores the database to its original state, now or at the next open. It must be closed. */
  restore(): void
  /** Leaves the database unchanged, because another process has it open. */
  leave(): void
}

const firstManifest = 'MANIFEST-000001'

/** Completes an interrupted replacement of the directory, or creates it. */
export function recoverFiles(directory: string): void {
  const preserved = preservedPath(directory)
  if (!existsSync(directory) && existsSync(preserved)) rename(preserved, directory)
  mkdirSync(directory, { recursive: true, mode: 0o700 })
}

/** Returns whether a database exists. Throws CORRUPT if required files are missing. */
export function findDatabase(directory: string): boolean {
  recoverFiles(directory)
  const names = readdirSync(directory)
  const missing = (name: string): StoreError =>
    new StoreError('CORRUPT', `the database ${directory} has lost ${name}; ${rebuildAdvice}`)
  if (!names.includes('CURRENT')) {
    // An interrupted first start leaves neither tables nor commits.
    if (names.some(isOfLaterStart)) throw missing('its file CURRENT')
    return false
  }
  const manifest = readFileSync(join(directory, 'CURRENT'), 'utf8').trimEnd()
  if (!names.includes(manifest)) throw missing('its manifest, or the name of it in CURRENT')
  if (manifest !== firstManifest && !names.some(isLog)) throw missing('its write-ahead log')
  return true
}

/** Preserves the files as hard links. Does nothing if the file system does not support them. */
export function preserveFiles(directory: string): PreservedFiles {
  const preserved = preservedPath(directory)
  const isOlder = existsSync(preserved)
  if (!isOlder) linkAll(directory, preserved)
  const remove = (): void => {
    if (!existsSync(preserved)) return
    rename(preserved, `${preserved}.old`)
    rmSync(`${preserved}.old`, { recursive: true, force: true })
  }
  return {
    drop: remove,
    restore() {
      if (!existsSync(preserved)) return
      try {
        rmSync(`${preserved}.old`, { recursive: true, force: true })
        rename(directory, `${preserved}.old`)
        rename(preserved, directory)
        rmSync(`${preserved}.old`, { recursive: true, force: true })
      } catch {
        // The caller reports why the open failed. The preserved files remain for the next attempt.
      }
    },
    leave() {
      if (!isOlder) remove()
    },
  }
}

/** Replaces a closed database with another that has the same records. */
export function replaceFiles(directory: string, built: string): void {
  const preserved = preservedPath(directory)
  rename(built, preserved)
  rename(directory, `${preserved}.old`)
  rename(preserved, directory)
  rmSync(`${preserved}.old`, { recursive: true, force: true })
}

/**
 * Hard links suffice, because LevelDB never modifies the files of an earlier start; it only deletes
 * them.
 */
function linkAll(directory: string, preserved: string): void {
  const partial = `${preserved}.partial`
  for (const left of [partial, `${preserved}.old`]) rmSync(left, { recursive: true, force: true })
  mkdirSync(partial, { mode: 0o700 })
  try {
    for (const name of readdirSync(directory)) {
      if (ownNames.has(name)) continue
      linkSync(join(directory, name), join(partial, name))
    }
  } catch (error) {
    rmSync(partial, { recursive: true, force: true })
    if (error instanceof Error && 'code' in error && noLinks.has(String(error.code))) return
    throw error
  }
  syncDirectory(partial)
  rename(partial, preserved)
}

/** Files that contain no data: the lock file and LevelDB's diagnostic logs. */
const ownNames: ReadonlySet<string> = new Set(['LOCK', 'LOG', 'LOG.old'])
const noLinks: ReadonlySet<string> = new Set(['EPERM', 'ENOSYS', 'ENOTSUP', 'EOPNOTSUPP'])

function rename(from: string, to: string): void {
  renameSync(from, to)
  syncDirectory(dirname(to))
}

function preservedPath(directory: string): string {
  return `${directory}.opening`
}

export function isLog(name: string): boolean {
  return /^\d+\.log$/.test(name)
}

function isOfLaterStart(name: string): boolean {
  return (
    isLog(name) ||
    /^\d+\.(ldb|sst)$/.test(name) ||
    (/^MANIFEST-\d+$/.test(name) && name !== firstManifest)
  )
}
