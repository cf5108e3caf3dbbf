// Gives users access to the sockets, `job-defaults` and `templates/` in the data directory, if the
// configuration opens a socket to them. They may traverse the directory, but not list it.

import { chmodSync, chownSync, existsSync, lstatSync, readdirSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { siteDefaultsFile } from '../../protocol/scripts/site-defaults.ts'
import { templatesDirectory } from '../../protocol/scripts/site-templates.ts'
import { Problem } from '../system/failure.ts'
import { leaderDirectory } from './failover/token-name.ts'

export interface SocketAccess {
  /** The modes of all sockets, combined. */
  readonly mode: number
  readonly gid: number
}

/**
 * Adds the permissions that users need to the files that the daemon owns.
 * @returns the commands that the administrator must run for the remaining files
 */
export function grantAccess(directory: string, access: SocketAccess): string[] {
  for (const { path, bits, gid } of missingAccess(directory, access)) {
    // Not statSync, because a link may point anywhere.
    const stats = path === directory ? statSync(path) : lstatSync(path)
    const isOwn = stats.uid === process.getuid?.() && !stats.isSymbolicLink()
    // The administrator may have granted access to another group on purpose.
    const isOtherGroups = gid !== undefined && stats.gid !== 0 && (stats.mode & 0o010) !== 0
    if (!isOwn || isOtherGroups || !`${path}/`.startsWith(`${directory}/`)) continue
    try {
      if (gid !== undefined) chownSync(path, -1, gid)
      chmodSync(path, (stats.mode & (gid === undefined ? 0o7777 : 0o7707)) | bits)
    } catch {
      // The permissions that are still missing are reported below.
    }
  }
  return accessFixes(directory, access)
}

/** Returns the commands that would give users access; empty if they already have it. */
export function accessFixes(directory: string, access: SocketAccess): string[] {
  return missingAccess(directory, access).map(
    ({ path, change, gid }) =>
      `${gid === undefined ? '' : `chgrp ${gid} ${shellWord(path)} && `}chmod ${change} ${shellWord(
        path,
      )}`,
  )
}

/** The daemon could not read the files that another account creates. @throws Problem */
export function requireOwner(directory: string): void {
  const { uid } = statSync(directory)
  if (uid === process.getuid?.()) return
  throw new Problem(
    'system',
    `${directory} belongs to user ${uid}. Run this command as the ` +
      "daemon's account, which must own that directory",
  )
}

interface Missing {
  readonly path: string
  readonly bits: number
  /** `bits` as an argument of chmod. */
  readonly change: string
  /** The group to assign to the file. */
  readonly gid?: number
}

function missingAccess(directory: string, { mode, gid }: SocketAccess): Missing[] {
  if ((mode & 0o066) === 0) return []
  const missing: Missing[] = []
  for (let path = dirname(directory); path !== dirname(path); path = dirname(path)) {
    // Users may be in the group of a parent, or traverse it through an ACL, whose mask is in these
    // bits.
    if ((statSync(path).mode & 0o011) === 0) missing.push({ path, bits: 0o011, change: 'go+x' })
  }
  const own = statSync(directory)
  if ((mode & 0o006) !== 0) {
    if ((own.mode & 0o011) !== 0o011) missing.push({ path: directory, bits: 0o011, change: 'go+x' })
  } else if ((own.mode & (own.gid === gid ? 0o010 : 0o001)) === 0) {
    missing.push({ path: directory, bits: 0o010, change: 'g+x', ...(own.gid !== gid && { gid }) })
  }
  for (const path of sharedFiles(directory)) {
    const stats = statSync(path)
    const [other, change] = stats.isDirectory() ? [0o005, 'go+rx'] : [0o004, 'go+r']
    const needed = stats.gid === gid ? other << 3 : other
    if ((stats.mode & needed) !== needed) missing.push({ path, bits: other * 0o011, change })
  }
  return missing
}

function sharedFiles(directory: string): string[] {
  const templates = join(directory, templatesDirectory)
  let names: string[] = []
  try {
    names = readdirSync(templates).filter((name) => name.endsWith('.sh'))
  } catch {
    // A site need not have templates.
  }
  return [
    join(directory, siteDefaultsFile),
    // Commands on another machine read the leader's name there.
    join(directory, leaderDirectory),
    templates,
    ...names.map((one) => join(templates, one)),
  ].filter((path) => existsSync(path))
}
