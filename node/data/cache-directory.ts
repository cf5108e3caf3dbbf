// Stores the data cache on disk [DATA-11]. The directory has no index that could become inconsistent:
//
//   files/NAME                   a file, mode 0444; its access time is its last use
//   images/NAME.BYTES.RANDOM/    a directory; tasks can enter it only if they know its name
//     .sentinel                  dated 1970, so that any scratch cleaner removes it [STAGE-12]
//   unsynced/NAME.BYTES.RANDOM   the boot id, until the files of that directory have been synced
//   partial/NAME/content         an entry that is being filled, and its scratch files
//   owners/HASH                  an owner as a JSON string, then the names that it uses, one per line
//   contents/SCOPE               the chunks of one user's large files [FILE-2]
//   trash/                       directories that are being deleted
//   kept-since                   the last use of the most recently used entry that was evicted

import * as fs from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { sha256Hex, toHex } from '../../protocol/base/crypto.ts'
import { entropy } from '../system/entropy.ts'
import { codeOf, Failure, ignoring } from '../system/failure.ts'
import { createFile } from '../system/files.ts'
import { withGeneration } from '../system/generation.ts'
import { bootId } from './boot-id.ts'
import { inGroups, removeTree, syncTree, treeBytes } from './cache-tree.ts'
import { DataError } from './interface.ts'

export interface StoredEntry {
  readonly name: string
  readonly path: string
  readonly bytes: number
  /** Is preserved when the entry is used, because tasks see it. */
  readonly modifiedEpochMs: number
  usedEpochMs: number
}

interface StoredCache {
  readonly entries: readonly StoredEntry[]
  readonly partials: readonly StoredEntry[]
  readonly owners: ReadonlyMap<string, readonly string[]>
  readonly keptSinceEpochMs: number
}

/** Other users can traverse only the top directory and images/, and can list neither. */
const modes = {
  '': 0o711,
  files: 0o700,
  images: 0o711,
  partial: 0o700,
  owners: 0o700,
  contents: 0o700,
  trash: 0o700,
  unsynced: 0o700,
}

const sentinelName = '.sentinel'
/** The checks in progress by directory, which the tasks of an array share. */
const checks = new Map<string, Promise<boolean>>()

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

/** Leaves other files, because the directory may have existed before the site. */
export async function emptyCache(directory: string): Promise<void> {
  const names = (await fs.readdir(directory).catch(ignoring('ENOENT', 'ENOTDIR'))) ?? []
  if (!names.includes('kept-since')) return
  for (const name of names) if (Object.hasOwn(modes, name)) await removeTree(join(directory, name))
  await fs.rm(join(directory, 'kept-since'))
}

/**
 * Empties the cache instead if the directory has other files or cannot be renamed, because its
 * entries can be fetched again.
 */
export async function moveCache({ from, to }: { from: string; to: string }): Promise<void> {
  const names = (await fs.readdir(from).catch(ignoring('ENOENT', 'ENOTDIR'))) ?? []
  const others = names.filter((name) => !Object.hasOwn(modes, name))
  if (others.join() === 'kept-since')
    await fs.rename(from, to).catch(ignoring('EXDEV', 'ENOTEMPTY', 'EEXIST'))
  await emptyCache(from)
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
  // A power failure may have left these images incomplete.
  await list('unsynced', async (marker, name) => {
    if (bootId() !== '' && (await fs.readFile(marker, 'utf8')) === bootId()) return
    await fs.rename(join(directory, 'images', name), trashPath(directory)).catch(ignoring('ENOENT'))
    await fs.rm(marker)
  })
  const entries = [...(await list('files', readEntry)), ...(await list('images', readEntry))]
  const partials = await list('partial', async (path, fileName) => {
    if (path === partialDirectory(directory, fileName.split('.')[0] ?? '')) {
      return [{ ...(await readEntry(path, fileName)), bytes: await treeBytes(path).catch(() => 0) }]
    }
    // [FAILOVER-11] An earlier leader may still write to it, so it cannot be resumed.
    await fs.rename(path, trashPath(directory)).catch(ignoring('ENOENT'))
    return []
  })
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
    partials: partials.flat(),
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
  return join(directory, 'partial', withGeneration(name))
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
  await using handle = await fs.open(content, fs.constants.O_RDONLY | fs.constants.O_NOFOLLOW)
  const stats = await handle.stat()
  const bytes = stats.isDirectory() ? await imageBytes(content) : stats.size
  if (bytes > bytesMax) return undefined
  const path = stats.isDirectory()
    ? join(directory, 'images', `${name}.${bytes}.${toHex(entropy.randomBytes(16))}`)
    : join(directory, 'files', name)
  // A power failure must not leave an entry with a valid name and incomplete content.
  if (stats.isFile()) await handle.sync()
  else createFile(join(directory, 'unsynced', basename(path)), bootId(), 0o600)
  if (stats.isDirectory()) await handle.chmod(0o755)
  // [FILE-5] A file with another link is the result of a task, and keeps its mode.
  else if (stats.nlink === 1) await handle.chmod(stats.mode & 0o100 ? 0o555 : 0o444)
  if (stats.isDirectory()) await writeSentinel(content)
  await fs.rename(content, path)
  return { name, path, bytes, modifiedEpochMs: stats.mtimeMs, usedEpochMs: nowEpochMs }
}

async function writeSentinel(directory: string): Promise<void> {
  await fs.writeFile(join(directory, sentinelName), '\n', { mode: 0o644 })
  await fs.utimes(join(directory, sentinelName), 1, 1)
}

/**
 * [STAGE-12] Returns false if the unpacked image or layer that contains `path` has lost files. It is
 * measured again only after a cleaner has removed its sentinel.
 */
export function isUnpackedIntact(path: string): Promise<boolean> {
  const [directory, bytes] = /^.*?\/images\/[0-9a-f]{64}\.(\d+)\.[0-9a-f]{32}/s.exec(path) ?? []
  if (directory === undefined) return Promise.resolve(true)
  const check = async (): Promise<boolean> => {
    if (await fs.lstat(join(directory, sentinelName)).catch(ignoring('ENOENT'))) return true
    if (((await treeBytes(directory).catch(ignoring('ENOENT'))) ?? -1) < Number(bytes)) return false
    // If the disk is full, the next check measures again.
    await writeSentinel(directory).catch(ignoring('ENOSPC', 'EDQUOT'))
    return true
  }
  const result = checks.get(directory) ?? check().finally(() => checks.delete(directory))
  checks.set(directory, result)
  return result
}

function imageBytes(path: string): Promise<number> {
  return treeBytes(path).catch((error: unknown) => {
    if (codeOf(error) !== 'ENAMETOOLONG') throw error
    throw new DataError('bad_image', 'the image contains a path that is too long')
  })
}

/** Records the last use of an entry. Returns false if it was deleted, as by a scratch purge. */
export function touch({ path, usedEpochMs, modifiedEpochMs }: StoredEntry): Promise<boolean> {
  return fs.utimes(path, usedEpochMs / 1000, modifiedEpochMs / 1000).then(
    () => true,
    (error: unknown) => codeOf(error) !== 'ENOENT',
  )
}

/**
 * Like `touch`, but deletes a file whose size or modification time has changed. A task that runs as
 * the daemon's user without a sandbox can write to it by accident. A directory that has lost files
 * is deleted too.
 */
export async function touchIfIntact(entry: StoredEntry): Promise<boolean> {
  const stats = await fs.lstat(entry.path).catch(() => undefined)
  if (stats?.isDirectory() && !(await isUnpackedIntact(entry.path))) {
    await discard(dirname(dirname(entry.path)), entry.path).catch(ignoring('ENOENT'))
    return false
  }
  const isChanged =
    stats?.isFile() &&
    (stats.size !== entry.bytes || Math.abs(stats.mtimeMs - entry.modifiedEpochMs) >= 1)
  if (!isChanged) return touch(entry)
  await fs.rm(entry.path, { force: true })
  return false
}

/** Deletes a file or directory. A crash cannot leave a part of it under its name. */
export async function discard(directory: string, path: string): Promise<void> {
  const stats = await fs.lstat(path).catch(ignoring('ENOENT'))
  if (!stats?.isDirectory()) return fs.rm(path, { force: true })
  const trash = trashPath(directory)
  await fs.rename(path, trash)
  await removeTree(trash)
}

function trashPath(directory: string): string {
  return join(directory, 'trash', toHex(entropy.randomBytes(16)))
}

/** Syncs the directory entries that were published without waiting for their many files. */
export async function syncImages(directory: string, signal: AbortSignal): Promise<void> {
  for (const name of await fs.readdir(join(directory, 'unsynced'))) {
    await syncTree(join(directory, 'images', name), signal).catch(ignoring('ENOENT'))
    await fs.rm(join(directory, 'unsynced', name), { force: true })
  }
}

export async function emptyTrash(directory: string): Promise<void> {
  const trash = join(directory, 'trash')
  for (const name of await fs.readdir(trash)) await removeTree(join(trash, name))
}

/** Returns the size of the file system that contains `path`, or will contain it. */
export async function diskBytes(path: string): Promise<number> {
  const stats = await fs.statfs(path).catch(() => undefined)
  if (stats) return stats.blocks * stats.bsize
  return dirname(path) === path ? 0 : diskBytes(dirname(path))
}
