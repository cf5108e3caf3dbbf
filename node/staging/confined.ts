// Opens files below a directory without ever leaving it, even if a hostile job concurrently
// replaces directories with links. Each step resolves one name from an open handle and follows no
// link. Node has no openat(2); on Linux, `/proc/self/fd/<n>/<name>` is equivalent.
//
// Invariant: only `openRoot` and `openFollowing` follow links. A caller of `openFollowing`
// must use the result only through `reopenWithin`.

import type { Stats } from 'node:fs'
import { constants, mkdir, open, unlink, type FileHandle } from 'node:fs/promises'
import { relative } from 'node:path'
import { assert } from '../../protocol/base/assert.ts'
import { isInside } from '../../protocol/rules/jobs/roots.ts'
import { ignoreAbsent, ignoring } from '../system/failure.ts'
import { writeAll } from '../system/write-all.ts'
import { callsOf } from './file-calls.ts'

/**
 * Yields a handle that refers to a file without opening it. Valid on all supported architectures.
 */
export const O_PATH = 0o10000000
const { O_CREAT, O_DIRECTORY, O_EXCL, O_NOCTTY } = constants
const { O_NOFOLLOW, O_NONBLOCK, O_RDONLY, O_WRONLY } = constants

/** A file handle or a raw descriptor. */
export interface Opened {
  readonly fd: number
}

/** Returns the path of `name` relative to an open directory. */
export function below(directory: Opened, name: string): string
export function below(directory: Opened, name: string | Buffer): string | Buffer
export function below(directory: Opened, name: string | Buffer): string | Buffer {
  const text = typeof name === 'string' ? name : name.toString('latin1')
  assert(!/^\.{0,2}$|[/\0]/.test(text), 'a path must be resolved one plain name at a time')
  if (typeof name === 'string') return `${pathOf(directory)}/${name}`
  return Buffer.concat([Buffer.from(`${pathOf(directory)}/`), name])
}

/** Returns a path to the file behind this handle, even if it has been moved. */
export function pathOf(handle: Opened): string {
  return `/proc/self/fd/${handle.fd}`
}

/** Opens a directory that the operator specified, following links. */
export function openRoot(path: string): Promise<FileHandle> {
  return open(path, O_PATH | O_DIRECTORY)
}

/** Returns an O_PATH handle for `name`, even if it is a link. A fifo or device is not opened. */
export function openAny(directory: FileHandle, name: string | Buffer): Promise<FileHandle> {
  return callsOf(directory).open(below(directory, name), O_PATH | O_NOFOLLOW)
}

/** Like `openAny`, for a path of at least one name. Its parents must not be links. */
export async function openNested(root: FileHandle, names: readonly string[]): Promise<FileHandle> {
  await using parent = await openDirectories(root, names.slice(0, -1), openDirectory)
  return await openAny(parent, names.at(-1)!)
}

/** Returns an O_PATH handle for the target of the link `name`, which may be anywhere. */
export function openFollowing(directory: FileHandle, name: string | Buffer): Promise<FileHandle> {
  return callsOf(directory).open(below(directory, name), O_PATH)
}

/**
 * Returns a new O_PATH handle for `target`, or undefined if it is not `root` or below it. Its path
 * proves nothing: a link through `/proc/PID/root` leads to the mounts of another namespace, which
 * can show any file at any path. The file is therefore looked up again from `root`.
 */
export async function reopenWithin(
  root: FileHandle,
  target: FileHandle,
): Promise<FileHandle | undefined> {
  const [top, path] = [await realPathOf(root), await realPathOf(target)]
  if (!isInside(path, top)) return undefined
  const names = path === top ? [] : relative(top, path).split('/')
  const { dev, ino } = await target.stat()
  const opening = names.length > 0 ? openNested(root, names) : reopenDirectory(root)
  const { found, stats } = await withStats(await opening)
  if (stats.dev === dev && stats.ino === ino) return found
  await found.close()
  return undefined
}

/** Closes the handle on an error, because Node ends the process if it collects an open one. */
export async function withStats(found: FileHandle): Promise<{ found: FileHandle; stats: Stats }> {
  try {
    return { found, stats: await found.stat() }
  } catch (error) {
    await found.close()
    throw error
  }
}

function reopenDirectory(directory: FileHandle): Promise<FileHandle> {
  return callsOf(directory).open(pathOf(directory), O_PATH | O_DIRECTORY)
}

/** Opens the file behind a handle for reading. The caller must know that it is no fifo or device. */
export function reopenForReading(handle: FileHandle): Promise<FileHandle> {
  return callsOf(handle).open(pathOf(handle), O_RDONLY | O_NONBLOCK | O_NOCTTY)
}

/** Fails with ENOTDIR if `name` is a link or a file, and with ENOENT if it does not exist. */
export function openDirectory(directory: FileHandle, name: string | Buffer): Promise<FileHandle> {
  return callsOf(directory).open(below(directory, name), O_PATH | O_DIRECTORY | O_NOFOLLOW)
}

/** The modes that directories had before `restoreAccess`, by inode number. */
export type OriginalModes = Map<bigint, number>

/** Lets the daemon read a directory or file that it owns, after a command like `chmod -R 644`. */
export async function restoreAccess(handle: FileHandle, originals?: OriginalModes): Promise<void> {
  const stats = await handle.stat()
  const { uid, mode } = stats
  const needed = stats.isDirectory() ? 0o500 : stats.isFile() ? 0o400 : 0
  if (uid !== process.getuid?.() || (mode & needed) === needed) return
  originals?.set((await handle.stat({ bigint: true })).ino, mode)
  await callsOf(handle).chmod(pathOf(handle), (mode & 0o7777) | needed)
}

/** Like `openDirectory`, but creates a missing directory and then calls `onCreated`. */
export async function makeDirectory(
  directory: FileHandle,
  name: string,
  onCreated?: () => void,
): Promise<FileHandle> {
  const existing = await openDirectory(directory, name).catch(ignoreAbsent)
  if (existing) return existing
  await mkdir(below(directory, name), 0o755).then(onCreated, ignoring('EEXIST'))
  return openDirectory(directory, name)
}

/**
 * Descends through `names` from `root`. The caller closes the returned handle; `root` stays open.
 */
export async function openDirectories(
  root: FileHandle,
  names: readonly string[],
  step: (directory: FileHandle, name: string) => Promise<FileHandle>,
): Promise<FileHandle> {
  const [first, ...others] = names
  if (first === undefined) return reopenDirectory(root)
  let at = await step(root, first)
  for (const name of others) {
    try {
      const next = await step(at, name)
      await at.close()
      at = next
    } catch (error) {
      await at.close()
      throw error
    }
  }
  return at
}

/** Creates a file, replacing any existing file or link. Fails with EISDIR for a directory. */
export async function createFile(
  directory: FileHandle,
  name: string,
  mode: number,
): Promise<FileHandle> {
  const path = below(directory, name)
  const flags = O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW
  const created = await open(path, flags, mode).catch(ignoring('EEXIST'))
  if (created) return created
  await unlink(path)
  return open(path, flags, mode)
}

/** Returns the absolute path of the file behind a handle, with links resolved. */
export function realPathOf(handle: FileHandle): Promise<string> {
  return callsOf(handle).readlink(pathOf(handle))
}

export const holeBytes = 64 * 1024
const hole = Buffer.alloc(holeBytes)

/** Like `writeAll` for a new file, but skips blocks of zeros. The caller sets the file's size. */
export async function writeSparse(
  file: FileHandle,
  bytes: Uint8Array,
  position: number,
): Promise<void> {
  let from = 0
  for (let at = 0; at < bytes.length; at += holeBytes) {
    if (!hole.equals(bytes.subarray(at, at + holeBytes))) continue
    await writeAll(file, bytes.subarray(from, at), position + from)
    from = at + holeBytes
  }
  await writeAll(file, bytes.subarray(from), position + from)
}

/**
 * Fills `bytes` from `position`. Returns the count, which is smaller only at the end of the file.
 */
export async function readAll(
  file: FileHandle,
  bytes: Uint8Array,
  position: number,
): Promise<number> {
  let done = 0
  while (done < bytes.length) {
    const { bytesRead } = await file.read(bytes, done, bytes.length - done, position + done)
    if (bytesRead === 0) break
    done += bytesRead
  }
  return done
}

/** Reads a range of the regular file behind an O_PATH handle. */
export async function readPart(
  found: FileHandle,
  sizeBytes: number,
  { offset, bytesMax }: { readonly offset: number; readonly bytesMax: number },
): Promise<Buffer> {
  await using file = await reopenForReading(found)
  const bytes = Buffer.allocUnsafe(Math.max(0, Math.min(bytesMax, sizeBytes - offset)))
  return bytes.subarray(0, await readAll(file, bytes, offset))
}
