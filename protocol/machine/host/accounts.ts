// Selects the local account that a job's tasks run under, and records who holds each pool account.
// The account is selected with the bid and is in use while the owner has a bid, contract or tranche
// on record, so a pool account has one owner at a time. It changes hands only when a tranche is
// staged, so a lost bid displaces no owner.

import type { SiteName } from '../../base/ids.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { accountFor, type NoAccount, type Owner } from '../../rules/jobs/users/account-map.ts'
import {
  bookingLeadMs,
  isSameHolder,
  poolAccountFor,
  type Holder,
  type Pool,
  type PoolUse,
} from '../../rules/jobs/users/account-pool.ts'
import type { ChosenAccount } from '../../rules/market/contract.ts'
import type { EventOf } from '../model/events.ts'
import type { HostContract } from '../model/host-records.ts'
import { whyUnisolated } from '../model/isolation.ts'
import type { Self } from '../model/tables.ts'
import { change, type Turn } from '../model/turn.ts'
import { isRental, startsLater } from './rentals/bookings.ts'

/** [ACCOUNT-1] Yields undefined if all tasks run under the daemon's own account. */
export function accountOf(
  turn: Turn,
  home: SiteName,
  named: Omit<Owner, 'home'> | undefined,
  startEpochMs = 0,
): Outcome<ChosenAccount | undefined, NoAccount> {
  const rules = turn.self.accounts
  const { ownSites = [] } = rules ?? {}
  const isOwn = home === turn.self.site || ownSites.includes(home)
  if (!isOwn && ownSites.length > 0) {
    const detail = 'this is a personal site, which runs only the jobs of its accounts.own_sites'
    return refuse({ reason: 'account', detail })
  }
  const unsafe = whyUnisolated(turn, isOwn ? 'own' : 'guest')
  if (unsafe !== undefined) return refuse({ reason: 'account', detail: unsafe })
  if (!rules || rules.map.length === 0) return ok(undefined)
  if (!named) {
    const detail = 'this site runs tasks under per-owner accounts, but the call names no owner'
    return refuse({ reason: 'account', detail })
  }
  const owner = { home, ...named }
  const isBooked = startEpochMs > turn.now + bookingLeadMs
  const account = accountFor(rules, owner, () =>
    poolAccountFor(poolOf(turn, rules), { holder: owner, isBooked }),
  )
  return account.ok ? ok({ name: account.value, owner }) : account
}

export function poolOf(
  {
    view,
    self,
    now,
  }: { readonly view: Turn['view']; readonly self: Pick<Self, 'site'>; readonly now: number },
  rules: Pool['rules'],
): Pool {
  const names = new Set(rules.pool)
  const uses = new Map<string, PoolUse>()
  const add = (one: Pick<HostContract, 'account' | 'startEpochMs'>, isOpen: boolean): void => {
    if (!one.account || !names.has(one.account.name)) return
    const { name, owner } = one.account
    const isBooked = isOpen && startsLater(one, now + bookingLeadMs)
    uses.set(name, { holder: owner, isBooked: isBooked || uses.get(name)?.isBooked === true })
  }
  for (const [, bid] of view.entries('openBids')) if (bid.expiresEpochMs > now) add(bid, true)
  for (const contract of view.where('hostContracts', isRental)) {
    add(contract, contract.open || contract.outstanding > 0)
  }
  // A contract is retained as long as any of its tranches is.
  for (const name of names) {
    const holder = contractHolder(view, name)
    if (holder) uses.set(name, { holder, isBooked: uses.get(name)?.isBooked === true })
  }
  const assignments = new Map(view.entries('poolAccounts'))
  return { rules, site: self.site, nowEpochMs: now, uses, assignments }
}

const accountNameOf = ({ account }: HostContract): string | undefined => account?.name
const useOf = ({ account }: HostContract): string | undefined =>
  account && useKey(account.name, account.owner)
const useKey = (name: string, { home, user }: Holder): string => `${name}/${home}/${user}`

/** Returns the owner of the contracts under an account. It is usually the last assignee. */
function contractHolder(view: Turn['view'], name: string): Holder | undefined {
  if (view.countHaving('hostContracts', accountNameOf, name) === 0) return undefined
  const last = view.get('poolAccounts', name)?.holder
  if (last && !isInUseByOthers(view, { name, owner: last })) return last
  return view.having('hostContracts', accountNameOf, name).at(-1)?.[1].account?.owner
}

/** [ACCOUNT-5] Assigns the contract's pool account to its owner, before a tranche is staged. */
export function assignAccount(turn: Turn, id: HostContract['id']): void {
  const { view, self, now } = turn
  const account = view.get('hostContracts', id)?.account
  if (!account) return
  const last = view.get('poolAccounts', account.name)
  if (isSameHolder(account.owner, last?.holder)) return noteAccountUsed(turn, id)
  // If the account returns to the pool later, its last holder must not find it as it was left.
  if (!self.accounts?.pool.includes(account.name)) {
    return last && view.remove('poolAccounts', account.name)
  }
  if (isInUseByOthers(view, account)) return
  const previous = last?.isClean ? last.holder : last?.previous
  view.put('poolAccounts', account.name, {
    holder: { home: account.owner.home, user: account.owner.user },
    assignedEpochMs: now,
    usedEpochMs: now,
    isClean: false,
    ...(previous && { previous }),
  })
}

/** The map may also name a pool account, or may have named it before a reload. */
function isInUseByOthers(
  view: Turn['view'],
  { name, owner }: { readonly name: string; readonly owner: Holder },
): boolean {
  const own = view.countHaving('hostContracts', useOf, useKey(name, owner))
  return view.countHaving('hostContracts', accountNameOf, name) > own
}

export function noteAccountUsed(turn: Turn, id: HostContract['id']): void {
  const account = turn.view.get('hostContracts', id)?.account
  const last = account && turn.view.get('poolAccounts', account.name)
  if (!account || !isSameHolder(account.owner, last?.holder)) return
  change(turn, 'poolAccounts', account.name, { usedEpochMs: turn.now })
}

export function onAccountCleaned(turn: Turn, event: EventOf<'accountCleaned'>): void {
  const last = turn.view.get('poolAccounts', event.account)
  if (last?.assignedEpochMs !== event.assignedEpochMs) return
  change(turn, 'poolAccounts', event.account, { isClean: true })
}

/**
 * Records the pool accounts that are in use without an assignment, after a change of
 * the pool. They count as clean, because a cleanup would end the tasks that run under them.
 */
export function adoptAccounts({ view, self, now }: Turn): void {
  for (const [, { contract, phase }] of view.entries('hostTranches')) {
    const account = view.get('hostContracts', contract)?.account
    if (!account || phase === 'waiting' || !self.accounts?.pool.includes(account.name)) continue
    if (isSameHolder(account.owner, view.get('poolAccounts', account.name)?.holder)) continue
    view.put('poolAccounts', account.name, {
      holder: { home: account.owner.home, user: account.owner.user },
      assignedEpochMs: 0,
      usedEpochMs: now,
      isClean: true,
    })
  }
}

/** Returns whether the job belongs to the owner for whom the account was selected. */
export function isOwners(
  account: ChosenAccount | undefined,
  job: { readonly user: string; readonly project?: string },
): boolean {
  if (!account) return true
  return account.owner.user === job.user && account.owner.project === (job.project ?? '')
}
