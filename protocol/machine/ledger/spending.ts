// Tracks how much users and projects have spent and how much is reserved for them [ALLOW-3]. The
// totals derive from the usage records, which follow the ledger.
//
// Invariant: `spending` equals the sum of the open tranches and the monthly usage. It is updated
// with them, and recomputed at startup and when the rules change.

import { trancheIdOf, type JobId, type Sid, type SiteName } from '../../base/ids.ts'
import { monthAfter, monthOf } from '../../base/months.ts'
import { rangesSize } from '../../base/ranges.ts'
import { clampMicrocredits, zeroMicrocredits } from '../../base/units.ts'
import {
  longestPeriodMonths,
  monthsOfPeriod,
  slicedProject,
  type Payer,
  type Spending,
} from '../../rules/jobs/users/allowance.ts'
import { documentNow } from '../model/current-job.ts'
import type { HomeTranche } from '../model/home-records.ts'
import type { UsageGroup } from '../model/log-records.ts'
import { hasUserRules, payerOf, type JobPayer } from '../model/payers.ts'
import type { Turn } from '../model/turn.ts'
import { chargeTerm, termSpent } from './term-spending.ts'

/** The part of a turn needed to update the totals. */
export interface SpendingWriter {
  readonly now: number
  readonly view: Turn['view']
  readonly self: Pick<Turn['self'], 'site' | 'people'>
}

/** The part of a turn needed to read the totals. */
export type SpendingReader = Pick<Turn, 'now'> & {
  readonly view: Pick<Turn['view'], 'get' | 'entries'>
  readonly self: Pick<Turn['self'], 'site' | 'people'>
}

const heldNow = 'held'

/** Returns the keys of a project's total and the user's share of it, or of the user alone. */
export function spendingKeys(payer: Payer, user: string): readonly string[] {
  return payer.isProject ? [`${payer.name}/`, `${payer.name}/${user}`] : [`/${user}`]
}

/**
 * [ALLOW-1] Returns the payer. For a project funded by slices, only the per-user limit applies
 * here.
 */
export function payerAt(turn: SpendingReader, who: JobPayer): Payer | undefined {
  const { view, self } = turn
  const sliced = slicedProject(self.people, who)
  const each = sliced === undefined ? undefined : view.get('projects', sliced)?.each
  if (sliced === undefined || !each) return payerOf(turn, who)
  const { amount, period } = each
  const none = zeroMicrocredits
  const allowance = { gets: none, period, beyond: 'warn', over: none } as const
  return { name: sliced, isProject: true, allowance, each: amount }
}

function add(turn: SpendingWriter, who: JobPayer, when: string, amount: bigint): void {
  const payer = payerAt(turn, who)
  if (!payer || amount === 0n) return
  for (const key of spendingKeys(payer, who.user)) {
    const known = turn.view.get('spending', `${key}/${when}`) ?? zeroMicrocredits
    turn.view.put('spending', `${key}/${when}`, clampMicrocredits(known + amount))
  }
}

function charge(turn: SpendingWriter, who: JobPayer, month: string, amount: bigint): void {
  add(turn, who, month, amount)
  const payer = payerAt(turn, who)
  if (payer) chargeTerm(turn, payer, who.user, amount)
}

/** Adds to the totals of whichever payer a usage record was charged to. A refund is negative. */
export function addUsed(turn: SpendingWriter, used: UsageGroup, amount: bigint): void {
  const { home, month, user, project, granted, slice } = used
  if (home !== turn.self.site || user === '' || (granted && !slice)) return
  const paid = slice ? { allocation: project } : project !== '' && { project }
  add(turn, { user, ...paid }, month, amount)
}

/** Recomputes the totals at startup and after the rules have changed. */
export function countSpending(turn: Turn): void {
  const { view, now } = turn
  for (const [key] of Array.from(view.entries('spending'))) view.remove('spending', key)
  if (!hasUserRules(turn)) return
  const oldest = monthAfter(monthOf(now), 1 - longestPeriodMonths)
  for (const [, used] of view.entries('usageMonths')) {
    if (used.month >= oldest) addUsed(turn, used, used.amount - (used.refunded ?? 0n))
  }
  for (const [, tranche] of view.entries('homeTranches')) {
    if (tranche.state.kind !== 'settled') noteHeld(turn, tranche, heldFor(turn, tranche))
  }
  for (const [, { id, native, state }] of view.entries('jobs')) {
    if (!native?.price || state.kind === 'ended') continue
    noteHeld(turn, { job: id }, native.price.taskCap * BigInt(rangesSize(native.here)))
  }
}

/** Returns the part of a tranche's cap that has not been accepted yet. */
export function heldFor({ view }: Turn, { cap, hold, ended }: HomeTranche): bigint {
  const accepted = hold === '' ? 0n : (view.get('ledgerHolds', hold)?.accepted ?? ended?.paid ?? 0n)
  return accepted < cap ? cap - accepted : 0n
}

/** Adjusts the amount reserved by a tranche. `amount` may be negative. */
export function noteHeld(turn: Turn, { job }: Pick<HomeTranche, 'job'>, amount: bigint): void {
  const document = hasUserRules(turn) && documentNow(turn.view, job)
  if (document) add(turn, document, heldNow, amount)
}

/**
 * [ALLOW-3] Records an amount that the ledger has transferred for one of this site's credit holds.
 */
export function noteSpent(
  turn: SpendingWriter,
  { sid, home }: { readonly sid: Sid; readonly home: SiteName },
  month: string,
  amount: bigint,
): void {
  if (home !== turn.self.site || !hasUserRules(turn)) return
  const tranche = turn.view.get('homeTranches', trancheIdOf(sid))
  const document = tranche && documentNow(turn.view, tranche.job)
  if (!document) return
  charge(turn, document, month, amount)
  if (tranche.state.kind !== 'settled') add(turn, document, heldNow, -amount)
}

/** [ALLOW-4] Records the charge for local work of a tranche that is about to end. */
export function noteOwnSpent(turn: Turn, job: JobId, month: string, amount: bigint): void {
  const document = hasUserRules(turn) && documentNow(turn.view, job)
  if (!document) return
  charge(turn, document, month, amount)
  add(turn, document, heldNow, -amount)
}

/** Returns the spending of one member of a project, or without `user` the payer's total. */
export function spendingAt({ view, now }: SpendingReader, payer: Payer, user?: string): Spending {
  const key =
    user === undefined ? spendingKeys(payer, payer.name)[0] : spendingKeys(payer, user).at(-1)
  const of = (when: string): bigint => view.get('spending', `${key}/${when}`) ?? 0n
  const { period } = payer.allowance
  const spent =
    period === 'total'
      ? termSpent(view, payer, user)
      : monthsOfPeriod(period, now).reduce((sum, month) => sum + of(month), 0n)
  return { spent: clampMicrocredits(spent), held: clampMicrocredits(of(heldNow)) }
}
