// Walks a directory tree that may be hostile, and returns its regular files. A link is followed
// only if it stays inside the root. Fifos, sockets and devices are never opened. Anything that
// cannot be taken is listed as a problem, and the walk goes on.
//
// Bounds: entries looked at, and depth (by the length of a path). Loops of links end at the
// directory that is its own ancestor.

import type { Dir, Stats } from 'node:fs'
import { opendir, readlink, type FileHandle } from 'node:fs/promises'
import { limits } from '../../protocol/base/limits.ts'
import { faultTexts, pathFault } from '../../protocol/rules/jobs/manifest.ts'
import type { UnreturnedReason } from '../../protocol/rules/jobs/unreturned.ts'
import { codeOf } from '../system/failure.ts'
import { below, isWithin, openAny, openFollowing, pathOf, realPathOf } from './confined.ts'
import { inParallel } from './parallel.ts'
import { quoted, StagingError } from './staging-error.ts'

export interface Problem {
  readonly path: string
  readonly reason: UnreturnedReason
  /** A phrase that follows the path: "is a fifo". */
  readonly problem: string
}

export interface Walk {
  /** Where the walk begins; links must stay below it. */
  readonly root: FileHandle
  /** The root's place in the paths: '' or a path without a trailing '/'. */
  readonly prefix: string
  /** Asked before an entry is opened; false leaves it out, with all below it. */
  enters(path: string): boolean
  takes(path: string, kind: 'file' | 'directory'): boolean
  /** A regular file to read; `handle` only names it (reopenForReading) and is closed afterwards. */
  file(path: string, handle: FileHandle, stats: Stats): Promise<void>
  emptyDirectory(path: string): void
  /** A symbolic link and its content. True: it is no problem if the walk cannot follow it. */
  link?(path: string, target: string): boolean
  problem(problem: Problem): void
  readonly signal?: AbortSignal | undefined
}

/** How many entries a walk looks at before it gives up. A job may have made millions. */
export const walkEntriesMax = 4 * limits.filesPerManifest
const filesAtOnce = 4

/** @throws TREE_TOO_LARGE when there are more than walkEntriesMax entries; what `file` throws */
export async function walkTree(walk: Walk): Promise<void> {
  const rootPath = await realPathOf(walk.root)
  const state = { walk, rootPath, entries: 0 }
  await walkDirectory(state, walk.root, walk.prefix, [])
}

interface State {
  readonly walk: Walk
  readonly rootPath: string
  entries: number
}

/** An ancestor on the way down, by device and inode. */
type Ancestors = readonly string[]

async function walkDirectory(
  state: State,
  directory: FileHandle,
  path: string,
  ancestors: Ancestors,
): Promise<void> {
  const { walk } = state
  const stats = await directory.stat()
  const identity = `${stats.dev}:${stats.ino}`
  if (ancestors.includes(identity)) {
    walk.problem({ path, reason: 'link', problem: 'is a link to a directory above it (a loop)' })
    return
  }
  let listing: Dir
  try {
    // Latin-1 keeps the bytes of names that are not UTF-8.
    listing = await opendir(pathOf(directory), { encoding: 'latin1', bufferSize: 256 })
  } catch (error) {
    walk.problem({ path, reason: 'unreadable', problem: `cannot be listed (${codeOf(error)})` })
    return
  }
  let isEmpty = true
  const inner: { path: string; name: Buffer }[] = []
  await inParallel(listing, filesAtOnce, async (entry) => {
    isEmpty = false
    countEntry(state)
    const name = Buffer.from(entry.name, 'latin1')
    const child = childPath(walk, path, name)
    if (child === undefined) return
    if (await visit(state, directory, name, child)) inner.push({ path: child, name })
  })
  if (isEmpty && path !== '' && walk.takes(path, 'directory')) walk.emptyDirectory(path)
  for (const { path: child, name } of inner) {
    await descend(state, directory, name, child, [...ancestors, identity])
  }
}

/** The entry's path, when the walk is to look at it. */
function childPath(walk: Walk, path: string, name: Buffer): string | undefined {
  const before = path === '' ? '' : `${path}/`
  const text = name.toString('utf8')
  const child = before + text
  if (!walk.enters(child)) return undefined
  if (!Buffer.from(text).equals(name)) {
    const problem = 'has a name that is not UTF-8; rename it'
    walk.problem({ path: child, reason: 'name', problem })
    return undefined
  }
  const fault = pathFault(child)
  if (fault === undefined) return child
  walk.problem({ path: child, reason: 'name', problem: `${faultTexts[fault]}; rename it` })
  return undefined
}

/** Hands out a file; true when the entry is a directory to descend into. */
async function visit(
  state: State,
  directory: FileHandle,
  name: Buffer,
  path: string,
): Promise<boolean> {
  const resolved = await resolve(state, directory, name, path)
  if (!resolved) return false
  const { found, stats } = resolved
  try {
    if (stats.isDirectory()) return true
    if (!state.walk.takes(path, 'file')) return false
    if (stats.isFile()) await state.walk.file(path, found, stats)
    else {
      const problem = `is a ${kindOf(stats)}; only files can be staged`
      state.walk.problem({ path, reason: 'special', problem })
    }
    return false
  } finally {
    await found.close()
  }
}

async function descend(
  state: State,
  directory: FileHandle,
  name: Buffer,
  path: string,
  ancestors: Ancestors,
): Promise<void> {
  const resolved = await resolve(state, directory, name, path)
  if (!resolved) return
  const { found, stats } = resolved
  try {
    // A job may have replaced it since, but only a directory can be listed.
    if (stats.isDirectory()) await walkDirectory(state, found, path, ancestors)
  } finally {
    await found.close()
  }
}

/** Names what the entry is or, when it is a link, what it leads to inside the root. */
async function resolve(
  state: State,
  directory: FileHandle,
  name: Buffer,
  path: string,
): Promise<{ readonly found: FileHandle; readonly stats: Stats } | undefined> {
  const { walk, rootPath } = state
  let found: FileHandle | undefined
  let isKept = false
  try {
    found = await openAny(directory, name)
    const stats = await found.stat()
    if (!stats.isSymbolicLink()) return { found, stats }
    await found.close()
    found = undefined
    isKept = walk.link?.(path, await readlink(below(directory, name))) ?? false
    found = await openFollowing(directory, name)
    const real = await realPathOf(found)
    if (isWithin(real, rootPath)) return { found, stats: await found.stat() }
    const problem = `is a symbolic link that leaves the directory (to ${quoted(real)})`
    const isWanted = walk.takes(path, 'file') || walk.takes(path, 'directory')
    if (isWanted && !isKept) walk.problem({ path, reason: 'link', problem })
  } catch (error) {
    const code = codeOf(error)
    if (code === '' || code === 'EMFILE' || code === 'ENFILE') throw error
    const problem = found ? `cannot be opened (${code})` : `leads nowhere (${code})`
    const reason = found ? 'unreadable' : 'link'
    if (walk.takes(path, 'file') && !isKept) walk.problem({ path, reason, problem })
  }
  await found?.close()
  return undefined
}

function countEntry(state: State): void {
  state.walk.signal?.throwIfAborted()
  state.entries++
  if (state.entries <= walkEntriesMax) return
  const what = `more than ${walkEntriesMax} files and directories`
  throw new StagingError('TREE_TOO_LARGE', `${what}; pack them into an archive`)
}

function kindOf(stats: Stats): string {
  if (stats.isFIFO()) return 'fifo'
  if (stats.isSocket()) return 'socket'
  return 'device'
}
