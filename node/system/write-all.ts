// Writes at a position of a file. On a full disk, write(2) reports a short count before it fails, so
// no other file may call it. `writeFileSync` and `appendFile` cover the other cases.

import { writeSync } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'

export function writeAllSync(descriptor: number, bytes: Uint8Array, position: number): void {
  for (let done = 0; done < bytes.length;)
    done += writeSync(descriptor, bytes, done, bytes.length - done, position + done)
}

export async function writeAll(
  file: FileHandle,
  bytes: Uint8Array,
  position: number,
): Promise<void> {
  for (let done = 0; done < bytes.length;)
    done += (await file.write(bytes, done, bytes.length - done, position + done)).bytesWritten
}

/** Needs one system call for all buffers, unless it writes only a part. */
export async function writeBuffers(
  file: FileHandle,
  buffers: readonly Uint8Array[],
  position: number,
): Promise<void> {
  const { bytesWritten } = await file.writev(buffers, position)
  if (bytesWritten < buffers.reduce((sum, { length }) => sum + length, 0))
    await writeAll(file, Buffer.concat(buffers).subarray(bytesWritten), position + bytesWritten)
}
