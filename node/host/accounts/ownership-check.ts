// Checks that the file server of `staging.jobs` lets the daemon give directories to job accounts.
//
// A daemon that runs as root changes their owner, which root_squash forbids. Any other daemon
// changes their group, and NFS with sec=sys transmits only 16 of its groups. The server's settings
// are invisible to clients, so the check performs these operations on a file.

import { open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { namedAccounts, type AccountRules } from '../../../protocol/rules/jobs/users/account-map.ts'
import { usesSudo } from '../../scheduler/processes/switch-account.ts'
import type { AccessCheck } from '../../staging/jobs-space.ts'
import { clock } from '../../system/clock.ts'
import { codeOf, Problem } from '../../system/failure.ts'
import { lookUp } from './local-account.ts'

const validMs = 600_000
const timeoutMs = 15_000
/** Neither root nor the anonymous user, who owns the files of a squashed root. */
const otherId = 1

const rootSquashed =
  'denies root access; export it to this machine with no_root_squash, or run the daemon with sudo ' +
  'instead of as root'

export function openOwnershipCheck(directory: string, rules: () => AccountRules): AccessCheck {
  let passed: { readonly rules: AccountRules; readonly atMs: number } | undefined
  return async (isForced) => {
    const now = { rules: rules(), atMs: clock.monotonicMs() }
    if (now.rules.map.length === 0) return undefined
    if (!isForced && passed?.rules === now.rules && now.atMs - passed.atMs < validMs)
      return undefined
    passed = undefined
    const path = join(directory, '.probe')
    const fault = await (usesSudo() ? checkGroups(path, now.rules) : checkOwner(path))
    if (fault === undefined) passed = now
    return fault
  }
}

/** Rethrows an error of the startup, with its cause if the job directory denied root access. */
export function explainDenial(directory: string, error: unknown): never {
  if (usesSudo() || !isDenied(error)) throw error
  if (!`${(error as NodeJS.ErrnoException).path}/`.startsWith(`${directory}/`)) throw error
  throw new Problem(
    'config',
    `the job directory ${directory} (staging.jobs) ${rootSquashed}`,
    error,
  )
}

function isDenied(error: unknown): boolean {
  return ['EPERM', 'EACCES'].includes(codeOf(error))
}

async function checkOwner(path: string): Promise<string | undefined> {
  try {
    return (await deniedGroups(path, otherId, [otherId])).length > 0 ? rootSquashed : undefined
  } catch (error) {
    if (isDenied(error)) return rootSquashed
    throw error
  }
}

async function checkGroups(path: string, rules: AccountRules): Promise<string | undefined> {
  const denied = await deniedGroups(path, -1, process.getgroups!())
  const account = denied.length === 0 ? undefined : await affectedAccount(denied, rules)
  return (
    account &&
    `denies the daemon the group of ${account}; NFS transmits only 16 groups, so enable ` +
      'manage-gids on a server that knows them all, or use fewer job accounts'
  )
}

/** Returns the groups to which the daemon cannot assign a new file. */
async function deniedGroups(path: string, uid: number, gids: readonly number[]): Promise<number[]> {
  const denied: number[] = []
  try {
    await using file = await open(path, 'wx', 0o600)
    for (const gid of gids) {
      if (await file.chown(uid, gid).then(() => false, isDenied)) denied.push(gid)
    }
  } finally {
    await rm(path, { force: true })
  }
  return denied
}

/** The daemon may also be in groups that no job needs. */
async function affectedAccount(
  gids: readonly number[],
  rules: AccountRules,
): Promise<string | undefined> {
  const signal = clock.deadline(timeoutMs)
  const isAffected = async (name: string): Promise<boolean> =>
    gids.includes(Number((await lookUp('passwd', name, signal))[3]))
  for (const name of namedAccounts(rules)) if (await isAffected(name)) return name
  if (!rules.map.some(({ account }) => account.startsWith('{user}'))) return undefined
  for (const gid of gids) {
    // A user's own account has a group of the same name.
    const [name] = await lookUp('group', String(gid), signal)
    if (name !== undefined && (await isAffected(name))) return name
  }
  return undefined
}
