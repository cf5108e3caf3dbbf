// The `[sign_on]` section of the config: sign-on to the web console through a reverse proxy or an
// OpenID Connect provider, and the users and roles that it may grant.

import * as v from 'valibot'
import { ok, refuse } from '../../protocol/base/outcome.ts'
import { key } from './fields.ts'
import * as fields from './fields.ts'

/** A user name that sign-on can grant. It is also safe as a file name and as an argument. */
export const signOnNamePattern = /^[a-z0-9][a-z0-9._-]{0,63}$/

const listOf = (what: string, isValid: (entry: string) => boolean) =>
  fields.lines(what, (entry) =>
    isValid(entry)
      ? ok(entry)
      : refuse({ detail: `expected ${what}, got ${fields.describe(entry)}` }),
  )
const names = listOf('user names in lower case', (entry) => signOnNamePattern.test(entry))
const rules = listOf(
  'entries such as "ada", "%group", "*" or "-eve"',
  (entry) => /^(\*|%[^\0:]{1,256})$/.test(entry) || signOnNamePattern.test(entry.replace(/^-/, '')),
)

export const signOnSchema = v.object({
  method: key(
    'How users sign in to the web console without a shell. "proxy": a reverse proxy authenticates ' +
      'them. "oidc": an OpenID Connect provider does. Both require console.url and a secret in ' +
      'keys/sign-on.secret.',
    fields.word('off', 'proxy', 'oidc'),
    'off',
  ),
  users: key(
    'Who may sign in: user names, "%group" for a Unix group, and "*" for every authenticated ' +
      'user. "-name" disables a user and overrides all other entries.',
    rules,
    [],
  ),
  admins: key('Users who sign in as administrators.', names, []),
  auditors: key('Users who sign in as auditors: accounting data, but no jobs.', names, []),
  require_account: key(
    'Whether a user who is admitted only by "*" must have an account on this machine.',
    fields.flag(),
    true,
  ),
  domain: key(
    'Domain that authenticated names must have. With "uni.example", ada@uni.example is the user ' +
      'ada. If unset, names with a domain are refused.',
    fields.text('a domain in lower case', /^([a-z0-9][a-z0-9.-]{0,252})?$/),
    '',
  ),
  label: key(
    'Name of the account on the login page, such as "your university account".',
    fields.text('at most 80 characters', /^[^\u0000-\u001f]{0,80}$/),
    '',
  ),
  logout_url: key(
    "Page that ends the user's session at the proxy or provider. It is linked after Log out.",
    fields.text('an https URL', /^(https:\/\/\S{1,2000})?$/),
    '',
  ),
  issuer: key(
    'Issuer identifier of the OpenID Connect provider, such as "https://login.uni.example/realms/uni".',
    fields.textAs('an https URL without a query', (text) =>
      text === '' || (/^https:\/\/[^\s?#@]{1,2000}$/.test(text) && URL.canParse(text))
        ? text
        : undefined,
    ),
    '',
  ),
  client_id: key(
    'OpenID Connect client ID of this site. Register console.url as its redirect URI.',
    fields.text('a client ID', /^[ -~]{0,255}$/),
    '',
  ),
  claim: key(
    'OpenID Connect claim that contains the user name. Users must not be able to choose its value.',
    fields.text('the name of a claim', /^[!-~]{1,255}$/),
    'preferred_username',
  ),
  groups_claim: key(
    'OpenID Connect claim that lists the groups of a user, such as "groups". A project names ' +
      'such a group as the member "claim:NAME". Users must not be able to choose its values.',
    fields.text('the name of a claim', /^[!-~]{0,255}$/),
    '',
  ),
  groups_lifetime: key(
    "How long the groups of a sign-in remain valid, also for the user's commands and tokens.",
    fields.seconds({ min: 1, max: 366 * 86_400 }),
    '7d',
  ),
  scopes: key(
    'OpenID Connect scopes to request in addition to "openid".',
    listOf('scopes', (entry) => /^[!#-[\]-~]{1,255}$/.test(entry)),
    ['profile'],
  ),
})

type SignOnRead = v.InferOutput<typeof signOnSchema>

export type SignOnConfig = Readonly<
  Omit<
    SignOnRead,
    'require_account' | 'logout_url' | 'client_id' | 'groups_claim' | 'groups_lifetime'
  >
> & {
  readonly requiresAccount: boolean
  readonly logoutUrl: string
  readonly clientId: string
  /** Absent unless the provider reports groups. `source` changes if their meaning does. */
  readonly groups?: {
    readonly claim: string
    readonly source: string
    readonly lifetimeSeconds: number
  }
}

export function buildSignOn({
  require_account: requiresAccount,
  logout_url: logoutUrl,
  client_id: clientId,
  groups_claim: claim,
  groups_lifetime: lifetimeSeconds,
  ...read
}: SignOnRead): SignOnConfig {
  const groups = { claim, source: `${read.issuer} ${claim}`, lifetimeSeconds }
  const hasGroups = read.method === 'oidc' && claim !== ''
  return { ...read, requiresAccount, logoutUrl, clientId, ...(hasGroups && { groups }) }
}

export function* signOnIssues({
  sign_on: read,
  console: { url },
}: {
  readonly sign_on: SignOnRead
  readonly console: { readonly url: string }
}): fields.Issues {
  const { method, users, admins, auditors } = read
  if (method === 'off') return
  const path = ['sign_on', 'method']
  if (url === '') yield [path, 'sign-on requires console.url, the address of the reverse proxy']
  if (users.length + admins.length + auditors.length === 0) {
    yield [path, 'no user may sign in; set sign_on.users, for example to ["*"]']
  }
  for (const name of method === 'oidc' ? (['issuer', 'client_id'] as const) : []) {
    if (read[name] === '') yield [path, `"oidc" requires sign_on.${name}`]
  }
  if (method === 'oidc' && read.issuer.includes('/.well-known/')) {
    // The library would not compare such a URL with the issuer in the provider's metadata.
    yield [['sign_on', 'issuer'], 'expected the issuer identifier, without /.well-known/...']
  }
  if (method === 'proxy' && read.groups_claim !== '') {
    yield [['sign_on', 'groups_claim'], 'groups require sign_on.method = "oidc"']
  }
  for (const name of auditors.filter((one) => admins.includes(one))) {
    yield [['sign_on', 'auditors'], `${name} is also in sign_on.admins; a user has one role`]
  }
}
