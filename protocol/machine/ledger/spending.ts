// Keeps what people and projects have spent and what is held for them [ALLOW-3]. The sums come from
// the books of usage, which move with the ledger.
//
// Invariant: `spending` is what the open tranches and the months of usage add up to. It changes
// with them, and is counted again after a start and when the rules change.

import { trancheIdOf, type JobId, type Sid, type SiteName } from '../../base/ids.ts'
import { monthAfter, monthOf } from '../../base/months.ts'
import { clampMicrocredits, zeroMicrocredits } from '../../base/units.ts'
import {
  longestPeriodMonths,
  monthsOfPeriod,
  payerOf,
  slicedProject,
  type Payer,
  type Spending,
} from '../../rules/jobs/users/allowance.ts'
import { documentNow } from '../model/current-job.ts'
import type { HomeTranche } from '../model/home-records.ts'
import type { Turn } from '../model/turn.ts'

/** What the sums need of a turn. */
interface Books {
  readonly view: Turn['view']
  readonly self: Pick<Turn['self'], 'site' | 'people'>
}

/** What reading them needs of a turn. */
export type SpendingReader = Pick<Turn, 'now'> & {
  readonly view: Pick<Turn['view'], 'get' | 'entries'>
  readonly self: Pick<Turn['self'], 'site' | 'people'>
}

export interface JobPayer {
  readonly user: string
  readonly project?: string
  readonly allocation?: string
}

const heldNow = 'held'

/** Of a project as a whole, and of a person by themselves or within a project. */
export function spendingKeys(payer: Payer, user: string): readonly string[] {
  return payer.isProject ? [`${payer.name}/`, `${payer.name}/${user}`] : [`/${user}`]
}

/** [ALLOW-1] Of a project's slices only what one person may spend is counted here. */
export function payerAt(
  { view, self }: Pick<SpendingReader, 'self'> & { readonly view: Pick<Turn['view'], 'get'> },
  who: JobPayer,
): Payer | undefined {
  const sliced = slicedProject(self.people, who)
  const each = sliced === undefined ? undefined : view.get('projects', sliced)?.each
  if (sliced === undefined || !each) return payerOf(self.people, who)
  const { amount, period } = each
  const none = zeroMicrocredits
  const allowance = { gets: none, period, beyond: 'warn', over: none } as const
  return { name: sliced, isProject: true, allowance, each: amount }
}

function add(turn: Books, who: JobPayer, when: string, amount: bigint): void {
  const payer = payerAt(turn, who)
  if (!payer || amount === 0n) return
  for (const key of spendingKeys(payer, who.user)) {
    const known = turn.view.get('spending', `${key}/${when}`) ?? zeroMicrocredits
    turn.view.put('spending', `${key}/${when}`, clampMicrocredits(known + amount))
  }
}

/** After a start, and when the rules have changed. */
export function countSpending(turn: Turn): void {
  const { view, self, now } = turn
  for (const [key] of Array.from(view.entries('spending'))) view.remove('spending', key)
  if (!self.people) return
  const oldest = monthAfter(monthOf(now), 1 - longestPeriodMonths)
  for (const [, used] of view.entries('usageMonths')) {
    const { home, month, user, project, amount, refunded } = used
    const isOther = used.granted && !used.slice
    if (home !== self.site || month < oldest || user === '' || isOther) continue
    const paid = used.slice ? { allocation: project } : project !== '' && { project }
    add(turn, { user, ...paid }, month, amount - (refunded ?? 0n))
  }
  for (const [, tranche] of view.entries('homeTranches')) {
    if (tranche.state.kind !== 'settled') noteHeld(turn, tranche, heldFor(turn, tranche))
  }
}

/** What of a tranche's cap was not accepted yet. */
export function heldFor({ view }: Turn, { cap, hold, ended }: HomeTranche): bigint {
  const accepted = hold === '' ? 0n : (view.get('ledgerHolds', hold)?.accepted ?? ended?.paid ?? 0n)
  return accepted < cap ? cap - accepted : 0n
}

/** A tranche holds so much more, or less. */
export function noteHeld(turn: Turn, { job }: HomeTranche, amount: bigint): void {
  const document = turn.self.people && documentNow(turn.view, job)
  if (document) add(turn, document, heldNow, amount)
}

/** [ALLOW-3] The ledger has moved an amount for a hold of ours. */
export function noteSpent(
  turn: Books,
  { sid, home }: { readonly sid: Sid; readonly home: SiteName },
  month: string,
  amount: bigint,
): void {
  if (home !== turn.self.site || !turn.self.people) return
  const tranche = turn.view.get('homeTranches', trancheIdOf(sid))
  const document = tranche && documentNow(turn.view, tranche.job)
  if (!document) return
  add(turn, document, month, amount)
  if (tranche.state.kind !== 'settled') add(turn, document, heldNow, -amount)
}

/** [ALLOW-4] Paid for work at home, by a tranche that is about to end. */
export function noteOwnSpent(turn: Turn, job: JobId, month: string, amount: bigint): void {
  const document = turn.self.people && documentNow(turn.view, job)
  if (!document) return
  add(turn, document, month, amount)
  add(turn, document, heldNow, -amount)
}

export function spendingAt(
  { view, now }: SpendingReader,
  { allowance }: Payer,
  key: string,
): Spending {
  const of = (when: string): bigint => view.get('spending', `${key}/${when}`) ?? 0n
  const months = monthsOfPeriod(allowance.period, now)
  return {
    spent: clampMicrocredits(months.reduce((sum, month) => sum + of(month), 0n)),
    held: clampMicrocredits(of(heldNow)),
  }
}
