// Summarizes the allowance or project slices that pay for a job: the amounts spent, reserved and
// remaining.

import type { JobSummary } from '../../protocol/api/jobs.ts'
import { needsAttention, type AllowanceRow } from '../../protocol/api/users.ts'
import { monthAfter, monthOf, monthStart } from '../../protocol/base/months.ts'
import { strandedHolds, withoutSuspended } from '../../protocol/machine/home/users/allocations.ts'
import { allowanceFor, grantedToOthers } from '../../protocol/machine/home/users/allowances.ts'
import { termFor } from '../../protocol/machine/home/users/terms.ts'
import { documentNow } from '../../protocol/machine/model/current-job.ts'
import type { Job } from '../../protocol/machine/model/home-records.ts'
import { hasUserRules } from '../../protocol/machine/model/payers.ts'
import { slicedProject } from '../../protocol/rules/jobs/users/allowance.ts'
import { isSameProject } from '../../protocol/rules/jobs/users/project-name.ts'
import { periodOf } from '../../protocol/rules/jobs/users/slices.ts'
import { isOver } from '../../protocol/rules/jobs/users/term.ts'
import { freeOf } from '../../protocol/rules/ledger/tables.ts'

type AccountingContext = Parameters<typeof allowanceFor>[0]

export function allowanceRow(
  context: AccountingContext,
  job: Parameters<typeof allowanceFor>[1],
): AllowanceRow | undefined {
  const found = allowanceFor(context, job)
  const sliced = slicedProject(context.self.people, job)
  const { spent, gets: max } = found?.nearlySpent ?? {}
  const nearly =
    max === undefined ? {} : { nearlySpent: { spent: String(spent), gets: String(max) } }
  const dated = termFor(context, job)
  const term = dated && {
    term: { start: dated.term.start, end: dated.term.end, state: dated.state },
  }
  if (sliced !== undefined) {
    return {
      ...slicesRow(context, sliced, isOver(dated?.state) ? 0n : found?.standing.left),
      ...term,
      ...nearly,
    }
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
  const granted = grantedToOthers(context, found.payer)
  return {
    ...(isProject && { project: name }),
    gets: String(gets),
    period,
    beyond,
    spent: String(standing.spent - granted),
    held: String(standing.held),
    ...(granted > 0n && { granted: String(granted) }),
    ...(standing.left !== undefined && { left: String(standing.left) }),
    untilEpochMs: periodOf(found.payer.allowance, context.now).untilEpochMs,
    ...term,
    ...nearly,
  }
}

/** [ALLOW-7] Returns the allowance that pays for an open job, if it is nearly exhausted or inactive. */
export function nearlySpentFor(
  context: AccountingContext,
  { id, state }: Pick<Job, 'id' | 'state'>,
): Pick<JobSummary, 'allowance'> {
  const document = state.kind === 'ended' ? undefined : documentNow(context.view, id)
  const allowance = document && allowanceRow(context, document)
  return allowance && needsAttention(allowance) ? { allowance } : {}
}

/** Applies `nearlySpentFor` to a list, computing each payer's totals only once. */
export function withNearlySpent(
  context: AccountingContext,
  jobs: readonly JobSummary[],
): readonly JobSummary[] {
  if (!hasUserRules(context)) return jobs
  const byPayer = new Map<string, Pick<JobSummary, 'allowance'>>()
  return jobs.map((summary) => {
    const job = context.view.get('jobs', summary.job)
    const document = job && documentNow(context.view, job.id)
    if (!document || job.state.kind === 'ended') return summary
    const payer = JSON.stringify([document.user, document.project, document.allocation])
    const known = byPayer.get(payer) ?? nearlySpentFor(context, job)
    byPayer.set(payer, known)
    return { ...summary, ...known }
  })
}

/**
 * [SLICE-4] Returns this month's totals for a project funded by another site. Slices do not end on
 * month boundaries, so `spent` comes from the sums that `gridnode billing report` shows.
 */
function slicesRow(
  { self, view, now }: AccountingContext,
  project: string,
  leftOfUser: bigint | undefined,
): AllowanceRow {
  const month = monthOf(now)
  const all = [...view.entries('ledgerGrants')]
    .map(([, grant]) => grant)
    .filter((grant) => grant.grantee === self.site && isSameProject(grant.name, project))
  const slices = withoutSuspended(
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
