// Durable file writes. Small files are written atomically: created under a temporary name, synced,
// and moved into place by one system call, so that a crash leaves all or nothing. Larger files are
// only synced.

import {
  closeSync,
  fchmodSync,
  fsyncSync,
  linkSync,
  openSync,
  renameSync,
  rmSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { toHex } from '../../protocol/base/crypto.ts'
import { entropy } from './entropy.ts'

/** Creates `path` atomically. @throws EEXIST if the path exists. */
export function createFile(path: string, text: string, mode: number): void {
  writeAtomically(path, text, mode, (temporary) => {
    try {
      linkSync(temporary, path)
    } finally {
      unlinkSync(temporary)
    }
  })
}

/** Creates or replaces `path` atomically. */
export function replaceFile(path: string, text: string, mode: number): void {
  writeAtomically(path, text, mode, (temporary) => renameSync(temporary, path))
}

/** Syncs a directory, so that its entries survive a power failure. */
export function syncDirectory(directory: string): void {
  const handle = openSync(directory, 'r')
  try {
    fsyncSync(handle)
  } finally {
    closeSync(handle)
  }
}

function writeAtomically(
  path: string,
  text: string,
  mode: number,
  put: (temporary: string) => void,
): void {
  const directory = dirname(path)
  const temporary = join(directory, `.${basename(path)}.${toHex(entropy.randomBytes(6))}`)
  const handle = openSync(temporary, 'wx', mode)
  try {
    try {
      // The umask may have cleared permission bits.
      fchmodSync(handle, mode)
      writeFileSync(handle, text)
      fsyncSync(handle)
    } finally {
      closeSync(handle)
    }
  } catch (error) {
    rmSync(temporary, { force: true })
    throw error
  }
  put(temporary)
  syncDirectory(directory)
}

/** Writes and syncs a file. `flag` 'wx' fails if the file exists; 'w' overwrites it. */
export function writeSynced(
  path: string,
  bytes: Uint8Array,
  { flag, mode }: { readonly flag: 'w' | 'wx'; readonly mode: number },
): void {
  writeFileSync(path, bytes, { flag, mode, flush: true })
}
