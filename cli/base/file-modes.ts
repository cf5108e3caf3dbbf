// Determines the modes of results.

import { chmodSync, lchownSync, lstatSync, mkdirSync, readFileSync, rmdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { addon } from '../../node/system/addon.ts'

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

interface ResultMode {
  readonly mode?: number | undefined
  readonly executable: boolean
}

/** Returns the mode that a result had at its host. A host cannot set more than permissions. */
export function resultMode({ mode, executable }: ResultMode): number {
  return mode === undefined ? usualMode(executable) & ~ownUmask() : mode & 0o777
}

function usualMode(executable: boolean): number {
  return executable ? 0o777 : 0o666
}

/** Guesses the mode that the program asked for, if no record shows it. */
export function requestedMode(result: ResultMode, mask = ownUmask()): number {
  const [usual, mode] = [usualMode(result.executable), resultMode(result)]
  return mode === (usual & ~mask) ? usual : mode
}

/** Returns the entries of a POSIX ACL, as the kernel encodes them. Without the addon, there are none. */
export function aclOf(path: string, kind: 'access' | 'default'): Buffer {
  const bytes = addon()?.readAttribute(Buffer.from(`${path}\0system.posix_acl_${kind}\0`))
  return bytes?.subarray(4) ?? Buffer.alloc(0)
}

/** Returns the names of a path's extended attributes, or undefined if the addon is missing. */
export function attributeNamesOf(path: string): string[] | undefined {
  return addon()
    ?.listAttributes(Buffer.from(`${path}\0`))
    .toString()
    .split('\0')
}

/** Returns the extended attributes that a user has set, by name. */
export function userAttributesOf(path: string): Map<string, Buffer> {
  const names = attributeNamesOf(path)?.filter((name) => name.startsWith('user.')) ?? []
  return new Map(
    names.map((name) => [name, addon()!.readAttribute(Buffer.from(`${path}\0${name}\0`))]),
  )
}

/** Returns whether the path has all of them afterward. */
export function setUserAttributes(path: string, attributes: ReadonlyMap<string, Buffer>): boolean {
  const present = userAttributesOf(path)
  return attributes
    .entries()
    .filter(([name, value]) => !present.get(name)?.equals(value))
    .every(([name, value]) =>
      addon()!.writeAttribute(Buffer.concat([Buffer.from(`${path}\0${name}\0`), value])),
    )
}

/** See acl_ea.h. */
export const aclTags = { owner: 0x01, group: 0x04, mask: 0x10, others: 0x20 }

export function aclEntries(acl: Buffer): { tag: number; bits: number; id: number }[] {
  return Array.from({ length: acl.length / 8 }, (_, at) => ({
    tag: acl.readUInt16LE(8 * at),
    bits: acl.readUInt16LE(8 * at + 2),
    id: acl.readUInt32LE(8 * at + 4),
  }))
}

/**
 * Returns the directories whose default ACL leaves other permissions than their parent's. Those have
 * the further bit 0o1000, and 0o777 alone means that there is no such ACL.
 */
export function changesOfDefaultAcl(directories: Iterable<string>): Map<string, number> {
  const permitted = new Map<string, number>()
  for (const path of directories) {
    const entries = aclEntries(aclOf(path, 'default'))
    const of = (wanted: number) => entries.find(({ tag }) => tag === wanted)?.bits
    const { owner, group, mask, others } = aclTags
    if (entries.length === 0) permitted.set(path, 0o777)
    else
      permitted.set(
        path,
        0o1000 | (of(owner)! << 6) | ((of(mask) ?? of(group)!) << 3) | of(others)!,
      )
  }
  const isChange = ([path, bits]: [string, number]): boolean =>
    bits !== (permitted.get(dirname(path)) ?? 0o777)
  return new Map(permitted.entries().filter(isChange))
}

/** The kernel applies a default ACL in place of the umask. Its effect also reveals one of NFSv4. */
function isUnderAcl(path: string, requested: number): boolean {
  const mode = lstatSync(path).mode & 0o777
  return mode !== (requested & ~ownUmask()) || aclOf(dirname(path), 'default').length > 0
}

/** Returns the permissions that a default ACL of this private directory leaves, if it has one. */
export function permittedIn(directory: string): number | undefined {
  const probe = `${directory}/acl`
  mkdirSync(probe)
  const permitted = isUnderAcl(probe, 0o777) ? lstatSync(probe).mode & 0o777 : undefined
  rmdirSync(probe)
  return permitted
}

/** Completes a result that was created with its `requestedMode`: the task's umask applies, not ours. */
export function completeMode(path: string, result: ResultMode, requested = requestedMode(result)) {
  const mode = resultMode(result)
  if (mode !== (requested & ~ownUmask()) && !isUnderAcl(path, requested)) setPermissions(path, mode)
}

/**
 * A directory keeps its other bits. A needless chmod would rewrite an inherited ACL of NFSv4, and
 * clear a setgid bit whose group is not the user's.
 */
export function setPermissions(path: string, mode: number): void {
  const status = lstatSync(path, { throwIfNoEntry: false })
  if (!status || status.isSymbolicLink() || (status.mode & 0o777) === mode) return
  setMode(path, (status.isDirectory() ? status.mode & 0o7000 : 0) | (mode & 0o777))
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
