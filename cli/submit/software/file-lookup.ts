// Reads the files that describe installed software. A file that is missing or unreadable counts as
// empty, because most of the places that are searched do not exist.

import { closeSync, readdirSync, readlinkSync, readSync, realpathSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { openUntimedSync } from '../../../node/packing/untimed-reads.ts'
import { attempt, isLink, linksFollowedMax, statusOf } from '../local-paths.ts'

const textBytesMax = 1024 * 1024
const entriesMax = 10_000

export const exists = (path: string): boolean => statusOf(path) !== undefined

export const isDirectory = (path: string): boolean => statusOf(path)?.isDirectory() === true

export function isExecutable(path: string): boolean {
  const status = statusOf(path)
  return status !== undefined && status.isFile() && (status.mode & 0o111) !== 0
}

/** Returns the start of a regular file. */
export function textOf(path: string, bytesMax = textBytesMax): string {
  const status = statusOf(path)
  if (!status?.isFile()) return ''
  let descriptor: number | undefined
  try {
    descriptor = openUntimedSync(path)
    const bytes = Buffer.allocUnsafe(Math.min(status.size, bytesMax))
    return bytes.toString('utf8', 0, readSync(descriptor, bytes))
  } catch {
    return ''
  } finally {
    if (descriptor !== undefined) closeSync(descriptor)
  }
}

/** Returns the sorted paths of the entries whose names match. */
export function entriesOf(directory: string, names = /^/): readonly string[] {
  if (!isDirectory(directory)) return []
  return (attempt(() => readdirSync(directory)) ?? [])
    .filter((name) => names.test(name))
    .toSorted()
    .slice(0, entriesMax)
    .map((name) => join(directory, name))
}

export function realPathOf(path: string): string {
  return attempt(() => realpathSync.native(path)) ?? path
}

/** Returns `path` and each target that its last component leads to through symbolic links. */
export function linkChain(path: string): readonly string[] {
  const chain = [path]
  try {
    for (let at = path; chain.length <= linksFollowedMax && isLink(at);) {
      const target = readlinkSync(at)
      const next = resolve(dirname(at), target)
      // `..` leaves the real directory, which differs if the directory is itself a link.
      at = realPathOf(next) === realPathOf(at) ? next : resolve(realPathOf(dirname(at)), target)
      chain.push(at)
    }
  } catch {
    return chain
  }
  return chain
}

/** Returns `directory` and its ancestors, nearest first. */
export function directoriesFrom(directory: string): readonly string[] {
  const all = [directory]
  for (let at = directory; at !== dirname(at); at = dirname(at)) all.push(dirname(at))
  return all
}
