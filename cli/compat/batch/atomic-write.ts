// Writes files atomically into a directory from which other jobs may be submitted concurrently.
//
// Invariant: a file gets its final name only when complete, so no job receives a partial file.

import {
  access,
  constants,
  lstat,
  open,
  realpath,
  rename,
  rm,
  stat,
  type FileHandle,
} from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { partPrefix } from './share.ts'

export type Write = (handle: FileHandle) => Promise<void>

export async function writeAtomically(into: string, mode: number, write: Write): Promise<void> {
  const part = join(dirname(into), `${partPrefix}${process.pid}`)
  try {
    await writeTo(part, write, mode)
    await rename(part, into)
  } finally {
    await rm(part, { force: true })
  }
}

/** Writes a task's output. The target may also be a pipe or a shared file. */
export async function writeOutput(target: string, write: Write): Promise<void> {
  const exists = (await lstat(target).catch(() => undefined)) !== undefined
  // If the target is a symbolic link, write to its destination.
  const into = exists ? await realpath(target).catch(() => undefined) : target
  const mode = into === undefined ? undefined : await replaceableMode(into)
  if (into === undefined || mode === undefined) return writeTo(target, write)
  await writeAtomically(into, mode, async (handle) => {
    if (exists) await handle.chmod(mode)
    await write(handle)
  })
}

async function writeTo(path: string, write: Write, mode?: number): Promise<void> {
  const handle = await open(path, 'w', mode)
  try {
    await write(handle)
  } finally {
    await handle.close()
  }
}

/**
 * Returns the mode for a replacement file, or undefined if the target must be written in place,
 * such as another user's file, a device or a pipe.
 */
async function replaceableMode(path: string): Promise<number | undefined> {
  try {
    await access(dirname(path), constants.W_OK)
    const before = await stat(path).catch(() => undefined)
    if (!before) return 0o666
    await access(path, constants.W_OK)
    return before.isFile() && before.uid === process.getuid?.() ? before.mode & 0o777 : undefined
  } catch {
    return undefined
  }
}
