// Stores the data cache on disk [DATA-11]. The directory has no index that could become inconsistent:
//
//   files/NAME                   a file, mode 0444; its access time is its last use
//   images/NAME.BYTES.RANDOM/    a directory; tasks can enter it only if they know its name
//   partial/NAME/content         an entry that is being filled, and its scratch files
//   owners/HASH                  an owner as a JSON string, then the names that it uses, one per line
//   trash/                       directories that are being deleted
//   kept-since                   the last use of the most recently used entry that was evicted
//
// Only the top directory and images/ can be traversed by other users, and neither can be listed.

import * as fs from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { sha256Hex, toHex } from '../../protocol/base/crypto.ts'
import { entropy } from '../system/entropy.ts'
import { codeOf, Failure } from '../system/failure.ts'

export interface StoredEntry {
  readonly name: string
  readonly path: string
  readonly bytes: number
  /** Is preserved when the entry is used, because tasks see it. */
  readonly modifiedEpochMs: number
  usedEpochMs: number
}

export interface StoredCache {
  readonly entries: readonly StoredEntry[]
  readonly partials: readonly StoredEntry[]
  readonly owners: ReadonlyMap<string, readonly string[]>
  readonly keptSinceEpochMs: number
}

const modes = {
  '': 0o711,
  files: 0o700,
  images: 0o711,
  partial: 0o700,
  owners: 0o700,
  trash: 0o700,
}
const concurrency = 32
/** An inode and its directory entry take space even if the file is empty. */
const inodeBytes = 512

/** Creates the directories that are missing. */
export async function prepareCache(directory: string, nowEpochMs: number): Promise<void> {
  await fs.mkdir(dirname(directory), { recursive: true, mode: 0o711 })
  for (const [name, mode] of Object.entries(modes)) {
    await fs.mkdir(join(directory, name), { mode }).catch(ignoring('EEXIST'))
    await verifyOwner(join(directory, name))
    await fs.chmod(join(directory, name), mode)
  }
  await fs
    .writeFile(join(directory, 'kept-since'), `${nowEpochMs}\n`, { flag: 'wx', mode: 0o600 })
    .catch(ignoring('EEXIST'))
}

/** Another user who created the directory could replace its entries. */
async function verifyOwner(path: string): Promise<void> {
  const [link, target] = await Promise.all([fs.lstat(path), fs.stat(path)])
  const uid = process.getuid?.()
  if ((link.uid === uid || link.uid === 0) && target.uid === uid && target.isDirectory()) return
  throw new Failure('EPERM', `${path} is not a directory of the daemon's user; remove it`)
}

/** Returns undefined if the cache has never been used. */
export async function readCache(
  directory: string,
  nowEpochMs: number,
): Promise<StoredCache | undefined> {
  if (!(await fs.lstat(directory).catch(ignoring('ENOENT', 'ENOTDIR')))) return undefined
  await prepareCache(directory, nowEpochMs)
  const list = async <T>(part: string, read: (path: string, name: string) => Promise<T>) =>
    inGroups(await fs.readdir(join(directory, part)), (name) =>
      read(join(directory, part, name), name),
    )
  const readEntry = async (path: string, fileName: string): Promise<StoredEntry> => {
    const [name = '', bytes] = fileName.split('.')
    const { size, atimeMs, mtimeMs } = await fs.lstat(path)
    const usedEpochMs = Math.min(nowEpochMs, Math.round(atimeMs))
    return { name, path, bytes: Number(bytes) || size, modifiedEpochMs: mtimeMs, usedEpochMs }
  }
  const entries = [...(await list('files', readEntry)), ...(await list('images', readEntry))]
  const partials = await list('partial', async (path, name) => ({
    ...(await readEntry(path, name)),
    bytes: await treeBytes(path),
  }))
  const owners = await list('owners', async (path) => {
    const [first = '', ...names] = (await fs.readFile(path, 'utf8')).split('\n')
    try {
      return [[String(JSON.parse(first)), names] as const]
    } catch {
      await fs.rm(path)
      return []
    }
  })
  return {
    entries,
    partials,
    owners: new Map(owners.flat()),
    keptSinceEpochMs: await readKeptSince(directory, nowEpochMs),
  }
}

export async function readKeptSince(directory: string, nowEpochMs: number): Promise<number> {
  const value = Number(await fs.readFile(join(directory, 'kept-since'), 'utf8'))
  return Number.isSafeInteger(value) && value > 0 ? value : nowEpochMs
}

export function writeKeptSince(directory: string, epochMs: number): Promise<void> {
  return fs.writeFile(join(directory, 'kept-since'), `${epochMs}\n`, { mode: 0o600 })
}

export function partialDirectory(directory: string, name: string): string {
  return join(directory, 'partial', name)
}

export function ownerPath(directory: string, owner: string): string {
  return join(directory, 'owners', sha256Hex(owner))
}

/** Moves the filled file or directory `content` into the cache, if it is within `bytesMax`. */
export async function publish(
  directory: string,
  content: string,
  { name, bytesMax, nowEpochMs }: { name: string; bytesMax: number; nowEpochMs: number },
): Promise<StoredEntry | undefined> {
  const handle = await fs.open(content, fs.constants.O_RDONLY | fs.constants.O_NOFOLLOW)
  try {
    const stats = await handle.stat()
    const bytes = stats.isDirectory() ? await treeBytes(content) : stats.size
    if (bytes > bytesMax) return undefined
    const path = stats.isDirectory()
      ? join(directory, 'images', `${name}.${bytes}.${toHex(entropy.randomBytes(16))}`)
      : join(directory, 'files', name)
    // A power failure must not leave an entry with a valid name and incomplete content.
    await handle.sync()
    await handle.chmod(stats.isDirectory() ? 0o755 : 0o444)
    await fs.rename(content, path)
    return { name, path, bytes, modifiedEpochMs: stats.mtimeMs, usedEpochMs: nowEpochMs }
  } finally {
    await handle.close()
  }
}

/** Records the last use of an entry. Returns false if it was deleted, as by a scratch purge. */
export function touch({ path, usedEpochMs, modifiedEpochMs }: StoredEntry): Promise<boolean> {
  return fs.utimes(path, usedEpochMs / 1000, modifiedEpochMs / 1000).then(
    () => true,
    (error: unknown) => codeOf(error) !== 'ENOENT',
  )
}

/** Deletes a file or directory. A crash cannot leave a part of it under its name. */
export async function discard(directory: string, path: string): Promise<void> {
  const stats = await fs.lstat(path).catch(ignoring('ENOENT'))
  if (!stats?.isDirectory()) return fs.rm(path, { force: true })
  const trash = join(directory, 'trash', toHex(entropy.randomBytes(16)))
  await fs.rename(path, trash)
  await removeTree(trash)
}

export async function emptyTrash(directory: string): Promise<void> {
  const trash = join(directory, 'trash')
  for (const name of await fs.readdir(trash)) await removeTree(join(trash, name))
}

/** Removes a tree that no other process modifies, even if its directories are read-only. */
export async function removeTree(path: string): Promise<void> {
  await walk(Buffer.from(path), { onFile: fs.unlink, onLeave: fs.rmdir }).catch(ignoring('ENOENT'))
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
async function walk(
  path: Buffer,
  visitor: { onFile(path: Buffer): Promise<void>; onLeave(path: Buffer): Promise<void> },
): Promise<void> {
  const stats = await fs.lstat(path)
  if (!stats.isDirectory()) return visitor.onFile(path)
  if ((stats.mode & 0o700) !== 0o700) await fs.chmod(path, (stats.mode & 0o777) | 0o700)
  const children = await fs.readdir(path, { withFileTypes: true, encoding: 'buffer' })
  const pathOf = ({ name }: { name: Buffer }): Buffer =>
    Buffer.concat([path, Buffer.from('/'), name])
  await inGroups(
    children.filter((child) => !child.isDirectory()),
    (child) => visitor.onFile(pathOf(child)),
  )
  for (const child of children) if (child.isDirectory()) await walk(pathOf(child), visitor)
  await visitor.onLeave(path)
}

/** Returns the size of the file system that contains `path`, or will contain it. */
export async function diskBytes(path: string): Promise<number> {
  const stats = await fs.statfs(path).catch(() => undefined)
  if (stats) return stats.blocks * stats.bsize
  return dirname(path) === path ? 0 : diskBytes(dirname(path))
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

function ignoring(...codes: readonly string[]): (error: unknown) => undefined {
  return (error) => {
    if (codes.includes(codeOf(error))) return undefined
    throw error
  }
}
