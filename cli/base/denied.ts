// Diagnoses "permission denied" errors in a site's data directory: finds the file responsible and
// suggests a fix.

import { accessSync, constants, readFileSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { shellWord } from '../../protocol/base/shell-word.ts'

/** Explains why the user cannot connect to a socket. */
export function explainSocketDenial(socket: string): string {
  const blocked = blockedDirectory(socket)
  if (blocked !== undefined) {
    const { mode, gid } = statSync(blocked)
    if ((mode & 0o010) !== 0 && !isMember(gid)) return notInGroup(blocked, gid)
    const change = isMember(gid) ? 'g+x' : 'o+x'
    const fix =
      blocked === dirname(resolve(socket))
        ? 'To admit users, the administrator must set api.socket_mode = "0660" and restart the ' +
          'daemon'
        : `Its owner can fix this with: chmod ${change} ${shellWord(blocked)}`
    return `permission denied for directory ${blocked} (mode ${octal(mode)}). ${fix}.`
  }
  const stats = statSync(socket, { throwIfNoEntry: false })
  if (stats && (stats.mode & 0o020) !== 0 && !isMember(stats.gid)) {
    return notInGroup(socket, stats.gid)
  }
  if (stats && (stats.mode & 0o022) === 0) {
    return (
      `only the daemon's account can open ${socket}. To admit users, the administrator must ` +
      'set api.socket_mode = "0660" and restart the daemon.'
    )
  }
  return (
    `the system denies access to ${socket}, although its mode allows it. Check ACLs and ` +
    'SELinux.'
  )
}

/** Explains why the user cannot read a file or directory that should be world-readable. */
export function explainReadDenial(path: string): string {
  const blocked = blockedDirectory(path) ?? path
  return (
    `cannot read ${path}: permission denied. The administrator can fix this with: chmod go+rX ` +
    `${shellWord(blocked)}`
  )
}

/** Returns the outermost ancestor of `path` that the user cannot traverse. */
export function blockedDirectory(path: string): string | undefined {
  const parent = dirname(resolve(path))
  if (parent === resolve(path)) return undefined
  const above = blockedDirectory(parent)
  if (above !== undefined) return above
  try {
    accessSync(parent, constants.X_OK)
    return undefined
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EACCES' ? parent : undefined
  }
}

function notInGroup(path: string, gid: number): string {
  return (
    `${path} is restricted to group ${groupName(gid)}, and you are not a member. Ask the ` +
    'administrator to add you, then log in again.'
  )
}

function isMember(gid: number): boolean {
  return process.getgroups?.().includes(gid) ?? false
}

/** Falls back to the numeric id if the group is not in /etc/group. */
function groupName(gid: number): string {
  try {
    const rows = readFileSync('/etc/group', 'utf8')
      .split('\n')
      .map((line) => line.split(':'))
    return rows.find((row) => row[2] === String(gid))?.[0] ?? String(gid)
  } catch {
    return String(gid)
  }
}

const octal = (mode: number): string => (mode & 0o777).toString(8).padStart(4, '0')
