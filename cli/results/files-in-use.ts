// Recognizes local files that must not be replaced although their content is as it was sent: those
// that a process has locked, and the files of a SQLite database, which are valid only together.

import { readFileSync, type Stats } from 'node:fs'
import { attempt } from '../submit/local-paths.ts'
import type { Merge } from './merge-state.ts'
import { isSame } from './tree-entries.ts'

const journalSuffixes = ['-wal', '-shm', '-journal']
const locksByReader = new WeakMap<object, string>()

/** Returns the path of the database if `path` is named like one of its journals. */
export function databaseOf({ sent, returned }: Merge, path: string): string {
  const suffix = journalSuffixes.find((one) => path.endsWith(one))
  const main = suffix === undefined ? path : path.slice(0, -suffix.length)
  return (returned.get(main) ?? sent.get(main))?.kind === 'file' ? main : path
}

/** Returns whether `path` belongs to a database with a local journal that the task has removed. */
export function hasRemovedJournal(merge: Merge, path: string): boolean {
  const { sent, returned, local, tree } = merge
  const main = databaseOf(merge, path)
  return journalSuffixes
    .map((suffix) => main + suffix)
    .some(
      (one) =>
        sent.has(one) && local(one) && (!returned.has(one) || tree.changes?.deleted.includes(one)),
    )
}

export async function isInUse(merge: Merge, path: string): Promise<boolean> {
  const { sent, returned, local } = merge
  const main = databaseOf(merge, path)
  const status = local(main)?.status
  if (!status?.isFile()) return false
  if (isLocked(merge, status)) return true
  // A name with the suffix may be too long for the file system.
  const journals = journalSuffixes
    .map((suffix) => main + suffix)
    .filter((one) => returned.has(one) || attempt(() => local(one)))
  for (const one of journals.length > 0 ? [main, ...journals] : []) {
    const isKnown =
      (await isSame(local(one), sent.get(one))) || (await isSame(local(one), returned.get(one)))
    if (!isKnown) return true
  }
  return false
}

/**
 * Sees only the locks of this machine, and reads them once for each `reader`. proc_locks(5) lists a
 * file as MAJOR:MINOR:INODE.
 */
export function isLocked(reader: object, { dev, ino }: Stats, kind?: 'exclusive'): boolean {
  if (!locksByReader.has(reader)) {
    const lines = attempt(() => readFileSync('/proc/locks', 'utf8').split('\n')) ?? []
    // The leases of a file server do not mean that a program uses the file.
    locksByReader.set(
      reader,
      lines.filter((line) => / (POSIX|FLOCK|OFDLCK) /.test(line)).join('\n'),
    )
  }
  const device = [(dev >>> 8) & 0xfff, (dev & 0xff) | ((dev >>> 12) & 0xfff00)]
    .map((part) => part.toString(16).padStart(2, '0'))
    .join(':')
  const holder = kind ? 'WRITE +-?\\d+' : ''
  return new RegExp(`${holder} ${device}:${ino} `).test(locksByReader.get(reader)!)
}
