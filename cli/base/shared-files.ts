// Reads and replaces files in a directory that several login nodes share. An NFS client caches
// attributes and failed lookups for up to a minute, and revalidates them when a file or its
// directory is opened (nfs(5), close-to-open consistency).

import {
  closeSync,
  constants,
  lstatSync,
  openSync,
  renameSync,
  rmSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname } from 'node:path'
import { entropy } from '../../node/system/entropy.ts'
import { codeOf } from '../../node/system/failure.ts'
import { syncDirectory } from '../../node/system/files.ts'
import { toHex } from '../../protocol/base/crypto.ts'

/** For temporary names. A pid is not unique among login nodes and containers. */
export function uniqueSuffix(): string {
  return toHex(entropy.randomBytes(8))
}

/**
 * Replaces a file atomically by way of `part`, which does not remain after a failure. Unless it
 * `isSynced`, a crash of the machine can leave the earlier version, or an empty file.
 */
export function replaceThrough(
  {
    path,
    part,
    isSynced = false,
  }: { readonly path: string; readonly part: string; readonly isSynced?: boolean },
  content: string | Uint8Array,
): void {
  try {
    writeFileSync(part, content, { mode: 0o600, flush: isSynced })
    renameSync(part, path)
  } catch (error) {
    rmSync(part, { force: true })
    throw error
  }
  try {
    if (isSynced) syncDirectory(dirname(path))
  } catch (error) {
    // Some file systems cannot sync a directory.
    if (!['EINVAL', 'ENOTSUP'].includes(codeOf(error))) throw error
  }
}

/** Makes `stat` of these absolute paths and their parents reflect the changes of other nodes. */
export function revalidate(paths: Iterable<string>): void {
  const seen = new Set<string>()
  const visit = (path: string): void => {
    if (seen.has(path)) return
    seen.add(path)
    visit(dirname(path))
    try {
      const status = lstatSync(path, { throwIfNoEntry: false })
      // Opening a pipe or a device has side effects.
      const flags = status?.isFile() ? constants.O_NONBLOCK : constants.O_DIRECTORY
      if (status) closeSync(openSync(path, constants.O_RDONLY | flags))
    } catch {
      // The caller's own access reports the error.
    }
  }
  for (const path of paths) visit(path)
}

/**
 * Discards a cached failed lookup of a file that the caller has locked. `revalidate` misses a file
 * that was created in the same clock tick of the server as the directory's preceding change, but
 * an exclusive creation always reaches the server. A link that remains reads as a missing file.
 */
export function revalidateAbsence(path: string): void {
  try {
    symlinkSync(`missing-${uniqueSuffix()}`, path)
    unlinkSync(path)
  } catch {
    // The file exists, or the file system has no links.
  }
}
