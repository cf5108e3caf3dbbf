// Defines the `[accounts]` section: which local account a job runs under, and how the accounts of
// the pool pass from one user to the next.

import * as v from 'valibot'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import {
  accountPattern,
  parseExportRule,
  parseMapRule,
  type AccountRules,
} from '../../protocol/rules/jobs/users/account-map.ts'
import * as fields from './fields.ts'
import { key, optionalKey } from './fields.ts'

export interface AccountsConfig extends AccountRules {
  readonly shared?: boolean | undefined
  readonly exclusive?: boolean | undefined
  /** `{account}` stands for the account's name. */
  readonly cleanup: readonly string[]
  readonly historySeconds: number
}

const yearSeconds = 365 * 86_400

export const accountsSchema = v.object({
  map: key(
    'Rules that select the local account under which a job runs, such as "a.example ada * = ' +
      'grid_ada". The first matching rule applies. The right side is an account, {user} for ' +
      "the user's own name, pool for a pool account, or none. Without rules, all jobs run " +
      "under the daemon's account. Project names are case-insensitive.",
    fields.lines('rules HOME USER PROJECT = ACCOUNT', parseMapRule),
    [],
  ),
  shared: optionalKey(
    "Whether tasks may run under the daemon's account without a sandbox, where they can read " +
      "the site's keys and other tasks' files. If false, such a site accepts no guest jobs, " +
      'and no jobs at all if its socket is shared. scheduler.sandbox = "none" implies true. ' +
      "'gridnode init' sets it to false.",
    fields.flag(),
    { otherwise: 'allowed, with a health warning', example: 'true' },
  ),
  own_sites: key(
    "Sites that belong to the same user as this one. If set, this site accepts no other site's " +
      "jobs, and theirs may run under the daemon's account without a sandbox. " +
      "'gridnode init --personal' sets it.",
    fields.siteNames(),
    [],
  ),
  in_place: optionalKey(
    'Whether jobs of the batch commands that run at their home do so as their owner, in the ' +
      "original directories. Otherwise they run in a copy, like guest jobs. 'gridnode init' " +
      'sets it to true.',
    fields.flag(),
    { otherwise: 'false, with a note in health', example: 'true' },
  ),
  pool: key(
    'Pool accounts for map. Each stays with its user until another user needs it.',
    fields.lines('account names', parseAccount),
    [],
  ),
  export: key(
    'Rules that determine at which sites the jobs of local users may run. The first matching ' +
      'rule applies. The right side is a site, * or none.',
    fields.lines('rules USER PROJECT = SITE', parseExportRule),
    ['* * = *'],
  ),
  reserved: optionalKey(
    'Number of pool accounts that guests and bookings cannot occupy, so that local users can ' +
      'always run jobs.',
    fields.integer({ min: 0, max: 10_000 }),
    { otherwise: 'a quarter of the pool, if local users use it', example: '2' },
  ),
  reassign_after: key(
    'Minimum time for which a pool account must be unused before it passes to another user. An ' +
      'account passes on only if no other one is free; until then, that user waits.',
    fields.seconds({ min: 0, max: yearSeconds }),
    '0s',
  ),
  exclusive: optionalKey(
    'Whether only this daemon uses the pool accounts. If so, it cancels their stray scheduler ' +
      'jobs, and ends their processes and deletes their files before it reassigns them.',
    fields.flag(),
    { otherwise: 'true for each account that shows no sign of another use', example: 'true' },
  ),
  cleanup: key(
    'Directories in which the files of a pool account are deleted before it is reassigned, in ' +
      "addition to /tmp, /var/tmp, /dev/shm and the account's own home and $SCRATCH. {account} " +
      'stands for its name, as in "/scratch/{account}".',
    fields.absolutePaths(),
    [],
  ),
  history: key(
    "Time for which 'gridnode admin guests who' can name the user of an account or a scheduler job.",
    fields.seconds({ min: 86_400, max: 10 * yearSeconds }),
    '400d',
  ),
})

export function accountsConfig(read: v.InferOutput<typeof accountsSchema>): AccountsConfig {
  const { reassign_after: reassignAfterSeconds, history: historySeconds, ...rest } = read
  const { in_place: inPlace, own_sites: ownSites, ...others } = rest
  return { ...others, reassignAfterSeconds, historySeconds, inPlace, ownSites }
}

/** Another user of a personal site could run jobs under the accounts of its owner. */
export function* personalIssues(read: {
  readonly accounts: { readonly own_sites: readonly string[] }
  readonly api: { readonly socket_mode: number; readonly shared: string }
}): fields.Issues {
  if (read.accounts.own_sites.length === 0) return
  const why = 'would let other users run jobs as you, because accounts.own_sites is set'
  if ((read.api.socket_mode & 0o077) !== 0) yield [['api', 'socket_mode'], why]
  if (read.api.shared !== '') yield [['api', 'shared'], why]
}

function parseAccount(text: string): Outcome<string, { readonly detail: string }> {
  if (accountPattern.test(text) && text !== 'root') return ok(text)
  return refuse({ detail: `expected an account other than root, got ${JSON.stringify(text)}` })
}
