// Chooses the local account for a job of another site's user. Both sides must consent: the home's
// `export` rules say whose jobs may go where, the host's `map` rules which account they get. A rule
// is a line; the first that matches counts, and `*` matches everything:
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

export interface ExportRule {
  readonly user: string
  readonly project: string
  /** A name, `*` or `none`. */
  readonly site: string
}

export interface AccountRules {
  readonly map: readonly MapRule[]
  readonly pool: readonly string[]
  readonly export: readonly ExportRule[]
  /** Default `all`. */
  readonly unisolated?: UnisolatedUse
}

/** Whose tasks may run under the daemon's account without a sandbox. `own`: the site's jobs. */
export type UnisolatedUse = 'all' | 'own' | 'none'

/** The accounts that the rules name, without those that `{user}` stands for. */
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
/** Some clusters write what a project is charged for after an @: `physics@gpu`. */
export const projectPattern = /^[A-Za-z0-9._@-]{1,63}$/

export interface BadRule {
  readonly reason: 'bad_rule'
  readonly detail: string
}

export function parseMapRule(text: string): Outcome<MapRule, BadRule> {
  const form = 'HOME USER PROJECT = ACCOUNT such as "a.example * physics = pool"'
  const words = wordsOf(text, 3)
  if (!words) return bad(form, text)
  const [home = '', user = '', project = '', account = ''] = words
  if (home !== '*' && !parseSiteName(home)) return bad('the name of a site or *', home)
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
  const words = wordsOf(text, 2)
  if (!words) return bad('USER PROJECT = SITE such as "ada * = b.example"', text)
  const [user = '', project = '', site = ''] = words
  if (!userPattern.test(user)) return bad('a user or *', user)
  if (!isProjects(project)) return bad('a project or *', project)
  const special = site === '*' || site === 'none'
  if (!special && !parseSiteName(site)) return bad('the name of a site, * or none', site)
  return ok({ user, project, site })
}

function isProjects(text: string): boolean {
  return text === '*' || projectPattern.test(text)
}

/** Reads `count` words, `=` and one more word. */
function wordsOf(text: string, count: number): readonly string[] | undefined {
  const words = text.trim().split(/\s+/)
  if (words.length !== count + 2 || words[count] !== '=') return undefined
  return [...words.slice(0, count), words[count + 1]!]
}

function bad(expected: string, got: string): Outcome<never, BadRule> {
  return refuse({ reason: 'bad_rule', detail: `expected ${expected}, got ${JSON.stringify(got)}` })
}

/** [ACCOUNT-2] Whether the home lets a job of this user go to the site. */
export function mayGo(
  rules: AccountRules | undefined,
  { user, project }: { readonly user: string; readonly project: string },
  site: SiteName,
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

/**
 * [ACCOUNT-1] [ACCOUNT-3] The owner's account at this site. `taken` are accounts of the pool that
 * others have, `had` is the one that the owner has already.
 */
export function accountFor(
  rules: AccountRules,
  owner: Owner,
  pool: { readonly had: string | undefined; readonly taken: ReadonlySet<string> },
): Outcome<string, { readonly reason: 'account'; readonly detail: string }> {
  const no = (detail: string): Outcome<never, { reason: 'account'; detail: string }> =>
    refuse({ reason: 'account', detail })
  const rule = rules.map.find(
    (one) =>
      matches(one.home, owner.home) &&
      matches(one.user, owner.user) &&
      matchesProject(one.project, owner.project),
  )
  const who = `${owner.user} of ${owner.home}` + (owner.project === '' ? '' : `, ${owner.project}`)
  if (!rule || rule.account === 'none') return no(`${who} has no account here`)
  if (sameNamePattern.test(rule.account)) {
    const fits = accountPattern.test(owner.user) && owner.user !== 'root'
    return fits
      ? ok(rule.account.replace('{user}', owner.user))
      : no(`${owner.user} is no name of an account here`)
  }
  if (rule.account !== 'pool') return ok(rule.account)
  if (pool.had !== undefined && rules.pool.includes(pool.had)) return ok(pool.had)
  const free = rules.pool.find((account) => !pool.taken.has(account))
  return free === undefined ? no('all accounts of the pool are in use') : ok(free)
}
