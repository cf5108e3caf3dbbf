// Selects the local account that a job's tasks run under. The account is selected with the bid and
// stays assigned while the owner has a bid, contract or tranche on record, so a pool account has
// one owner at a time.

import type { SiteName } from '../../base/ids.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { accountFor, type Owner } from '../../rules/jobs/users/account-map.ts'
import type { ChosenAccount } from '../../rules/market/contract.ts'
import { whyUnisolated } from '../model/isolation.ts'
import type { Turn } from '../model/turn.ts'

type NoAccount = { readonly reason: 'account'; readonly detail: string }

/** [ACCOUNT-1] Yields undefined if all tasks run under the daemon's own account. */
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
    const detail = 'this site runs tasks under per-owner accounts, but the call names no owner'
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
  // A contract is retained as long as any of its tranches is.
  for (const [, { account }] of view.entries('hostContracts')) if (account) yield account
}

function isSame(one: Owner, other: Owner): boolean {
  return one.home === other.home && one.user === other.user
}

/** Returns whether the job belongs to the owner for whom the account was selected. */
export function isOwners(
  account: ChosenAccount | undefined,
  job: { readonly user: string; readonly project?: string },
): boolean {
  if (!account) return true
  return account.owner.user === job.user && account.owner.project === (job.project ?? '')
}
