// [HOST-18] Reads a user's files without changing their access times, by which scripts and purge
// policies select files. Only a file's owner may do that; other files are read as usual.

import { closeSync, constants, openSync, readFileSync, type PathLike } from 'node:fs'
import { open, type FileHandle } from 'node:fs/promises'
import { codeOf } from '../system/failure.ts'

/** macOS lacks the flag. */
const noAccessTime = constants.O_NOATIME ?? 0

export function openUntimedSync(path: PathLike, flags = constants.O_RDONLY): number {
  try {
    return openSync(path, flags | noAccessTime)
  } catch (error) {
    if (codeOf(error) !== 'EPERM') throw error
    return openSync(path, flags)
  }
}

export async function openUntimed(path: PathLike): Promise<FileHandle> {
  try {
    return await open(path, constants.O_RDONLY | noAccessTime)
  } catch (error) {
    if (codeOf(error) !== 'EPERM') throw error
    return await open(path)
  }
}

export function readUntimed(path: PathLike): Buffer {
  const descriptor = openUntimedSync(path)
  try {
    return readFileSync(descriptor)
  } finally {
    closeSync(descriptor)
  }
}
