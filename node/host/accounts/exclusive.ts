// Decides whether only this daemon uses a pool account. Only then may it cancel the account's jobs,
// end its processes and delete its files [ACCOUNT-5].
//
// Invariant: the decision rests only on facts that a task under the account cannot change.

import { lstat } from 'node:fs/promises'
import type { AccountsConfig } from '../../config/accounts.ts'
import type { LocalAccount } from '../../scheduler/driver.ts'
import { lookUp, userUidMin } from './local-account.ts'

const nobodyUid = 65_534

/** Returns the sign of another use, or undefined if there is none. */
export async function whyNotExclusive(
  { name, uid, gid, home }: LocalAccount,
  { map, pool, exclusive }: Pick<AccountsConfig, 'map' | 'pool' | 'exclusive'>,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (!pool.includes(name)) return 'it is not in accounts.pool'
  if (exclusive === false) return 'accounts.exclusive is false'
  if (map.some(({ account }) => account === name)) return 'accounts.map also names it'
  if (uid === process.getuid?.()) return "it is the daemon's account"
  if (uid === nobodyUid) return 'other services use its user ID'
  const [first = name] = await lookUp('passwd', String(uid), signal)
  if (first !== name) return `it has the user ID of ${first}`
  if (exclusive) return undefined
  if (uid < userUidMin) return 'it is a system account'
  // A home directory that the daemon may not examine counts as present.
  const hasHome = await lstat(home).then(
    (stats) => stats.uid === uid,
    (error: NodeJS.ErrnoException) => error.code !== 'ENOENT' && error.code !== 'ENOTDIR',
  )
  if (hasHome) return `it has a home directory, ${home}`
  const [, , , members = ''] = await lookUp('group', String(gid), signal)
  const others = members.split(',').filter((member) => member !== '' && member !== name)
  // A daemon that uses sudo is one of them.
  return others.length > 1
    ? `its group has the members ${others.slice(0, 3).join(', ')}`
    : undefined
}
