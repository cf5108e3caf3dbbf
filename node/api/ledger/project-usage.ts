// Sums the usage of a project by user, and ranks its jobs by cost.
//
// Invariant: the records of individual jobs are read only for the project's own jobs in the period,
// and only if the monthly totals count at most `rankedJobsMax` of them.

import { matchesQuery, totalOf, type MonthOfUsage } from '../../../protocol/accounting/report.ts'
import type { ProjectUsage } from '../../../protocol/api/relations.ts'
import { usageOf } from '../../../protocol/machine/ledger/usage-months.ts'
import { projectName } from '../../../protocol/machine/model/payers.ts'
import { viewOf } from '../../loop/tables.ts'
import { isPaidByProject } from '../../users/project-rows.ts'
import type { Services } from '../services.ts'
import { jobUsageFor } from './job-usage-records.ts'
import { sumsResponse } from './sums-response.ts'

export const rankedJobsMax = 2_000
const jobsListed = 10

export async function projectUsage(
  { tables, self }: Pick<Services, 'tables' | 'self'>,
  {
    project,
    months,
    onlyUser,
  }: {
    readonly project: string
    readonly months: readonly string[]
    readonly onlyUser: string | undefined
  },
): Promise<ProjectUsage> {
  const period = { from: months[0]!, until: months.at(-1)! }
  const selection = {
    us: self.site,
    scope: 'own',
    ...period,
    only: { project, user: onlyUser },
  } as const
  const view = viewOf(tables)
  const totals = usageOf(view, { payer: 'project', name: project }, months).filter((record) =>
    matchesQuery(record, selection),
  )
  // The selection ignores case, but two configured projects may differ only in case.
  const isCharged = (record: Parameters<typeof isPaidByProject>[0] & MonthOfUsage): boolean =>
    isPaidByProject(record) && projectName({ view, self }, record.project) === project
  const users = ranked(totals.filter(isCharged), ({ user }) => user).map(
    ({ first: { user }, sums }) => ({ user, ...sumsResponse(sums) }),
  )
  if (totalOf(totals).jobs > rankedJobsMax) return { users }
  const records = await jobUsageFor(tables, selection)
  const jobs = ranked(records.filter(isCharged), ({ job }) => job)
    .slice(0, jobsListed)
    .map(({ first: { job, name, user }, sums }) => ({ job, name, user, ...sumsResponse(sums) }))
  return { users, jobs }
}

/** Sums the records with the same key. Core time orders groups of equal cost, such as free jobs. */
function ranked<Usage extends MonthOfUsage>(
  records: readonly Usage[],
  keyOf: (record: Usage) => string,
) {
  return [...Map.groupBy(records, keyOf).values()]
    .map((group) => ({ first: group[0]!, sums: totalOf(group) }))
    .sort(({ sums: a }, { sums: b }) => Number(b.amount - a.amount) || b.core_s - a.core_s)
}
