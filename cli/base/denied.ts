// Explains a "permission denied" in a site's data directory: which file denies it, and the fix.

import { accessSync, constants, readFileSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { shellWord } from '../../protocol/base/shell-word.ts'

/** For a socket that the user cannot connect to. */
export function whyNoSocket(socket: string): string {
  const blocked = blockedDirectory(socket)
  if (blocked !== undefined) {
    const { mode, gid } = statSync(blocked)
    if ((mode & 0o010) !== 0 && !isMember(gid)) return notInGroup(blocked, gid)
    const change = isMember(gid) ? 'g+x' : 'o+x'
    const fix =
      blocked === dirname(resolve(socket))
        ? 'Its administrator lets users in with api.socket_mode = "0660" and a restart'
        : `Its owner fixes that with: chmod ${change} ${shellWord(blocked)}`
    return `you may not enter ${blocked} (mode ${octal(mode)}). ${fix}.`
  }
  const stats = statSync(socket, { throwIfNoEntry: false })
  if (stats && (stats.mode & 0o020) !== 0 && !isMember(stats.gid)) {
    return notInGroup(socket, stats.gid)
  }
  if (stats && (stats.mode & 0o022) === 0) {
    return (
      `only the daemon's account may open ${socket}. Its administrator lets users in with ` +
      'api.socket_mode = "0660" and a restart.'
    )
  }
  return (
    `the system denies access to ${socket}, although its mode allows it. Check ACLs and ` +
    'SELinux.'
  )
}

/** For a file or directory that all users need to read. */
export function whyUnreadable(path: string): string {
  const blocked = blockedDirectory(path) ?? path
  return `you may not read ${path}. The site's administrator fixes that with: chmod go+rX ${shellWord(
    blocked,
  )}`
}

/** The outermost directory above `path` that the user cannot traverse. */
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
    `${path} is open to the group ${groupName(gid)}, and you are not in it. Ask the ` +
    'administrator to add you, then log in again.'
  )
}

function isMember(gid: number): boolean {
  return process.getgroups?.().includes(gid) ?? false
}

/** The number, for a group that is not in /etc/group. */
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
