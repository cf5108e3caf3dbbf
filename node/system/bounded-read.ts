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
    // A buffer of the limit's size would make a process that reads many small files collect garbage.
    let buffer = Buffer.allocUnsafe(Math.min(status.size || 65_536, bytesMax) + 1)
    for (let length = 0; length <= bytesMax;) {
      if (length === buffer.length)
        buffer = Buffer.concat([buffer], Math.min(2 * length, bytesMax + 1))
      const read = readSync(fd, buffer, length, buffer.length - length, null)
      if (read === 0) return { bytes: buffer.subarray(0, length) }
      length += read
    }
    return { tooLarge: `more than ${formatBytes(bytesMax)}` }
  } finally {
    if (typeof source !== 'number') closeSync(fd)
  }
}
