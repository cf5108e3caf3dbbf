// Reads, as root, what the users' agents have written to the spool.
//
// Invariant: a user controls everything below their directory, so no link is followed, no read can
// block, and sizes are bounded [ADMIT-9].

import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  lstatSync,
  opendirSync,
  openSync,
  readdirSync,
} from 'node:fs'
import { join } from 'node:path'
import { readAtMost } from '../../base/bounded-read.ts'

/** A directory that claims to belong to a proxy. Only Slurm can confirm that. */
export interface SpoolEntry {
  readonly uid: number
  readonly id: number
  /** Differs for each start of the proxy. */
  readonly key: string
  readonly isRunning: boolean
  /** The requested time limit, or 0. */
  readonly limitMinutes: number
}

const { O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK, O_NOCTTY } = constants
const idPattern = /^(0|[1-9]\d{0,9})$/

export function readSpool(spool: string, entriesPerUserMax: number): SpoolEntry[] {
  const entries: SpoolEntry[] = []
  for (const user of existsSync(spool) ? readdirSync(spool) : []) {
    if (!idPattern.test(user)) continue
    withOpen(join(spool, user), O_DIRECTORY, (fd) => {
      const directory = opendirSync(pathOf(fd))
      try {
        for (let left = entriesPerUserMax; left > 0; left--) {
          const name = directory.readSync()?.name
          if (name === undefined) break
          if (!idPattern.test(name)) continue
          const ids = { uid: Number(user), id: Number(name) }
          withOpen(pathOf(fd, name), O_DIRECTORY, (job) => entries.push(entryOf(job, ids)))
        }
      } finally {
        directory.closeSync()
      }
    })
  }
  return entries
}

function entryOf(directory: number, { uid, id }: Pick<SpoolEntry, 'uid' | 'id'>): SpoolEntry {
  const has = (name: string): boolean =>
    lstatSync(pathOf(directory, name), { throwIfNoEntry: false })?.isFile() === true
  const limit =
    has('limit') &&
    withOpen(pathOf(directory, 'limit'), 0, (fd) => {
      const status = fstatSync(fd)
      return status.isFile() && status.uid === uid && readAtMost(fd, 16)
    })
  const text = limit && 'bytes' in limit ? limit.bytes.toString() : ''
  const { ino, birthtimeMs } = fstatSync(directory)
  return {
    uid,
    id,
    key: `${uid}/${id}/${ino}/${birthtimeMs}`,
    isRunning: has('running'),
    limitMinutes: /^\d{1,9}\n$/.test(text) ? Number(text) : 0,
  }
}

/** Names a file relative to an open directory, which the user can no longer replace with a link. */
function pathOf(directory: number, name = ''): string {
  return `/proc/self/fd/${directory}/${name}`
}

/** Returns undefined if the user has removed or replaced the file. */
function withOpen<T>(path: string, flags: number, use: (fd: number) => T): T | undefined {
  let fd: number | undefined
  try {
    fd = openSync(path, flags | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY)
    return use(fd)
  } catch {
    return undefined
  } finally {
    if (fd !== undefined) closeSync(fd)
  }
}
