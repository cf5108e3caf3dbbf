// Deletes a directory that a hostile job may have filled with read-only or unlistable directories,
// links, names of arbitrary bytes, a million files, or nesting deeper than any valid path. Links
// are deleted, never followed.
//
// Directories nested deeper than depthMax are moved to the top and emptied from there, so the
// number of open handles is bounded.

import { chmod, opendir, rename, rmdir, unlink, type FileHandle } from 'node:fs/promises'
import { toHex } from '../../protocol/base/crypto.ts'
import { entropy } from '../system/entropy.ts'
import { codeOf, ignoring } from '../system/failure.ts'
import { inParallel } from '../system/parallel.ts'
import { below, openDirectory, pathOf } from './confined.ts'

const depthMax = 32
/** A directory that is not empty after this many passes is still being written to. */
const passesMax = 10_000

/** Removes `name`, of any file type, from `parent`. Does nothing if it does not exist. */
export async function removeTree(parent: FileHandle, name: string): Promise<void> {
  if (await unlinked(parent, name)) return
  for (let pass = 1; ; pass++) {
    const top = await openToEmpty(parent, name)
    if (!top) return
    try {
      await empty(top, top, 0)
    } finally {
      await top.close()
    }
    try {
      return await rmdir(below(parent, name))
    } catch (error) {
      if (codeOf(error) !== 'ENOTEMPTY' || pass >= passesMax) throw error
    }
  }
}

async function empty(directory: FileHandle, top: FileHandle, depth: number): Promise<void> {
  const inner: Buffer[] = []
  const listing = await opendir(pathOf(directory), { encoding: 'latin1', bufferSize: 256 })
  await inParallel(listing, 4, async (entry) => {
    const name = Buffer.from(entry.name, 'latin1')
    if (!(await unlinked(directory, name))) inner.push(name)
  })
  for (const name of inner) {
    const child = await openToEmpty(directory, name)
    if (!child) continue
    try {
      if (depth < depthMax) await empty(child, top, depth + 1)
    } finally {
      await child.close()
    }
    if (depth < depthMax) await removed(rmdir(below(directory, name)))
    else await rename(below(directory, name), below(top, toHex(entropy.randomBytes(16))))
  }
}

/** Unlinks `name`. Returns true if it no longer exists, or false if it is a directory. */
async function unlinked(directory: FileHandle, name: string | Buffer): Promise<boolean> {
  try {
    await unlink(below(directory, name))
    return true
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return true
    if (codeOf(error) === 'EISDIR') return false
    throw error
  }
}

/**
 * Opens a directory and makes it writable and listable. Returns undefined if it was removed or is
 * no longer a directory.
 */
async function openToEmpty(
  directory: FileHandle,
  name: string | Buffer,
): Promise<FileHandle | undefined> {
  const child = await openDirectory(directory, name).catch(ignoring('ENOENT', 'ENOTDIR'))
  // This fails for a directory of another account, which may still be possible to empty.
  if (child) await chmod(pathOf(child), 0o700).catch(() => undefined)
  return child
}

/**
 * Awaits an rmdir. A directory that has gained entries in the meantime is left for the next pass.
 */
function removed(removal: Promise<void>): Promise<void> {
  return removal.catch(ignoring('ENOTEMPTY', 'ENOENT', 'ENOTDIR'))
}
