// Reports project allowances and spending by user to the administrator.

import type { ProjectHomeRow, ProjectHomesResponse } from '../../protocol/api/relations.ts'
import type { ProjectRow } from '../../protocol/api/users.ts'
import { monthOf } from '../../protocol/base/months.ts'
import { slicesOf } from '../../protocol/machine/home/users/allocations.ts'
import type { allowanceFor } from '../../protocol/machine/home/users/allowances.ts'
import { monthsOfPeriod } from '../../protocol/rules/jobs/users/allowance.ts'
import { configuredName, projectKey } from '../../protocol/rules/jobs/users/project-name.ts'
import { allowanceRow } from './allowance-row.ts'

type AccountingContext = Parameters<typeof allowanceFor>[0]

/** Returns the configured projects, or just the one named `only`. */
export function projectRows(
  context: AccountingContext,
  only: string | undefined,
): readonly ProjectRow[] {
  const names = [...(context.self.people?.projects.keys() ?? [])].toSorted()
  const selected = configuredName(context.self.people, only)
  return names
    .filter((name) => only === undefined || name === selected)
    .map((project) => {
      const allowance = allowanceRow(context, { user: '', project })
      const months = periodOf(context, allowance)
      const { people: members, each } = context.self.people!.projects.get(project)!
      return {
        project,
        ...(allowance && { allowance }),
        ...(members.length > 0 && { members }),
        ...(each !== undefined && { each: String(each) }),
        people: spentBy(context, project, months),
      }
    })
}

/**
 * [SLICE-5] Returns what each home was granted and has spent, in `month` or else in the current
 * period.
 */
export function projectHomes(
  context: AccountingContext,
  name: string,
  month: string | undefined,
): ProjectHomesResponse | undefined {
  const { view, self } = context
  const project = configuredName(self.people, name)
  if (project === undefined) return undefined
  const months =
    month === undefined ? periodOf(context, allowanceRow(context, { user: '', project })) : [month]
  const slices = slicesOf(view, { authority: self.site, project }).filter(
    ({ grantee }) => grantee !== self.site,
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
  const users = spentBy(context, project, months)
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

/** Returns the spending by user, highest first. */
function spentBy(
  { view, self }: AccountingContext,
  project: string,
  months: readonly string[],
): ProjectRow['people'] {
  const rows: { user: string; spent: bigint }[] = []
  for (const [, used] of view.entries('usageMonths')) {
    const isOther = used.granted && !used.slice
    if (used.home !== self.site || isOther) continue
    if (configuredName(self.people, used.project) !== project) continue
    if (months.includes(used.month)) rows.push({ user: used.user, spent: used.amount })
  }
  return ranked(rows)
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
