// Maps a name that the proxy or provider has authenticated to a user of this site and a role. The
// name `ada` is the same user as the local login `ada`, and owns the same jobs.
//
// Invariants: only the config grants a role. The name of a system account is never granted.

import { ok, type Outcome } from '../../../protocol/base/outcome.ts'
import { signOnNamePattern, type SignOnConfig } from '../../config/sign-on.ts'
import { refused, type ApiRefusal, type Reply } from '../../http/refusal.ts'
import type { Role, SignedOn } from '../../users/logins.ts'

const uidMin = 1_000
const nobodyUid = 65_534

export interface Accounts {
  /** Returns the account that this machine resolves the login to. @throws if the lookup fails */
  find(login: string): Promise<{ readonly login: string; readonly uid: number } | undefined>
  groupsOf(login: string): Promise<readonly string[] | undefined>
}

/** Returns the user name for an authenticated name. */
export function userNameOf(name: string, domain: string): Outcome<string, ApiRefusal> {
  // Names with a domain are case-insensitive. Only ASCII is folded: U+212A must not become `k`.
  const folded = domain === '' ? name : name.replaceAll(/[A-Z]/g, (one) => one.toLowerCase())
  const suffix = domain === '' ? '' : `@${domain}`
  const user = folded.slice(0, folded.length - suffix.length)
  if (folded.endsWith(suffix) && signOnNamePattern.test(user)) return ok(user)
  return refused(
    'not_allowed',
    `The name ${JSON.stringify(name.slice(0, 100))} cannot be used at this site. Expected a name ` +
      `in lower case, such as ada${suffix}.`,
  )
}

/**
 * Returns the role of a user according to the config alone, or undefined if the user may not sign
 * in. With `any`, every group rule matches, for a user whose groups were checked at sign-on.
 */
export function roleOf(
  { method, users, admins, auditors }: SignOnConfig,
  user: string,
  groups: readonly string[] | 'any',
): Role | undefined {
  if (method === 'off' || users.includes(`-${user}`)) return undefined
  if (admins.includes(user)) return 'admin'
  if (auditors.includes(user)) return 'auditor'
  const matches = (rule: string): boolean =>
    rule.startsWith('%')
      ? groups === 'any' || groups.includes(rule.slice(1))
      : rule === '*' || rule === user
  return users.some(matches) ? 'user' : undefined
}

export async function identityOf(
  name: string,
  config: SignOnConfig,
  accounts: Accounts,
): Reply<SignedOn> {
  const named = userNameOf(name, config.domain)
  if (!named.ok) return named
  const user = named.value
  const no = (why: string) => refused('not_allowed', `${why} Contact the site's administrator.`)
  if (config.users.includes(`-${user}`)) return no(`The user ${user} is disabled at this site.`)
  const logins = config.domain === '' ? [user] : [user, `${user}@${config.domain}`]
  const found = (await Promise.all(logins.map((one) => accounts.find(one)))).filter((one) => !!one)
  if (user === 'root' || found.some(({ uid }) => uid < uidMin || uid === nobodyUid)) {
    return no(`${user} is the name of a system account, which cannot sign in.`)
  }
  const [local] = found
  // A lookup also accepts aliases and uids, which would evade a rule such as "-ada".
  const isOwn = (login: string): boolean => login === user || login.startsWith(`${user}@`)
  if (found.some(({ login, uid }) => uid !== local?.uid || !isOwn(login))) {
    return no(`The name ${user} belongs to another account at this site.`)
  }
  const hasGroupRules = config.users.some((rule) => rule.startsWith('%'))
  const groups = local && hasGroupRules ? await accounts.groupsOf(local.login) : []
  const role = roleOf(config, user, groups ?? [])
  if (!role) return no(`The user ${user} is not allowed to sign in at this site.`)
  const isNamed = role !== 'user' || config.users.includes(user)
  if (!local && !isNamed && config.requiresAccount) {
    return no(`The user ${user} has no account at this site.`)
  }
  const login = local && local.login !== user && { login: local.login }
  return ok({ user, role, account: local?.uid ?? -1, ...login })
}
