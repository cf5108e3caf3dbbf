// Shows the administrator what projects have, and who has spent it.

import { monthOf } from '../../protocol/base/months.ts'
import type { allowanceFor } from '../../protocol/machine/home/allowances.ts'
import { monthsOfPeriod } from '../../protocol/rules/jobs/allowance.ts'
import { configuredName } from '../../protocol/rules/jobs/project-name.ts'
import type { ProjectRow } from '../http/api/people.ts'
import { allowanceRow } from './allowance-row.ts'

type Books = Parameters<typeof allowanceFor>[0]

/** Those of the config; `only`: the one of this name. */
export function projectRows(books: Books, only: string | undefined): readonly ProjectRow[] {
  const names = [...books.self.people?.projects.keys() ?? []].toSorted()
  const wanted = configuredName(books.self.people, only)
  return names.filter((name) => only === undefined || name === wanted).map((project) => {
    const allowance = allowanceRow(books, { user: '', project })
    const months = allowance?.of !== undefined || !allowance ? [monthOf(books.now)]
      : monthsOfPeriod(allowance.period, books.now)
    return { project, ...(allowance && { allowance }), people: spentBy(books, project, months) }
  })
}

/** Who has spent most comes first. */
function spentBy(
  { view, self }: Books, project: string, months: readonly string[],
): ProjectRow['people'] {
  const sums = new Map<string, bigint>()
  for (const [, used] of view.entries('usageMonths')) {
    const isOther = used.granted && !used.slice
    if (used.home !== self.site || isOther) continue
    if (configuredName(self.people, used.project) !== project) continue
    if (months.includes(used.month)) sums.set(used.user, (sums.get(used.user) ?? 0n) + used.amount)
  }
  return [...sums].toSorted(([a, left], [b, right]) =>
    left === right ? (a < b ? -1 : 1) : left > right ? -1 : 1)
    .map(([user, spent]) => ({ user, spent: String(spent) }))
}
