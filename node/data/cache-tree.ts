// Measures, syncs and removes the directory trees of the data cache. Their content is untrusted, but
// no other process modifies them.

import * as fs from 'node:fs/promises'
import { toHex } from '../../protocol/base/crypto.ts'
import { entropy } from '../system/entropy.ts'
import { ignoring } from '../system/failure.ts'

interface Visitor {
  onFile(path: Buffer, isRegular: boolean): Promise<void>
  onLeave(path: Buffer): Promise<void>
  /** Replaces the descent into a directory whose entries could exceed the limit for paths. */
  onDeep?(path: Buffer): Promise<void>
}

const concurrency = 32
const deepPathBytes = 3_072
/** An inode and its directory entry take space even if the file is empty. */
const inodeBytes = 512

/** Removes a tree of any depth, even if its directories are read-only. */
export async function removeTree(path: string): Promise<void> {
  let isMoved = false
  const visitor: Visitor = {
    onFile: (file) => fs.unlink(file),
    onLeave: (directory) => fs.rmdir(directory).catch(ignoring(isMoved ? 'ENOTEMPTY' : 'ENOENT')),
    onDeep(directory) {
      isMoved = true
      return fs.rename(directory, `${path}/${toHex(entropy.randomBytes(16))}`)
    },
  }
  await walk(Buffer.from(path), visitor).catch(ignoring('ENOENT'))
  if (isMoved) await removeTree(path)
}

/** Syncs one file at a time, so that the thread pool stays available to other work. */
export async function syncTree(path: string, signal: AbortSignal): Promise<void> {
  let last = Promise.resolve()
  const sync = (one: Buffer): Promise<void> =>
    (last = last.then(async () => {
      signal.throwIfAborted()
      await using handle = await fs.open(one, 'r').catch(ignoring('EACCES'))
      await handle?.sync()
    }))
  await walk(Buffer.from(path), {
    onFile: async (file, isRegular) => (isRegular ? sync(file) : undefined),
    onLeave: sync,
  })
}

/** Returns the size of a tree. Files with several hard links count once. */
export async function treeBytes(path: string): Promise<number> {
  const linked = new Set<number>()
  let bytes = 0
  const add = async (one: Buffer): Promise<void> => {
    const stats = await fs.lstat(one)
    if (stats.isFile() && stats.nlink > 1) {
      if (linked.has(stats.ino)) return
      linked.add(stats.ino)
    }
    bytes += Math.max(inodeBytes, stats.size)
  }
  await walk(Buffer.from(path), { onFile: add, onLeave: add })
  return bytes
}

/** Paths are buffers because names in an image need not be UTF-8. Links are never followed. */
async function walk(path: Buffer, visitor: Visitor): Promise<void> {
  const stats = await fs.lstat(path)
  if (!stats.isDirectory()) return visitor.onFile(path, stats.isFile())
  if ((stats.mode & 0o700) !== 0o700) await fs.chmod(path, (stats.mode & 0o777) | 0o700)
  if (visitor.onDeep && path.length > deepPathBytes) return visitor.onDeep(path)
  const children = await fs.readdir(path, { withFileTypes: true, encoding: 'buffer' })
  const pathOf = ({ name }: { name: Buffer }): Buffer =>
    Buffer.concat([path, Buffer.from('/'), name])
  await inGroups(
    children.filter((child) => !child.isDirectory()),
    (child) => visitor.onFile(pathOf(child), child.isFile()),
  )
  for (const child of children) if (child.isDirectory()) await walk(pathOf(child), visitor)
  await visitor.onLeave(path)
}

/** Maps items with bounded concurrency. */
export async function inGroups<T, R>(
  items: readonly T[],
  map: (item: T) => Promise<R>,
): Promise<R[]> {
  const results: R[] = []
  for (let start = 0; start < items.length; start += concurrency) {
    results.push(...(await Promise.all(items.slice(start, start + concurrency).map(map))))
  }
  return results
}
