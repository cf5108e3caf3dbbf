// Generates /etc/passwd and /etc/group for a task in an image [IMAGE-3]. An image cannot query the
// host's LDAP or SSSD, and many programs fail if their user id has no name.

import { existsSync, readFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import type { LocalAccount } from '../scheduler/driver.ts'

type Identity = Pick<LocalAccount, 'name' | 'uid' | 'gid'>

/**
 * Returns the files by name. The first entry for an id applies, so the account gets the home
 * directory that it has in an image, and its group keeps a name that the host's file has.
 */
export function accountFiles({ name, uid, gid }: Identity = daemonIdentity()): Map<string, string> {
  return new Map([
    ['passwd', `${name}:x:${uid}:${gid}::/tmp:/bin/sh\n${hostFile('/etc/passwd')}`],
    ['group', `${hostFile('/etc/group')}${name}:x:${gid}:\n`],
  ])
}

function hostFile(path: string): string {
  return existsSync(path) ? `${readFileSync(path, 'utf8').trimEnd()}\n` : ''
}

function daemonIdentity(): Identity {
  const ids = { uid: process.getuid!(), gid: process.getgid!() }
  try {
    return { name: userInfo().username, ...ids }
  } catch {
    // A daemon in a container may have no name itself.
    return { name: 'gridnode', ...ids }
  }
}
