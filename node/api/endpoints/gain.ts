// The endpoints for the report on what the site gains from the federation.

import { clusterReportShape, clusterRunsMax, gainDaysMax } from '../../../protocol/api/gain.ts'
import { monthAfter, monthStart, parseMonth } from '../../../protocol/base/months.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { dayMs } from '../../../protocol/base/units.ts'
import { atMost, count, json, optional, query } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { clock } from '../../system/clock.ts'
import { provenName } from '../../views/jobs/visibility.ts'
import { endpoint, strictReaderOf } from './endpoint.ts'

const month = optional('as a month such as 2026-03', parseMonth)

export const gainEndpoints = [
  /** Both months are inclusive, and replace `days`. Whatever the site shows of jobs, users get only their own. */
  endpoint(
    'GET /v1/gain',
    { socket: 'user', browser: 'user', remote: 'user' },
    query({
      days: count({ min: 1, max: gainDaysMax, otherwise: 30 }),
      from: month,
      until: month,
      user: optional('as a user name', atMost(128)),
    }),
    async (node, { days, from, until, user }, caller) => {
      const reader = strictReaderOf(node, caller)
      const isLimited = reader !== 'unrestricted' && !reader.isAdmin
      const own =
        isLimited && (caller.via === 'socket' ? provenName(node.tables, reader) : reader.user)
      if (own === '') return refused('unproven', 'run gridnode account to prove your key')
      if (own && (user ?? own) !== own)
        return refused('not_admin', 'only an administrator can report on other users')
      const untilEpochMs = until ? monthStart(monthAfter(until)) - 1 : clock.now()
      const fromEpochMs = from ? monthStart(from) : untilEpochMs - (days - 1) * dayMs
      return ok(await node.gain.read({ fromEpochMs, untilEpochMs, user: own || user }))
    },
  ),

  /** [GAIN-3] The admin log has the service's first report of stays instead. */
  endpoint(
    'PUT /v1/native-jobs/runs',
    { socket: 'admin', browser: 'none', remote: 'local', log: () => [] },
    json(clusterReportShape, 1_024 * clusterRunsMax),
    async ({ gain }, report) => ok(await gain.noteReport(report).then(() => undefined)),
  ),
]
