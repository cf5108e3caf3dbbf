// Determines the modes of results.

import { chmodSync, lchownSync, lstatSync, mkdirSync, readFileSync, rmdirSync } from 'node:fs'

let umask: number | undefined

/** Returns the umask of this process. `process.umask()` briefly clears it for all threads. */
export function ownUmask(): number {
  if (umask !== undefined) return umask
  try {
    const [, digits = '22'] =
      /^Umask:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'utf8')) ?? []
    umask = Number.parseInt(digits, 8)
  } catch {
    umask = process.umask(0o077)
    process.umask(umask)
  }
  return umask
}

export function setUmask(mask: number): void {
  process.umask((umask = mask))
}

/** Returns the mode for a result. A host cannot make it world-writable against the user's umask. */
export function resultMode({
  mode,
  executable,
}: {
  readonly mode?: number | undefined
  readonly executable: boolean
}): number {
  if (mode === undefined) return (executable ? 0o777 : 0o666) & ~ownUmask()
  return mode & 0o777 & ~(ownUmask() & 0o002)
}

/**
 * Creates a directory, and returns the permissions that a default ACL has left it. The kernel applies
 * that ACL in place of the umask, and a host knows nothing of it.
 */
export function createUnderAcl(path: string): number {
  mkdirSync(path, { recursive: true })
  const mode = lstatSync(path).mode & 0o777
  return mode === (0o777 & ~ownUmask()) ? 0o777 : mode | 0o700
}

/** Returns the permissions that a new file may have in a private directory. */
export function permittedIn(directory: string): number {
  const permitted = createUnderAcl(`${directory}/acl`)
  rmdirSync(`${directory}/acl`)
  return permitted
}

/** Sets the mode of a result directory, which keeps the setgid bit that it has inherited. */
export function setDirectoryMode(path: string, mode: number): void {
  const status = lstatSync(path, { throwIfNoEntry: false })
  if (!status?.isDirectory()) return
  setMode(path, (status.mode & 0o7000) | resultMode({ mode, executable: true }))
}

/** Does nothing for a file of another user, or on a file system without modes. */
export function setMode(path: string, mode: number): void {
  try {
    chmodSync(path, mode)
  } catch (error) {
    if (!['EPERM', 'ENOTSUP'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
  }
}

export function setGroup(path: string, gid: number): void {
  try {
    lchownSync(path, -1, gid)
  } catch {
    // The user is not a member of the group, or the file system has no groups.
  }
}
