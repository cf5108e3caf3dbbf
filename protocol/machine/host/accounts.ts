// Chooses the local account that a job's tasks run under. It is chosen with the bid, and kept while
// a bid, a contract or a tranche of the owner is remembered. So an account of the pool has one
// owner at a time.

import type { SiteName } from '../../base/ids.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { accountFor, type Owner } from '../../rules/jobs/users/account-map.ts'
import type { ChosenAccount } from '../../rules/market/contract.ts'
import { whyUnisolated } from '../model/isolation.ts'
import type { Turn } from '../model/turn.ts'

type NoAccount = { readonly reason: 'account'; readonly detail: string }

/** [ACCOUNT-1] Undefined where everything runs under the node's own account. */
export function accountOf(
  turn: Turn,
  home: SiteName,
  named: Omit<Owner, 'home'> | undefined,
): Outcome<ChosenAccount | undefined, NoAccount> {
  const rules = turn.self.accounts
  const unsafe = whyUnisolated(turn, home === turn.self.site ? 'own' : 'guest')
  if (unsafe !== undefined) return refuse({ reason: 'account', detail: unsafe })
  if (!rules || rules.map.length === 0) return ok(undefined)
  if (!named) {
    const detail = 'tasks run under accounts of their owners here, and the call names nobody'
    return refuse({ reason: 'account', detail })
  }
  const owner = { home, ...named }
  let had: string | undefined
  const taken = new Set<string>()
  for (const { name, owner: other } of chosen(turn)) {
    if (isSame(owner, other)) had = name
    else taken.add(name)
  }
  const account = accountFor(rules, owner, { had, taken })
  return account.ok ? ok({ name: account.value, owner }) : account
}

function* chosen({ view, now }: Turn): Iterable<ChosenAccount> {
  for (const [, bid] of view.entries('openBids')) {
    if (bid.account && bid.expiresEpochMs > now) yield bid.account
  }
  // A contract is remembered as long as one of its tranches is.
  for (const [, { account }] of view.entries('hostContracts')) if (account) yield account
}

function isSame(one: Owner, other: Owner): boolean {
  return one.home === other.home && one.user === other.user
}

/** Whether the job belongs to the owner for whom the account was chosen. */
export function isOwners(
  account: ChosenAccount | undefined,
  job: { readonly user: string; readonly project?: string },
): boolean {
  if (!account) return true
  return account.owner.user === job.user && account.owner.project === (job.project ?? '')
}
