// Reads a file or a pipe up to a size limit, without loading oversized input into memory.

import { closeSync, fstatSync, openSync, readSync } from 'node:fs'
import { formatBytes } from '../../protocol/base/units.ts'

export type BoundedRead =
  | { readonly bytes: Buffer }
  /** The size as text, such as `3 GiB`; for a pipe, `more than` the limit. */
  | { readonly tooLarge: string }

/**
 * @param source a path or a file descriptor
 * @throws file system errors
 */
export function readAtMost(source: string | number, bytesMax: number): BoundedRead {
  const fd = typeof source === 'number' ? source : openSync(source, 'r')
  try {
    const status = fstatSync(fd)
    if (status.isFile() && status.size > bytesMax) return { tooLarge: formatBytes(status.size) }
    const buffer = Buffer.allocUnsafe(bytesMax + 1)
    for (let length = 0; length <= bytesMax;) {
      const read = readSync(fd, buffer, length, buffer.length - length, null)
      if (read === 0) return { bytes: buffer.subarray(0, length) }
      length += read
    }
    return { tooLarge: `more than ${formatBytes(bytesMax)}` }
  } finally {
    if (typeof source !== 'number') closeSync(fd)
  }
}
