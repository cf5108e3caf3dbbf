// Shows what pays for jobs: how much of an allowance, or of a project's slices, is spent and left.

import { monthAfter, monthOf, monthStart } from '../../protocol/base/months.ts'
import { strandedHolds, withoutResting } from '../../protocol/machine/home/users/allocations.ts'
import { allowanceFor, givenAway } from '../../protocol/machine/home/users/allowances.ts'
import { documentNow } from '../../protocol/machine/model/current-job.ts'
import type { Job } from '../../protocol/machine/model/home-records.ts'
import { monthsOfPeriod, slicedProject } from '../../protocol/rules/jobs/users/allowance.ts'
import { isSameProject } from '../../protocol/rules/jobs/users/project-name.ts'
import { freeOf } from '../../protocol/rules/ledger/tables.ts'
import type { JobSummary } from '../http/api/jobs.ts'
import type { AllowanceRow } from '../http/api/users.ts'

type Books = Parameters<typeof allowanceFor>[0]

export function allowanceRow(
  books: Books,
  job: Parameters<typeof allowanceFor>[1],
): AllowanceRow | undefined {
  const found = allowanceFor(books, job)
  const sliced = slicedProject(books.self.people, job)
  const { spent, gets: most } = found?.nearlySpent ?? {}
  const nearly =
    most === undefined ? {} : { nearlySpent: { spent: String(spent), gets: String(most) } }
  if (sliced !== undefined) {
    return { ...slicesRow(books, sliced, found?.standing.left), ...nearly }
  }
  if (!found) return undefined
  const {
    payer: {
      name,
      isProject,
      allowance: { gets, period, beyond },
    },
    standing,
  } = found
  const granted = givenAway(books, found.payer)
  const next = monthAfter(monthsOfPeriod(period, books.now).at(-1)!)
  return {
    ...(isProject && { project: name }),
    gets: String(gets),
    period,
    beyond,
    spent: String(standing.spent - granted),
    held: String(standing.held),
    ...(granted > 0n && { granted: String(granted) }),
    ...(standing.left !== undefined && { left: String(standing.left) }),
    untilEpochMs: monthStart(next),
    ...nearly,
  }
}

/** [ALLOW-7] What pays for an open job, when it is nearly spent. */
export function nearlySpentFor(
  books: Books,
  { id, state }: Pick<Job, 'id' | 'state'>,
): Pick<JobSummary, 'allowance'> {
  const document = state.kind === 'ended' ? undefined : documentNow(books.view, id)
  const allowance = document && allowanceRow(books, document)
  return allowance?.nearlySpent ? { allowance } : {}
}

/** The same in a list. What pays for several jobs is added up once. */
export function withNearlySpent(books: Books, jobs: readonly JobSummary[]): readonly JobSummary[] {
  if (!books.self.people) return jobs
  const told = new Map<string, Pick<JobSummary, 'allowance'>>()
  return jobs.map((summary) => {
    const job = books.view.get('jobs', summary.job)
    const document = job && documentNow(books.view, job.id)
    if (!document || job.state.kind === 'ended') return summary
    const payer = JSON.stringify([document.user, document.project, document.allocation])
    const known = told.get(payer) ?? nearlySpentFor(books, job)
    told.set(payer, known)
    return { ...summary, ...known }
  })
}

/**
 * [SLICE-4] This month's figures of a project that another site pays. Slices end at other times
 * than months, so `spent` comes from the sums that `gridnode report` shows.
 */
function slicesRow(
  { self, view, now }: Books,
  project: string,
  leftOfUser: bigint | undefined,
): AllowanceRow {
  const month = monthOf(now)
  const all = [...view.entries('ledgerGrants')]
    .map(([, grant]) => grant)
    .filter((grant) => grant.grantee === self.site && isSameProject(grant.name, project))
  const slices = withoutResting(
    view,
    all.filter(({ untilEpochMs }) => untilEpochMs > now),
  )
  const stranded = strandedHolds(view, self.site)
  const free = total(slices.map(freeOf))
  const held =
    total(all.map((grant) => grant.held)) -
    total(all.flatMap(({ sid }) => stranded.get(sid) ?? []).map(({ amount }) => amount))
  let spent = 0n
  for (const [, used] of view.entries('usageMonths')) {
    const isOurs = used.slice && used.month === month && used.home === self.site
    if (isOurs && isSameProject(used.project, project)) spent += used.amount
  }
  const left = leftOfUser !== undefined && leftOfUser < free ? leftOfUser : free
  return {
    project,
    of: self.people!.projects.get(project)!.of!,
    period: 'month',
    beyond: 'stop',
    gets: String(spent + held + free),
    spent: String(spent),
    held: String(held),
    left: String(left),
    untilEpochMs:
      slices.length === 0
        ? monthStart(monthAfter(month))
        : Math.max(...slices.map(({ untilEpochMs }) => untilEpochMs)),
  }
}

function total(amounts: readonly bigint[]): bigint {
  return amounts.reduce((sum, amount) => sum + amount, 0n)
}
