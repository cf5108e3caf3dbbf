// Switches root to the account that owns the data directory, so that `init` and `join` create files
// that the daemon can use, and see the config and the scheduler as the daemon will.

import { existsSync, lstatSync, statSync } from 'node:fs'
import { userInfo, type UserInfo } from 'node:os'
import { join } from 'node:path'

/**
 * Changes the account of this process permanently, and returns its name. Returns undefined if the
 * caller is not root, or if no other account owns the directory.
 */
export function becomeOwner(directory: string): string | undefined {
  if (process.getuid?.() !== 0 || !existsSync(directory)) return undefined
  // The keys of an existing site belong to its daemon's account.
  const keys = join(directory, 'keys')
  const { uid } = existsSync(keys) ? lstatSync(keys) : statSync(directory)
  const owner = uid === 0 ? undefined : accountOf(uid)
  if (!owner) return undefined
  const { username, gid, homedir } = owner
  // Node's type declarations lack this function.
  const posix = process as unknown as { initgroups(user: string, group: number): void }
  posix.initgroups(username, gid)
  process.setgid!(gid)
  process.setuid!(uid)
  Object.assign(process.env, { HOME: homedir, USER: username, LOGNAME: username })
  return username
}

function accountOf(uid: number): UserInfo<string> | undefined {
  try {
    process.seteuid!(uid)
    return userInfo()
  } catch {
    // The owner of a container's volume often has no account in the container.
    return undefined
  } finally {
    process.seteuid!(0)
  }
}
