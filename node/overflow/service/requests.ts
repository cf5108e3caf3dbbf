// Reads, as root, what the users' agents have written to the spool, and replies to their requests.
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
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { readAtMost } from '../../system/bounded-read.ts'
import { isRecord, parseJson } from '../../system/decoding.ts'
import { changeBytesMax, phasesName, type Phases } from '../spool.ts'

/** A directory that claims to belong to a proxy. Only Slurm can confirm that. */
export interface SpoolEntry {
  readonly uid: number
  readonly id: number
  /** Differs for each start of the proxy. */
  readonly key: string
  /** The requested time limit, or 0. */
  readonly limitMinutes: number
}

/** A request that claims to be for a job of this user. */
export interface ChangeRequest {
  readonly uid: number
  readonly id: number
  readonly change: string
}

const { O_APPEND, O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK, O_NOCTTY, O_RDWR } = constants
const idPattern = /^(0|[1-9]\d{0,9})$/
const replyLengthMax = 400
const phasesBytesMax = 2 ** 19

export function readSpool(spool: string, entriesPerUserMax: number): SpoolEntry[] {
  const entries: SpoolEntry[] = []
  for (const uid of usersOf(spool)) {
    withOpen(join(spool, String(uid)), O_DIRECTORY, (fd) => {
      for (const id of idsIn(fd, entriesPerUserMax)) {
        withOpen(pathOf(fd, `${id}`), O_DIRECTORY, (job) => entries.push(entryOf(job, { uid, id })))
      }
    })
  }
  return entries
}

/** Returns the requests that have no reply. */
export function readChanges(spool: string, entriesPerUserMax: number): ChangeRequest[] {
  return usersOf(spool).flatMap(
    (uid) =>
      withChanges(spool, uid, (directory) =>
        idsIn(directory, entriesPerUserMax).flatMap((id) => {
          const change = withOpen(pathOf(directory, `${id}`), 0, (fd) => changeIn(fd, uid))
          return change === undefined ? [] : { uid, id, change }
        }),
      ) ?? [],
  )
}

/** [ADMIT-19] A damaged file has no entries. */
export function readPhases(spool: string, uid: number): Phases {
  const json = withOpen(join(spool, String(uid)), O_DIRECTORY, (directory) =>
    withOpen(pathOf(directory, phasesName), 0, (fd) => ownText(fd, uid, phasesBytesMax)),
  )
  const parsed = parseJson(json ?? '')
  const entries = Object.entries(isRecord(parsed) ? parsed : {}).flatMap(([id, one]) =>
    idPattern.test(id) && isRecord(one) && typeof one['text'] === 'string'
      ? [[id, { text: one['text'], isReason: one['isReason'] === true }] as const]
      : [],
  )
  return Object.fromEntries(entries)
}

/** @param refusal '' if the change was made */
export function replyTo(spool: string, { uid, id, change }: ChangeRequest, refusal: string): void {
  const line = `${refusal.slice(0, replyLengthMax).replaceAll('\n', '; ')}\n`
  withChanges(spool, uid, (directory) =>
    withOpen(pathOf(directory, `${id}`), O_RDWR | O_APPEND, (fd) => {
      if (changeIn(fd, uid) === change) writeFileSync(fd, line)
    }),
  )
}

/** Takes one item of each user in turn, so that no user can delay the others. */
export function inTurns<T extends { readonly uid: number }>(items: readonly T[]): T[] {
  return [...Map.groupBy(items, ({ uid }) => uid).values()]
    .flatMap((own) => own.map((item, turn) => ({ item, turn })))
    .toSorted((a, b) => a.turn - b.turn)
    .map(({ item }) => item)
}

function usersOf(spool: string): number[] {
  return (existsSync(spool) ? readdirSync(spool) : [])
    .filter((name) => idPattern.test(name))
    .map(Number)
}

function idsIn(fd: number, entriesMax: number): number[] {
  const [directory, ids] = [opendirSync(pathOf(fd)), [] as number[]]
  try {
    for (let left = entriesMax; left > 0; left--) {
      const name = directory.readSync()?.name
      if (name === undefined) break
      if (idPattern.test(name)) ids.push(Number(name))
    }
  } finally {
    directory.closeSync()
  }
  return ids
}

function withChanges<T>(spool: string, uid: number, use: (fd: number) => T): T | undefined {
  return withOpen(join(spool, String(uid)), O_DIRECTORY, (fd) =>
    withOpen(pathOf(fd, 'changes'), O_DIRECTORY, use),
  )
}

function changeIn(fd: number, uid: number): string | undefined {
  return /^([^\n\0]+)\n$/.exec(ownText(fd, uid, changeBytesMax))?.[1]
}

/** A hard link can name a file of another user. */
function ownText(fd: number, uid: number, bytesMax: number): string {
  const status = fstatSync(fd)
  const read = status.isFile() && status.uid === uid && readAtMost(fd, bytesMax)
  return read && 'bytes' in read ? read.bytes.toString() : ''
}

function entryOf(directory: number, { uid, id }: Pick<SpoolEntry, 'uid' | 'id'>): SpoolEntry {
  const has = (name: string): boolean =>
    lstatSync(pathOf(directory, name), { throwIfNoEntry: false })?.isFile() === true
  const text =
    (has('limit') && withOpen(pathOf(directory, 'limit'), 0, (fd) => ownText(fd, uid, 16))) || ''
  const { ino, birthtimeMs } = fstatSync(directory)
  return {
    uid,
    id,
    key: `${uid}/${id}/${ino}/${birthtimeMs}`,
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
