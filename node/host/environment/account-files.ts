// Generates the files of /etc that name a task's account. An image cannot query the host's LDAP or
// SSSD, and many programs fail if their user id has no name [IMAGE-3]. A task that has its owner's
// home directory has its owner's name too [HOST-11].

import { existsSync, readFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import type { LocalAccount } from '../../scheduler/driver.ts'

type Account = Pick<LocalAccount, 'name' | 'uid' | 'gid'>

/** The recorder adds the ids from this one on to a task's groups. They grant nothing. */
const otherGroupFirst = 0x67_72_69_00

export interface OwnerIdentity {
  readonly name: string
  readonly group: string | undefined
  readonly otherGroups: readonly string[]
  readonly home: string
  readonly shell: string
}

/**
 * Returns the files by name. The first entry for an id applies, so the account gets the home
 * directory that it has in an image, and its group keeps a name that the host's file has.
 */
export function accountFiles({ name, uid, gid }: Account = daemonAccount()): Map<string, string> {
  return new Map([
    ['passwd', `${name}:x:${uid}:${gid}::/tmp:/bin/sh\n${hostFile('/etc/passwd')}`],
    ['group', `${hostFile('/etc/group')}${name}:x:${gid}:\n`],
  ])
}

/** A sandbox also mounts `nsswitch.conf`. A view derives that file from the one of its node. */
export function ownerFiles(
  { name, group, otherGroups, home, shell }: OwnerIdentity,
  { uid, gid }: Account = daemonAccount(),
): Map<string, string> {
  const services = hostFile('/etc/nsswitch.conf')
  const filesFirst = services.replaceAll(/^(passwd|group):(?!\s*(files|compat))/gm, '$1: files ')
  const groups = [
    ...(group === undefined ? [] : [`${group}:x:${gid}:\n`]),
    ...otherGroups.map((one, index) => `${one}:x:${otherGroupFirst + index}:${name}\n`),
  ]
  return new Map([
    ['passwd', `${name}:x:${uid}:${gid}::${home}:${shell}\n${hostFile('/etc/passwd')}`],
    ['group', groups.join('') + hostFile('/etc/group')],
    ...(filesFirst === services ? [] : [['nsswitch.conf', filesFirst] as const]),
  ])
}

function hostFile(path: string): string {
  return existsSync(path) ? `${readFileSync(path, 'utf8').trimEnd()}\n` : ''
}

function daemonAccount(): Account {
  const ids = { uid: process.getuid!(), gid: process.getgid!() }
  try {
    return { name: userInfo().username, ...ids }
  } catch {
    // A daemon in a container may have no name itself.
    return { name: 'gridnode', ...ids }
  }
}
