// Reports the allocations of projects and their spending by user and home.

import type { ProjectHomeRow, ProjectHomesResponse } from '../../protocol/api/relations.ts'
import type { ProjectRow } from '../../protocol/api/users.ts'
import { monthOf } from '../../protocol/base/months.ts'
import { slicesOf } from '../../protocol/machine/home/users/allocations.ts'
import type { allowanceFor } from '../../protocol/machine/home/users/allowances.ts'
import type { UsageMonth } from '../../protocol/machine/model/log-records.ts'
import { monthsOfPeriod } from '../../protocol/rules/jobs/users/allowance.ts'
import { configuredName, projectKey } from '../../protocol/rules/jobs/users/project-name.ts'
import { allowanceRow } from './allowance-row.ts'

type AccountingContext = Parameters<typeof allowanceFor>[0]

/** With `onlyUser`, omits the other members and their spending. */
export function projectRows(
  context: AccountingContext,
  { projects, onlyUser }: { readonly projects: readonly string[]; readonly onlyUser?: string },
): readonly ProjectRow[] {
  if (projects.length === 0) return []
  const usage = usageByProject(context, onlyUser)
  // A reload may have removed a project while its members were looked up.
  return projects
    .filter((project) => context.self.people?.projects.has(project))
    .map((project) => {
      const allowance = allowanceRow(context, { user: '', project })
      const months = periodOf(context, allowance)
      const { people: members, each } = context.self.people!.projects.get(project)!
      return {
        project,
        ...(allowance && { allowance }),
        ...(members.length > 0 && onlyUser === undefined && { members }),
        ...(each !== undefined && { each: String(each) }),
        people: spentBy(usage, project, months),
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
): ProjectHomesResponse {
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
  const users = spentBy(usageByProject(context, onlyUser), project, months)
  const homes: ProjectHomeRow[] = [{ home: self.site, spent: sumOf(users), users }, ...others]
  return { months, homes, spent: sumOf(homes) }
}

function periodOf(
  { now }: AccountingContext,
  allowance: ProjectRow['allowance'],
): readonly string[] {
  return allowance?.of !== undefined || !allowance
    ? [monthOf(now)]
    : monthsOfPeriod(allowance.period, now)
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

/** Returns the monthly totals of local users by configured project name. */
function usageByProject(
  { view, self }: AccountingContext,
  onlyUser: string | undefined,
): ReadonlyMap<string, readonly UsageMonth[]> {
  const records = Array.from(view.entries('usageMonths'), ([, used]) => used).filter(
    (used) =>
      used.home === self.site && isPaidByProject(used) && (onlyUser ?? used.user) === used.user,
  )
  return Map.groupBy(records, ({ project }) => configuredName(self.people, project) ?? '')
}

/** Returns the spending by user, highest first. */
function spentBy(
  usage: ReturnType<typeof usageByProject>,
  project: string,
  months: readonly string[],
): ProjectRow['people'] {
  return ranked(
    (usage.get(project) ?? [])
      .filter(({ month }) => months.includes(month))
      .map(({ user, amount }) => ({ user, spent: amount })),
  )
}

function ranked(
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
