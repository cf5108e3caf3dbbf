// Looks up the local account under which a guest job runs. The lookup is repeated for each job, so
// that changes by the administrator take effect immediately.
//
// Invariants: no job ever runs as root. A job account is never the daemon's own. A system account
// is used only if the configuration names it, never because a user of another site has the same
// name.

import { userInfo } from 'node:os'
import type { LocalAccount } from '../scheduler/driver.ts'
import { run } from '../scheduler/processes/exec.ts'
import { usesSudo } from '../scheduler/processes/switch-account.ts'
import { Problem } from '../system/failure.ts'

const timeoutMs = 60_000
/** Lowest uid of regular user accounts on all common distributions. */
const userUidMin = 1_000

/**
 * @param user the owner's user name at the home site
 * @throws Problem `account` if the account does not exist or cannot be used
 */
export async function localAccount(
  name: string,
  user: string,
  signal: AbortSignal,
): Promise<LocalAccount> {
  const passwd = await run(['getent', 'passwd', name], { timeoutMs, signal })
  const [found, , uid, gid, , home] = passwd.stdout.split('\n')[0]!.split(':')
  if (passwd.code !== 0 || found !== name || uid === undefined || home === undefined) {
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
  return account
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
