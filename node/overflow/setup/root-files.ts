// [PROXY-6] Writes root's files on the proxy machine, and checks that no other account can replace
// what root runs.

import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
} from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { Failure } from '../../system/failure.ts'
import { replaceFile } from '../../system/files.ts'

/** Also sets the umask, because users must be able to read what the command creates. */
export function requireRoot(subcommand: string): void {
  if (process.getuid?.() !== 0) {
    throw new Failure('not_root', `'gridnode overflow ${subcommand}' must run as root`)
  }
  process.umask(0o022)
}

export function hasText(path: string, text: string): boolean {
  return existsSync(path) && readFileSync(path, 'utf8') === text
}

/** Returns whether the file has changed. */
export function updateFile(path: string, text: string, mode = 0o644): boolean {
  if (hasText(path, text)) return false
  mkdirSync(dirname(path), { recursive: true })
  replaceFile(path, text, mode)
  return true
}

/**
 * Returns the file or directory through which another account could replace `path`, if any.
 *
 * @param slurmUid SlurmUser, who can already run anything as root on a node
 */
export function untrustedPart(path: string, slurmUid = 0): string | undefined {
  const parent = dirname(path)
  const above = parent === path ? undefined : untrustedPart(parent, slurmUid)
  if (above !== undefined || !existsSync(path)) return above
  if (lstatSync(path).isSymbolicLink()) {
    return untrustedPart(resolve(realpathSync(parent), readlinkSync(path)), slurmUid)
  }
  return isWritableByOthers(path, slurmUid) ? path : undefined
}

export function requireTrusted(path: string, slurmUid = 0): void {
  const part = untrustedPart(path, slurmUid)
  if (part === undefined) return
  throw new Failure(
    'untrusted_path',
    `the overflow service uses ${path} as root, but another account can write to ${part}; ` +
      'give it to root, and remove the write permission of its group and of others',
  )
}

export function requireTrustedTree(directory: string): void {
  requireTrusted(directory)
  for (const entry of readdirSync(directory, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name)
    if (isWritableByOthers(path, 0)) requireTrusted(path)
  }
}

function isWritableByOthers(path: string, slurmUid: number): boolean {
  const { uid = 0, gid = 0, mode = 0 } = lstatSync(path, { throwIfNoEntry: false }) ?? {}
  return (uid !== 0 && uid !== slurmUid) || (mode & (gid === 0 ? 0o002 : 0o022)) !== 0
}
