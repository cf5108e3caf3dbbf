// Walks a possibly hostile directory tree and returns its regular files. A link is followed only if
// it stays inside the root. Fifos, sockets and devices are never opened. Anything that cannot be
// collected is listed as a problem, and the walk continues.
//
// The number of entries and the depth (through the path length) are bounded. A link loop ends at
// the directory that is its own ancestor.

import type { BigIntStats, Dirent, Stats } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { limits } from '../../protocol/base/limits.ts'
import { isLinked } from '../../protocol/rules/jobs/file-attributes.ts'
import { pathErrorOf, pathErrorTexts } from '../../protocol/rules/jobs/manifest.ts'
import type { UnreturnedReason } from '../../protocol/rules/jobs/unreturned.ts'
import { codeOf } from '../system/failure.ts'
import { inParallel } from '../system/parallel.ts'
import {
  below,
  openAny,
  openFollowing,
  pathOf,
  realPathOf,
  reopenWithin,
  withStats,
} from './confined.ts'
import { callsOf } from './file-calls.ts'
import { quoted, StagingError } from './staging-error.ts'

export interface Problem {
  readonly path: string
  readonly reason: UnreturnedReason
  /** A phrase that follows the path: "is a fifo". */
  readonly problem: string
}

export interface Walk {
  /** The starting directory; links must stay below it. */
  readonly root: FileHandle
  /** The root's prefix in reported paths: '' or a path without a trailing '/'. */
  readonly prefix: string
  /** Called before an entry is opened; false skips the entry and everything below it. */
  enters(path: string): boolean
  takes(path: string, kind: 'file' | 'directory'): boolean
  /**
   * Receives a regular file as an O_PATH handle (see reopenForReading), which is closed afterward.
   */
  file(path: string, handle: FileHandle, stats: Stats): Promise<void>
  /** Called before a directory is listed. */
  prepare?(directory: FileHandle): Promise<void>
  emptyDirectory(path: string): void
  /**
   * Receives a symbolic link and its target. True suppresses the problem if it cannot be followed.
   */
  link?(path: string, target: string, stats: BigIntStats): boolean
  /** Opens the target of such a link by other means. The result must be below the root. */
  follow?(path: string): Promise<FileHandle | undefined>
  problem(problem: Problem): void
  readonly signal?: AbortSignal | undefined
}

/** Maximum number of entries that a walk examines. A job may have created millions. */
export const walkEntriesMax = 4 * limits.filesPerManifest
const fileConcurrency = 4

/** @throws TREE_TOO_LARGE if there are more than walkEntriesMax entries, or the errors of `file` */
export async function walkTree(walk: Walk): Promise<void> {
  const state = { walk, entries: 0, preserved: new Set<string>() }
  await walkDirectory(state, walk.root, walk.prefix, [])
}

interface State {
  readonly walk: Walk
  entries: number
  /** The links that are returned as links, so that their copies may be incomplete. */
  readonly preserved: Set<string>
}

/** The ancestors of the current directory, by device and inode. */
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
    if (isLinked(path, state.preserved)) return
    walk.problem({
      path,
      reason: 'link',
      problem: 'is a link to one of its parent directories (a loop)',
    })
    return
  }
  let listing: AsyncIterable<Dirent>
  try {
    await walk.prepare?.(directory)
    // Latin-1 preserves the bytes of names that are not UTF-8.
    listing = await callsOf(directory).opendir(pathOf(directory), {
      encoding: 'latin1',
      bufferSize: 256,
    })
  } catch (error) {
    walk.problem({ path, reason: 'unreadable', problem: `cannot be listed (${codeOf(error)})` })
    return
  }
  let isEmpty = true
  const inner: { path: string; name: Buffer }[] = []
  await inParallel(listing, fileConcurrency, async (entry) => {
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

/** Returns the entry's path, or undefined if the walk skips it. */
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
  const error = pathErrorOf(child)
  if (error === undefined) return child
  walk.problem({ path: child, reason: 'name', problem: `${pathErrorTexts[error]}; rename it` })
  return undefined
}

/** Passes a file to the callback. Returns true if the entry is a directory to descend into. */
async function visit(
  state: State,
  directory: FileHandle,
  name: Buffer,
  path: string,
): Promise<boolean> {
  const resolved = await resolve(state, directory, name, path)
  if (!resolved) return false
  await using found = resolved.found
  const { stats } = resolved
  if (stats.isDirectory()) return true
  if (!state.walk.takes(path, 'file')) return false
  if (stats.isFile()) await state.walk.file(path, found, stats)
  else {
    const problem = `is a ${kindOf(stats)}; only files can be staged`
    state.walk.problem({ path, reason: 'special', problem })
  }
  return false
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
  await using found = resolved.found
  // A job may have replaced the entry in the meantime, and only a directory can be listed.
  if (resolved.stats.isDirectory()) await walkDirectory(state, found, path, ancestors)
}

/** Returns a handle for the entry or, for a link, for its target inside the root. */
async function resolve(
  state: State,
  directory: FileHandle,
  name: Buffer,
  path: string,
): Promise<{ readonly found: FileHandle; readonly stats: Stats } | undefined> {
  const { walk } = state
  let [isLink, isPreserved] = [false, false]
  try {
    const entry = await withStats(await openAny(directory, name))
    if (!entry.stats.isSymbolicLink()) return entry
    await entry.found.close()
    isLink = true
    const [calls, link] = [callsOf(directory), below(directory, name)]
    const content = await calls.readlink(link)
    isPreserved = walk.link?.(path, content, await calls.lstat(link)) ?? false
    if (isPreserved) state.preserved.add(path)
    isPreserved ||= isLinked(path, state.preserved)
    await using target = await openFollowing(directory, name)
    const inside = await reopenWithin(walk.root, target)
    if (inside) return await withStats(inside)
    const real = await realPathOf(target)
    const problem = `is a symbolic link that points outside the directory (to ${quoted(real)})`
    const isSelected = walk.takes(path, 'file') || walk.takes(path, 'directory')
    if (isSelected && !isPreserved) walk.problem({ path, reason: 'link', problem })
  } catch (error) {
    const code = codeOf(error)
    if (code === '' || code === 'EMFILE' || code === 'ENFILE') throw error
    const problem = isLink ? `is a broken link (${code})` : `cannot be opened (${code})`
    if (!isLink) walk.problem({ path, reason: 'unreadable', problem })
    else if (walk.takes(path, 'file') && !isPreserved)
      walk.problem({ path, reason: 'link', problem })
  }
  const followed = isPreserved ? await walk.follow?.(path) : undefined
  return followed && withStats(followed)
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
