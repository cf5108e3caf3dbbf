// Checks that a login may use a user name [NAME-2]. A login with a domain gets its short name,
// unless that could belong to another user; it can then use its long name.

import { ok } from '../../protocol/base/outcome.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import type { KnownKey } from '../../protocol/machine/model/user-records.ts'
import { domainLogin } from '../../protocol/rules/jobs/users/login-name.ts'
import { readUser, type User } from '../../protocol/rules/jobs/users/user-note.ts'
import { refused, type Reply } from '../http/refusal.ts'
import { viewOf } from '../loop/tables.ts'
import { accountNamed, readLoginProof, type Login } from './login-proof.ts'

/**
 * Reads and deletes the proof file at `path`, and checks that its owner may use the name that it
 * claims. `isExpected` checks that the file was written for this request.
 */
export async function provenUser(
  tables: Tables,
  path: string,
  isExpected: (identity: User) => boolean,
): Reply<{ readonly identity: User; readonly proof: Pick<KnownKey, 'account' | 'login'> }> {
  const login = await readLoginProof(path)
  if (!login.ok) return refused('no_proof', login.refusal)
  const { user, account, text } = login.value
  const read = readUser(text)
  if (!read.ok) return refused('no_proof', `invalid proof file: ${read.refusal}`)
  const identity = read.value
  if (!isExpected(identity))
    return refused('no_proof', 'the proof file was written for another request')
  const nameError = await checkUserName(tables, login.value, identity)
  if (nameError !== undefined) return refused('not_yours', nameError)
  return ok({ identity, proof: { account, ...(user !== identity.user && { login: user }) } })
}

/** Returns why the login may not use the claimed user name, or undefined if it may. */
export async function checkUserName(
  tables: Tables,
  { user: login, account }: Pick<Login, 'user' | 'account'>,
  { user, key }: Pick<User, 'user' | 'key'>,
): Promise<string | undefined> {
  if (user === login) return undefined
  const bind = `ask the administrator to run gridnode users bind ${user} ${key}`
  const names = domainLogin(login)
  if (!names || (user !== names.short && user !== names.long)) {
    return `the user name is ${user}, but this account is ${login}; unset GRIDNODE_USER, or ` + bind
  }
  const fix = user === names.short ? `set GRIDNODE_USER=${names.long}` : bind
  if (((await accountNamed(user)) ?? account) !== account) {
    return `the name ${user} belongs to another account of this machine; ${fix}`
  }
  const domain = user === names.short ? shortNamesDomain(tables) : undefined
  return (domain ?? names.domain) === names.domain
    ? undefined
    : `names without a domain are for logins of ${domain} at this site; ${fix}`
}

/** Returns the first domain whose login proved a short name. Two domains may both have an `ada`. */
function shortNamesDomain(tables: Tables): string | undefined {
  for (const [, { login, user, state }] of viewOf(tables).entries('keys')) {
    const names = login === undefined || state === 'forgotten' ? undefined : domainLogin(login)
    if (names?.short === user) return names.domain
  }
  return undefined
}
