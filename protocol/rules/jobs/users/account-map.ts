// Maps users of other sites to local accounts. Both sides must consent: the home's `export` rules
// define whose jobs may run at which sites, and the host's `map` rules define their accounts. Each
// rule is one line. The first match applies, and `*` matches everything:
//
//     map      HOME USER PROJECT = ACCOUNT    a name, `{user}` (as at home), `pool` or `none`
//     export   USER PROJECT = SITE            a name, `*` or `none`

import { parseSiteName, type SiteName } from '../../../base/ids.ts'
import { ok, refuse, type Outcome } from '../../../base/outcome.ts'
import { isSameProject } from './project-name.ts'

/** A job's owner, as the home names it; the project is '' for none. */
export interface Owner {
  readonly home: SiteName
  readonly user: string
  readonly project: string
}

export interface MapRule {
  readonly home: string
  readonly user: string
  readonly project: string
  /** A name, `{user}`, `pool` or `none`. */
  readonly account: string
}

interface ExportRule {
  readonly user: string
  readonly project: string
  /** A name, `*` or `none`. */
  readonly site: string
}

export interface AccountRules {
  readonly map: readonly MapRule[]
  readonly pool: readonly string[]
  readonly export: readonly ExportRule[]
  /** [ACCOUNT-4] The number of pool accounts for local users only. Default: see `poolShares`. */
  readonly reserved?: number | undefined
  /** How long a pool account must be unused before it passes to another user. Default: 0. */
  readonly reassignAfterSeconds?: number
  /** Batch jobs at their home run as their owner, in the original directories. */
  readonly inPlace?: boolean | undefined
  /** Default `all`. */
  readonly unisolated?: UnisolatedUse
  /** [ACCOUNT-1] If not empty, the only other sites whose jobs run here, as if they were local. */
  readonly ownSites?: readonly SiteName[]
}

/** Whose tasks may run under the daemon's account without a sandbox. `own`: the site's jobs. */
export type UnisolatedUse = 'all' | 'own' | 'none'

/** Returns the accounts that the rules name explicitly, excluding `{user}`. */
export function namedAccounts({ map, pool }: AccountRules): string[] {
  return [
    ...new Set(
      map.flatMap(({ account }) =>
        account === 'pool'
          ? pool
          : account === 'none' || sameNamePattern.test(account)
            ? []
            : [account],
      ),
    ),
  ]
}

export const accountPattern = /^[a-z_][a-z0-9_.-]{0,31}(@[A-Za-z0-9.-]{1,253})?$/
/** The user's name at the home, optionally with the domain of this site's logins. */
const sameNamePattern = /^\{user\}(@[A-Za-z0-9.-]{1,253})?$/
export const userPattern = /^(\*|[A-Za-z0-9._-]{1,64})$/
/** Some clusters append the charged resource to a project name: `physics@gpu`. */
export const projectPattern = /^[A-Za-z0-9._@-]{1,63}$/

interface BadRule {
  readonly reason: 'bad_rule'
  readonly detail: string
}

export function parseMapRule(text: string): Outcome<MapRule, BadRule> {
  const form = 'HOME USER PROJECT = ACCOUNT such as "a.example * physics = pool"'
  const fields = splitRule(text, 3)
  if (!fields) return bad(form, text)
  const [home = '', user = '', project = '', account = ''] = fields
  if (home !== '*' && !parseSiteName(home)) return bad('a site name or *', home)
  if (!userPattern.test(user)) return bad('a user or *', user)
  if (!isProjects(project)) return bad('a project or *', project)
  const special = account === 'pool' || account === 'none' || sameNamePattern.test(account)
  if (!special && !accountPattern.test(account)) {
    return bad('an account, {user}, pool or none', account)
  }
  if (account === 'root') return bad('an account other than root', account)
  return ok({ home, user, project, account })
}

export function parseExportRule(text: string): Outcome<ExportRule, BadRule> {
  const fields = splitRule(text, 2)
  if (!fields) return bad('USER PROJECT = SITE such as "ada * = b.example"', text)
  const [user = '', project = '', site = ''] = fields
  if (!userPattern.test(user)) return bad('a user or *', user)
  if (!isProjects(project)) return bad('a project or *', project)
  const special = site === '*' || site === 'none'
  if (!special && !parseSiteName(site)) return bad('a site name, * or none', site)
  return ok({ user, project, site })
}

function isProjects(text: string): boolean {
  return text === '*' || projectPattern.test(text)
}

/** Splits a rule into `count` fields, `=` and one more field. */
function splitRule(text: string, count: number): readonly string[] | undefined {
  const fields = text.trim().split(/\s+/)
  if (fields.length !== count + 2 || fields[count] !== '=') return undefined
  return [...fields.slice(0, count), fields[count + 1]!]
}

function bad(expected: string, got: string): Outcome<never, BadRule> {
  return refuse({ reason: 'bad_rule', detail: `expected ${expected}, got ${JSON.stringify(got)}` })
}

/** [ACCOUNT-2] Checks whether export rules allow a job at the site, or for `*`, everywhere. */
export function mayExport(
  rules: AccountRules | undefined,
  { user, project }: { readonly user: string; readonly project: string },
  site: SiteName | '*',
): boolean {
  if (!rules) return true
  const rule = rules.export.find(
    (one) =>
      matches(one.user, user) &&
      matchesProject(one.project, project) &&
      (one.site === 'none' || matches(one.site, site)),
  )
  return rule !== undefined && rule.site !== 'none'
}

function matches(pattern: string, text: string): boolean {
  return pattern === '*' || pattern === text
}

export function matchesProject(pattern: string, project: string): boolean {
  return pattern === '*' || isSameProject(pattern, project)
}

export interface NoAccount {
  readonly reason: 'account'
  readonly detail: string
}

/** [ACCOUNT-1] Selects the owner's account at this site. */
export function accountFor(
  rules: AccountRules,
  owner: Owner,
  fromPool: () => Outcome<string, NoAccount>,
): Outcome<string, NoAccount> {
  const no = (detail: string): Outcome<never, NoAccount> => refuse({ reason: 'account', detail })
  const rule = rules.map.find(
    (one) =>
      matches(one.home, owner.home) &&
      matches(one.user, owner.user) &&
      matchesProject(one.project, owner.project),
  )
  const who = `${owner.user} of ${owner.home}` + (owner.project === '' ? '' : `, ${owner.project}`)
  if (!rule || rule.account === 'none') return no(`${who} has no account at this site`)
  if (sameNamePattern.test(rule.account)) {
    const name = rule.account.replace('{user}', owner.user)
    // A user who is named after a pool account would share it with its holder.
    const isValid =
      accountPattern.test(owner.user) && owner.user !== 'root' && !rules.pool.includes(name)
    return isValid ? ok(name) : no(`${owner.user} is not a valid account name at this site`)
  }
  return rule.account === 'pool' ? fromPool() : ok(rule.account)
}
