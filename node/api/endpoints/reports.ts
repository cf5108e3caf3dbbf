// Local API endpoints for usage and cost: monthly reports, and a user's remaining allowance.

import {
  parseSplit,
  reportGroups,
  reportOf,
  reportScopes,
  restOf,
} from '../../../protocol/accounting/report.ts'
import { compareBytes } from '../../../protocol/base/ids.ts'
import { monthOf, parseMonth } from '../../../protocol/base/months.ts'
import { ok, refuse } from '../../../protocol/base/outcome.ts'
import { payerNames } from '../../../protocol/machine/model/payers.ts'
import { outOfScope, viewerOf, type Caller } from '../../http/caller.ts'
import { noParams, oneOf, query, required, stringParam } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { get, sorted, viewOf } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'
import { provenName, seesOnlyOwn } from '../../views/jobs/visibility.ts'
import { spentDays } from '../../views/site/daily-spending.ts'
import { heldAndCostliest } from '../../views/site/spending-view.ts'
import { firstMonthOfJobs, jobUsageFor } from '../ledger/job-usage-records.ts'
import { sumsResponse } from '../ledger/sums-response.ts'
import { uncountedCharges } from '../ledger/uncounted-charges.ts'
import type { Services } from '../services.ts'
import { endpoint, readerOf } from './endpoint.ts'
import { projectEndpoints, visibleProjects } from './projects.ts'

const month = required('as a month such as 2026-03', parseMonth)
/** The number of an archived job costs a synchronous read. */
const numberedRowsMax = 1_000

export const reportEndpoints = [
  ...projectEndpoints,

  /**
   * Both months are inclusive. `by` lists the grouping columns; `home` to `queue` are exact-match
   * filters.
   */
  endpoint(
    'GET /v1/report',
    { socket: 'user', browser: 'user', remote: 'read' },
    query({
      from: month,
      until: month,
      scope: oneOf(reportScopes, 'own'),
      by: required(`as one or more of ${reportGroups.join()}`, parseSplit),
      home: stringParam,
      site: stringParam,
      user: stringParam,
      project: stringParam,
      queue: stringParam,
    }),
    async (node, { from, until, scope, by, ...filters }, caller) => {
      const { tables, self } = node
      // A report includes the user's other jobs.
      const token = viewerOf(caller)?.token
      if (token?.scope === 'submit') return refuse(outOfScope(token))
      const usage = await visibleUsage(node, caller, scope === 'own' ? filters.project : undefined)
      const isAll = usage === 'all'
      if (!isAll && usage.user === '') {
        return refused('unproven', 'run gridnode account to prove your key')
      }
      if (!isAll && (scope !== 'own' || (filters.user ?? usage.user) !== usage.user)) {
        return refused(
          'not_admin',
          'only an administrator can report on all users: gridnode open --admin',
        )
      }
      const only = isAll ? filters : { ...filters, user: usage.user }
      const isByJob = by.includes('job')
      if (isByJob && scope !== 'own') {
        return refused(
          'malformed',
          "a report by job covers only this site's jobs; for guest jobs, run 'gridnode billing invoice'",
        )
      }
      const months = [
        ...(await uncountedCharges(node)),
        ...sorted(tables, 'usageMonths').map(([, record]) => record),
      ].toSorted((a, b) => compareBytes(a.month, b.month))
      const first = months[0]?.month
      const known = first === undefined ? undefined : { from: first, until: monthOf(clock.now()) }
      const projects = payerNames({ self, view: viewOf(tables) }, 'project')
      const selection = { us: self.site, scope, from, until, only, known, projects }
      const records = isByJob ? await jobUsageFor(tables, selection) : months
      const report = reportOf(records, { ...selection, by })
      if (!report.ok) {
        return refused(
          'too_large',
          `more than ${report.refusal.max} rows; choose a shorter period, ` +
            (isByJob ? 'one user or one project' : 'or group by fewer columns'),
        )
      }
      const { rows, total } = report.value
      const all = isByJob ? reportOf(months, { ...selection, by: [] }) : report
      const unlisted = all.ok ? restOf(all.value.total, total) : undefined
      const since = isByJob ? await firstMonthOfJobs(tables) : first
      const numbers = rows
        .slice(0, isByJob ? numberedRowsMax : 0)
        .map(({ of }) => get(tables, 'jobs', of[report.value.by.indexOf('job')]!)?.number)
      return ok({
        site: self.site,
        scope,
        by: report.value.by,
        rows: rows.map(({ of, ran, ...sums }, at) => ({
          of,
          ...(numbers[at] !== undefined && { number: numbers[at] }),
          ...sumsResponse(sums),
          ...(ran && { ran }),
        })),
        total: sumsResponse(total),
        ...(unlisted && { unlisted: sumsResponse(unlisted) }),
        ...(since !== undefined && { since }),
      })
    },
  ),

  /** Returns the usage and allowances of the logged-in user. */
  endpoint(
    'GET /v1/view/money',
    { socket: 'none', browser: 'user', remote: 'none' },
    noParams,
    async ({ tables, users }, _, { viewer }) => {
      const { allowances } = await users.account(viewer.user)
      const { user, key } = viewer
      return ok({
        user,
        allowances,
        ...heldAndCostliest(tables, key),
        ...spentDays(tables, { user, now: clock.now() }),
      })
    },
  ),
]

/**
 * Returns whose usage the caller may see in a report, which may be limited to `project`. `user` is
 * '' if the caller's name is not verified.
 */
async function visibleUsage(
  node: Services,
  caller: Caller,
  project: string | undefined,
): Promise<'all' | { readonly user: string }> {
  switch (caller.via) {
    case 'socket':
    case 'remote': {
      // For commands, usage has the same visibility as the job list.
      const reader = readerOf(node, caller)
      if (!seesOnlyOwn(reader)) return 'all'
      return { user: caller.via === 'remote' ? reader.user : provenName(node.tables, reader) }
    }
    case 'browser': {
      const { isAdmin, user, others } = caller.viewer
      if (isAdmin) return 'all'
      if (project === undefined || others === 'none') return { user }
      const visible = await visibleProjects(node, caller, project)
      return visible.ok && visible.value.projects.length > 0 ? 'all' : { user }
    }
    case 'anonymous':
      return { user: '' }
  }
}
