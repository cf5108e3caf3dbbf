// Reads the files of the site's software. A file that is absent or closed to this account is
// undefined; any other error is thrown, because the result would be incomplete.

import {
  accessSync,
  closeSync,
  constants,
  lstatSync,
  openSync,
  readdirSync,
  readSync,
  realpathSync,
} from 'node:fs'
import { compareBytes } from '../../protocol/base/ids.ts'
import { ignoring } from '../system/failure.ts'

/** Opening a FIFO must not block. */
export const readFlags = constants.O_RDONLY | constants.O_NONBLOCK
const ignore = ignoring('ENOENT', 'ENOTDIR', 'EACCES', 'EPERM', 'ELOOP', 'ENAMETOOLONG')

function ifAccessible<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch (error) {
    return ignore(error)
  }
}

export const entryAt = (path: string) =>
  ifAccessible(() => lstatSync(path, { bigint: true, throwIfNoEntry: false }))

export const realPathAt = (path: string) => ifAccessible(() => realpathSync.native(path))

export const namesIn = (path: string): string[] =>
  ifAccessible(() => readdirSync(path).sort(compareBytes)) ?? []

export const isListable = (path: string): boolean =>
  ifAccessible(() => accessSync(path, constants.R_OK | constants.X_OK) ?? true) ?? false

export function textAt(path: string, bytesMax: number): string | undefined {
  return ifAccessible(() => {
    const descriptor = openSync(path, readFlags)
    try {
      const bytes = Buffer.allocUnsafe(bytesMax)
      return bytes.toString('utf8', 0, readSync(descriptor, bytes))
    } finally {
      closeSync(descriptor)
    }
  })
}
