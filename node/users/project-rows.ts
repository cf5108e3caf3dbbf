// Reports the allocations of projects and their spending by user and home.

import type { ProjectHomeRow, ProjectHomesResponse } from '../../protocol/api/relations.ts'
import type { ProjectRow } from '../../protocol/api/users.ts'
import { monthAfter, monthOf } from '../../protocol/base/months.ts'
import { slicesOf } from '../../protocol/machine/home/users/allocations.ts'
import type { SpendingReader } from '../../protocol/machine/ledger/spending.ts'
import { usageOf } from '../../protocol/machine/ledger/usage-months.ts'
import type { UsageMonth } from '../../protocol/machine/model/log-records.ts'
import { projectName, projectOf } from '../../protocol/machine/model/payers.ts'
import type { Turn } from '../../protocol/machine/model/turn.ts'
import type { PayerName } from '../../protocol/machine/model/user-records.ts'
import { monthsOfPeriod } from '../../protocol/rules/jobs/users/allowance.ts'
import { projectKey } from '../../protocol/rules/jobs/users/project-name.ts'
import { allowanceRow } from './allowance-row.ts'

export type AccountingContext = SpendingReader & Pick<Turn, 'view'>

/** With `onlyUser`, omits the other members and their spending. */
export function projectRows(
  context: AccountingContext,
  { projects, onlyUser }: { readonly projects: readonly string[]; readonly onlyUser?: string },
): readonly ProjectRow[] {
  // A reload may have removed a project while its members were looked up.
  return projects
    .filter((project) => projectOf(context, project))
    .map((project) => {
      const allowance = allowanceRow(context, { user: '', project })
      const months = periodOf(context, allowance)
      const { people: members, each } = projectOf(context, project)!
      return {
        project,
        ...(allowance && { allowance }),
        ...(members.length > 0 && onlyUser === undefined && { members }),
        ...(each !== undefined && { each: String(each) }),
        people: spentBy(context, { project, months, onlyUser }),
      }
    })
}

/**
 * [SLICE-5] Returns what each home was granted and has spent, in `month` or else in the current
 * period. With `onlyUser`, returns only that local user's spending.
 */
export function projectHomes(
  context: AccountingContext,
  {
    project,
    month,
    onlyUser,
  }: {
    readonly project: string
    readonly month: string | undefined
    readonly onlyUser: string | undefined
  },
): Omit<ProjectHomesResponse, 'usage'> {
  const { view, self } = context
  const months =
    month === undefined ? periodOf(context, allowanceRow(context, { user: '', project })) : [month]
  const slices = slicesOf(view, { authority: self.site, project }).filter(
    ({ grantee }) => grantee !== self.site && onlyUser === undefined,
  )
  const others = [...new Set(slices.map(({ grantee }) => grantee))].toSorted().map((home) => {
    const given = slices.filter(({ grantee }) => grantee === home)
    const granted = given
      .filter(({ startsEpochMs }) => months.includes(monthOf(startsEpochMs)))
      .reduce((sum, { amount }) => sum + amount, 0n)
    const users = ranked(
      months.flatMap(
        (one) => view.get('projectUsage', `${projectKey(project)}/${home}/${one}`)?.users ?? [],
      ),
    )
    const hasReported = given.some(({ sid }) => view.get('allocationUsage', sid))
    return { home, granted: String(granted), ...(hasReported && { spent: sumOf(users) }), users }
  })
  const users = spentBy(context, { project, months, onlyUser })
  const homes: ProjectHomeRow[] = [{ home: self.site, spent: sumOf(users), users }, ...others]
  return { months, homes, spent: sumOf(homes) }
}

function periodOf(
  { now }: AccountingContext,
  allowance: ProjectRow['allowance'],
): readonly string[] {
  const month = monthOf(now)
  if (!allowance || allowance.of !== undefined) return [month]
  if (allowance.period !== 'total') return monthsOfPeriod(allowance.period, now)
  const { start, end } = allowance.term!
  const months = [start.slice(0, 7)]
  for (let next = monthAfter(months[0]!); next <= month && next < end; next = monthAfter(next))
    months.push(next)
  return months
}

function sumOf(rows: readonly { readonly spent?: string }[]): string {
  return String(rows.reduce((sum, { spent = '0' }) => sum + BigInt(spent), 0n))
}

/** A job that names both a project and a site allocation is paid from the latter. */
export function isPaidByProject({
  granted,
  slice,
}: Pick<UsageMonth, 'granted' | 'slice'>): boolean {
  return !granted || Boolean(slice)
}

/** Returns the monthly totals of local users that a project, or a user's own allowance, has paid. */
export function usagePaidBy(
  context: AccountingContext,
  who: PayerName,
  months: readonly string[],
): UsageMonth[] {
  const project = who.payer === 'project' ? who.name : undefined
  return usageOf(context.view, who, months).filter(
    (used) =>
      used.home === context.self.site &&
      isPaidByProject(used) &&
      projectName(context, used.project) === project,
  )
}

/** Returns the spending by user, highest first. */
function spentBy(
  context: AccountingContext,
  {
    project,
    months,
    onlyUser,
  }: { project: string; months: readonly string[]; onlyUser: string | undefined },
): ProjectRow['people'] {
  return ranked(
    usagePaidBy(context, { payer: 'project', name: project }, months)
      .filter(({ user }) => (onlyUser ?? user) === user)
      .map(({ user, amount }) => ({ user, spent: amount })),
  )
}

export function ranked(
  rows: readonly { readonly user: string; readonly spent: bigint }[],
): ProjectRow['people'] {
  const sums = new Map<string, bigint>()
  for (const { user, spent } of rows) sums.set(user, (sums.get(user) ?? 0n) + spent)
  return [...sums]
    .toSorted(([a, left], [b, right]) =>
      left === right ? (a < b ? -1 : 1) : left > right ? -1 : 1,
    )
    .map(([user, spent]) => ({ user, spent: String(spent) }))
}
