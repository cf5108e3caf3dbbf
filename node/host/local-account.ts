// Looks up the local account under which a job of another site runs. It is looked up for each job,
// so that changes of the administrator count at once.
//
// Invariants: no job ever runs as root. A job account is never the daemon's own. A
// system account is used only if the config names it, never because a user of another site has the
// same name.

import { userInfo } from 'node:os'
import type { LocalAccount } from '../scheduler/driver.ts'
import { run } from '../scheduler/processes/exec.ts'
import { usesSudo } from '../scheduler/processes/switch-account.ts'
import { Problem } from '../system/failure.ts'

const timeoutMs = 60_000
/** The first uid of people's accounts, on all common distributions. */
const ownUidMin = 1_000

/**
 * @param user what the owner is called at home
 * @throws Problem `account`: there is no such account, or it cannot be used
 */
export async function localAccount(
  name: string,
  user: string,
  signal: AbortSignal,
): Promise<LocalAccount> {
  const passwd = await run(['getent', 'passwd', name], { timeoutMs, signal })
  const [found, , uid, gid, , home] = passwd.stdout.split('\n')[0]!.split(':')
  if (passwd.code !== 0 || found !== name || uid === undefined || home === undefined) {
    throw new Problem('account', `there is no account ${name} here; see accounts.map in the config`)
  }
  const groups = await run(['id', '-G', name], { timeoutMs, signal })
  const account: LocalAccount = {
    name,
    uid: Number(uid),
    gid: Number(gid),
    home,
    groups: groups.stdout.trim().split(/\s+/).map(Number),
  }
  const whole = [account.uid, account.gid, ...account.groups].every(Number.isSafeInteger)
  if (groups.code !== 0 || !whole || account.groups.length > 1_000) {
    throw new Problem('account', `the groups of ${name} cannot be read: ${groups.stderr.trim()}`)
  }
  if (account.uid === 0) throw new Problem('account', `${name} is root; no job runs as root`)
  const isUsersOwn = name.split('@')[0] === user
  if (isUsersOwn && account.uid < ownUidMin) {
    throw new Problem(
      'account',
      `${name} is an account of the system (its number is below ` +
        `${ownUidMin}); who is called so at another site does not get it`,
    )
  }
  if (usesSudo()) requireSeparate(account, isUsersOwn)
  return account
}

/** For a daemon that is not root. A user's own account may be in the group of the sockets. */
function requireSeparate({ name, uid, gid, groups }: LocalAccount, isUsersOwn: boolean): void {
  const own = userInfo()
  if (uid === own.uid) {
    throw new Problem('account', `${name} is the daemon's account; a job account must be another`)
  }
  if (gid === own.gid || (!isUsersOwn && groups.includes(own.gid))) {
    throw new Problem(
      'account',
      `${name} is in the daemon's group and could reach its sockets; ` +
        'remove it from that group',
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
