// Reports dated allowances with their usage, and finds conflicts between the stored ones and a
// configuration [ALLOW-12].

import type { AllocationsPage, DatedAllocation } from '../../protocol/api/users.ts'
import { compareBytes } from '../../protocol/base/ids.ts'
import { monthOf } from '../../protocol/base/months.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { balanceOf } from '../../protocol/machine/home/users/allowances.ts'
import { termTotal } from '../../protocol/machine/ledger/term-spending.ts'
import {
  currentOf,
  isConfigured,
  isRemoved,
  payerKey,
  payerNames,
  projectName,
  projectOf,
} from '../../protocol/machine/model/payers.ts'
import type { PayerName } from '../../protocol/machine/model/user-records.ts'
import type { DatedAllowance, UsersRules } from '../../protocol/rules/jobs/users/allowance.ts'
import { termState } from '../../protocol/rules/jobs/users/term.ts'
import { viewOf } from '../loop/tables.ts'
import { ranked, usagePaidBy, type AccountingContext } from './project-rows.ts'

interface Selection {
  readonly payer: PayerName['payer'] | undefined
  readonly name: string | undefined
  readonly month: string | undefined
  readonly after: string | undefined
  readonly limit: number
}

export function listAllocations(context: AccountingContext, selection: Selection): AllocationsPage {
  const { month, after = '', limit } = selection
  const payers = (selection.payer ? [selection.payer] : (['project', 'user'] as const))
    .flatMap((payer) =>
      (selection.name === undefined ? namesOf(context, payer, month) : [selection.name]).map(
        (name) => ({ payer, name, key: payerKey({ payer, name }) }),
      ),
    )
    .filter(({ key }) => key > after)
    .sort((a, b) => compareBytes(a.key, b.key))
  const allocations: DatedAllocation[] = []
  for (const who of payers) {
    const row = allocationOf(context, who)
    if (!row) continue
    if (allocations.length === limit) return { allocations, next: payerKey(allocations.at(-1)!) }
    allocations.push(month === undefined ? row : { ...row, usage: usageIn(context, row, month) })
  }
  return { allocations }
}

/** A month's report must not omit the usage of an allocation that has been removed since. */
function namesOf(context: AccountingContext, payer: PayerName['payer'], month?: string): string[] {
  const names = payerNames(context, payer)
  if (month === undefined) return names
  for (const [, stored] of context.view.entries('allowances')) {
    if (stored.payer !== payer || !isRemoved(stored) || isConfigured(context.self.people, stored))
      continue
    // A user's later usage belongs to the site's default allowance.
    if (payer === 'user' && monthOf(stored.allowance.term.removedEpochMs!) < month) continue
    if (usageIn(context, stored, month).length > 0) names.push(stored.name)
  }
  return names
}

/** Returns undefined unless the project or user has a dated allowance of its own. */
export function allocationOf(
  context: AccountingContext,
  who: PayerName,
): DatedAllocation | undefined {
  const { view, self, now } = context
  const isProject = who.payer === 'project'
  const name = isProject ? (projectName(context, who.name) ?? who.name) : who.name
  const stored = isConfigured(self.people, who) ? undefined : view.get('allowances', payerKey(who))
  const project = isProject ? projectOf(context, name) : undefined
  const configured = isProject ? project?.allowance : self.people?.people.get(name)
  const allowance = stored ? currentOf(stored, now) : configured
  if (allowance?.period !== 'total') return undefined
  const { payer, standing } = balanceOf(context, { name, isProject, allowance }, '')
  return {
    payer: who.payer,
    name,
    source: stored ? 'api' : 'config',
    ...grantOf(allowance, now),
    members: project?.people ?? [],
    ...(project?.each !== undefined && { perUserLimit: String(project.each) }),
    toppedUp: String(termTotal(view, payer)?.toppedUp ?? 0n),
    ...(allowance.grants && {
      grants: allowance.grants.map(({ gets, term }) => ({
        start: term.start,
        end: term.end,
        state: termState(term, now),
        amount: String(gets),
      })),
    }),
    spent: String(standing.spent),
    held: String(standing.held),
    ...(standing.left !== undefined && { left: String(standing.left) }),
    ...(stored?.renewal &&
      stored.renewal !== allowance && { renewal: grantOf(stored.renewal, now) }),
  }
}

function grantOf(
  { term, gets, beyond, over }: DatedAllowance,
  now: number,
): NonNullable<DatedAllocation['renewal']> {
  return {
    start: term.start,
    end: term.end,
    state: termState(term, now),
    amount: String(gets),
    onExhaustion: beyond === 'slow' ? 'deprioritize' : beyond,
    ...(beyond === 'slow' && { overdraft: String(over) }),
  }
}

function usageIn(context: AccountingContext, who: PayerName, month: string) {
  return ranked(
    usagePaidBy(context, who, [month]).map(({ user, amount, refunded }) => ({
      user,
      spent: amount - (refunded ?? 0n),
    })),
  )
}

/** Returns why a configuration conflicts with an allowance that a command or the API has set. */
export function allocationConflict(
  tables: Tables,
  rules: UsersRules | undefined,
): string | undefined {
  for (const [, stored] of viewOf(tables).entries('allowances')) {
    if (isRemoved(stored) || !isConfigured(rules, stored)) continue
    const { payer, name } = stored
    return (
      `[${payer}.${name}] conflicts with an allocation that was set by a command or the API; delete ` +
      `the section, or run 'gridnode billing allocation remove --${payer} ${name}'`
    )
  }
  return undefined
}
