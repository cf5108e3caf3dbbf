// [SPACE-9] Tells a directory that a scratch cleaner has removed from one whose file system is not mounted.

import { realpath, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { atOrAbove } from '../disk-reserve.ts'

/** Returns the top of the file system on which `path` is, or would be created. */
export async function mountPointOf(path: string): Promise<string> {
  let top = await atOrAbove(path, (one) => realpath(one))
  const { dev } = await stat(top)
  while (top !== '/' && (await stat(dirname(top))).dev === dev) top = dirname(top)
  return top
}
