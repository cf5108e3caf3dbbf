// Looks up the local account under which a guest job runs. The lookup is repeated for each job, so
// that changes by the administrator take effect immediately.
//
// Invariants: no job ever runs as root. A job account is never the daemon's own. A system account
// is used only if the configuration names it, never because a user of another site has the same
// name.

import { userInfo } from 'node:os'
import type { HostContract, HostTranche } from '../../../protocol/machine/model/host-records.ts'
import type { ChosenAccount } from '../../../protocol/rules/market/contract.ts'
import type { LocalAccount } from '../../scheduler/driver.ts'
import { run } from '../../scheduler/processes/exec.ts'
import { usesSudo } from '../../scheduler/processes/switch-account.ts'
import { BoundedMap } from '../../system/bounded-map.ts'
import { clock } from '../../system/clock.ts'
import { Problem } from '../../system/failure.ts'
import { requireOwner } from '../in-place/owner-work.ts'

const timeoutMs = 60_000
/** Lowest uid of regular user accounts on all common distributions. */
export const userUidMin = 1_000
/** Submission follows staging at once, and a lookup starts at least two programs. */
const reuseMs = 5_000
const recent = new BoundedMap<string, { account: LocalAccount; atMs: number }>(256)

/**
 * Returns the job account of a tranche, or undefined if it runs under the daemon's account.
 *
 * @throws Problem `account`
 */
export async function accountOf(
  { contract, tranche }: { readonly contract: HostContract; readonly tranche: HostTranche },
  signal: AbortSignal,
): Promise<LocalAccount | undefined> {
  const chosen = contract.account
  const account = chosen && (await contractAccount(contract.id, chosen, signal))
  if (tranche.asOwner) requireOwner(tranche.asOwner, account)
  return account
}

async function contractAccount(
  contract: string,
  { name, owner }: ChosenAccount,
  signal: AbortSignal,
): Promise<LocalAccount> {
  const [key, atMs] = [`${contract} ${name} ${owner.user}`, clock.monotonicMs()]
  const known = recent.get(key)
  if (known && atMs - known.atMs < reuseMs) return known.account
  const account = await localAccount(name, owner.user, signal)
  recent.set(key, { account, atMs })
  return account
}

/**
 * @param user the owner's user name at the home site
 * @throws Problem `account` if the account does not exist or cannot be used
 */
export async function localAccount(
  name: string,
  user: string,
  signal: AbortSignal,
): Promise<LocalAccount> {
  const [found, , uid, gid, , home] = await lookUp('passwd', name, signal)
  if (found !== name || uid === undefined || home === undefined) {
    throw new Problem(
      'account',
      `account ${name} does not exist at this site; see accounts.map in the configuration`,
    )
  }
  const groups = await run(['id', '-G', name], { timeoutMs, signal })
  const account: LocalAccount = {
    name,
    uid: Number(uid),
    gid: Number(gid),
    home,
    groups: groups.stdout.trim().split(/\s+/).map(Number),
  }
  const isValid = [account.uid, account.gid, ...account.groups].every(Number.isSafeInteger)
  if (groups.code !== 0 || !isValid || account.groups.length > 1_000) {
    throw new Problem('account', `cannot read the groups of ${name}: ${groups.stderr.trim()}`)
  }
  if (account.uid === 0) throw new Problem('account', `${name} is root; jobs must not run as root`)
  const isPersonal = name.split('@')[0] === user
  if (isPersonal && account.uid < userUidMin) {
    throw new Problem(
      'account',
      `${name} is a system account (uid below ${userUidMin}) and is not mapped to a user of the ` +
        'same name at another site',
    )
  }
  if (usesSudo()) requireSeparate(account, isPersonal)
  if (usesSudo() && isPersonal) await requirePrivateGroup(account, signal)
  return account
}

/** Returns the fields of an entry of the name service, or none if it is missing. */
export async function lookUp(
  database: 'passwd' | 'group',
  key: string,
  signal: AbortSignal,
): Promise<string[]> {
  const { code, stdout } = await run(['getent', database, key], { timeoutMs, signal })
  return code === 0 ? stdout.split('\n')[0]!.split(':') : []
}

/**
 * The daemon reads a task's files through the account's primary group, so every member can. A
 * directory service need not list who has a primary group, so the group must have the user's name.
 */
async function requirePrivateGroup(
  { name, gid }: LocalAccount,
  signal: AbortSignal,
): Promise<void> {
  const [group = String(gid), , , members = ''] = await lookUp('group', String(gid), signal)
  const allowed = ['', name, userInfo().username]
  const other = members.split(',').find((member) => !allowed.includes(member))
  if (group === name && other === undefined) return
  throw new Problem(
    'account',
    `${other ?? 'other users'} could read the job files of ${name} through its primary group ` +
      `${group}; give the account a private group of the same name, map the user to the pool, or ` +
      'run the daemon as root',
  )
}

/**
 * Verifies that the account is isolated from a non-root daemon. A user's personal account may be in
 * the group of the sockets.
 */
function requireSeparate({ name, uid, gid, groups }: LocalAccount, isPersonal: boolean): void {
  const own = userInfo()
  if (uid === own.uid) {
    throw new Problem(
      'account',
      `${name} is the daemon's account; use a different account for jobs`,
    )
  }
  if (gid === own.gid || (!isPersonal && groups.includes(own.gid))) {
    throw new Problem(
      'account',
      `${name} is in the daemon's group and could access its sockets; remove it from that group`,
    )
  }
  if (!process.getgroups?.().includes(gid)) {
    throw new Problem(
      'account',
      `the daemon cannot read the results of ${name}; run ` +
        `'usermod -aG ${gid} ${own.username}' and restart the daemon`,
    )
  }
}
