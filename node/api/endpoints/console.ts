// Local API endpoints for the web console.

import { parseStateFilter, stateFilters } from '../../../protocol/api/state-filter.ts'
import { clip } from '../../../protocol/base/clip.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { hex, integer, record, text } from '../../../protocol/base/shape.ts'
import { readLogin } from '../../../protocol/rules/jobs/users/login.ts'
import { ledgerHead } from '../../../protocol/rules/ledger/tables.ts'
import { checkSigner, sessionOf } from '../../http/caller.ts'
import {
  booleanParam,
  atMost,
  count,
  json,
  noParams,
  note,
  oneOf,
  optional,
  query,
  stringParam,
} from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { stagingRefusal } from '../../loop/refusals.ts'
import { viewOf } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'
import { readPreferences, setPreference } from '../../users/preferences.ts'
import { missingBrowserVouches } from '../../users/task-entry.ts'
import { jobKinds, jobSorts } from '../../views/jobs/cached-lists.ts'
import {
  allJobsOf,
  jobsPageWithOlder,
  jobValues,
  logLines,
  logPart,
} from '../../views/jobs/console-views.ts'
import type { JobFilter } from '../../views/jobs/job-filter.ts'
import { resultsPage } from '../../views/jobs/job-results.ts'
import { jobsCsv } from '../../views/jobs/jobs-csv.ts'
import { taskMap } from '../../views/jobs/task-map.ts'
import { asSeen, maySee, seesOnlyOwn, type Reader } from '../../views/jobs/visibility.ts'
import { marketDays, marketSitesMax, marketView } from '../../views/site/market-view.ts'
import { drainPreview, queuePage } from '../../views/site/queue-view.ts'
import { changeCursor, nextChanges } from '../changed-jobs.ts'
import { logPartsOf } from '../job-requests.ts'
import { selectTask } from '../request-target.ts'
import { endpoint, logParams, ofAllJobs, ofJob, readerOf } from './endpoint.ts'

const waitSecondsMax = 25
const twoDaysMs = 172_800_000
const forDownload = /^\/v1\/(jobs\/[0-9a-f]{4,12}\/|view\/(jobs\/csv|ledger\/export)(\?|$))/
/** Maximum number of result files in one response. */
const filesMax = 200
const printable = /^[^\u0000-\u001f\u007f]*$/

const rowsMax = 100
const filterBytesMax = 400
const anyOf = optional(
  `as comma-separated values of at most ${filterBytesMax} bytes`,
  atMost(filterBytesMax),
)
const anyState = optional(
  `as one or more of ${stateFilters.join(', ')}, comma-separated`,
  (states) =>
    states.split(',').every((one) => parseStateFilter(one) === one) ? states : undefined,
)

/** Job filters. A field name selects matching jobs; with a leading `-` it excludes them. */
const jobFilter = {
  type: oneOf(['batch', 'rental'], undefined),
  state: anyState,
  site: anyOf,
  queue: anyOf,
  project: anyOf,
  name: anyOf,
  user: anyOf,
  '-type': oneOf(['batch', 'rental'], undefined),
  '-state': anyState,
  '-site': anyOf,
  '-queue': anyOf,
  '-project': anyOf,
  '-name': anyOf,
  '-user': anyOf,
} satisfies Readonly<Record<keyof JobFilter, unknown>>

const whose = oneOf(['own', 'all'], 'own')
/** `like` matches a substring of the name, or the entire name with the wildcards * and ?. */
const whichJobs = {
  ...jobFilter,
  kind: oneOf(jobKinds, undefined),
  like: stringParam,
  whose,
  sort: oneOf(jobSorts, undefined),
}

/** Returns the key of the user whose jobs are shown, or undefined for all users. */
function seenBy(whose: 'own' | 'all', reader: Reader): string | undefined {
  if (reader === 'unrestricted') return undefined
  const { key } = reader
  return whose === 'all' && !seesOnlyOwn(reader) ? undefined : key
}

const offset = count({ min: 0, max: Number.MAX_SAFE_INTEGER, otherwise: 0 })
/** Parses an offset. A negative offset is relative to the end. */
function signedOffset(input: string | undefined, name: string): ReturnType<typeof offset> {
  if (!input?.startsWith('-')) return offset(input, name)
  const back = offset(input.slice(1), name)
  return back.ok ? ok(-back.value) : back
}

export const consoleEndpoints = [
  /** Starts a browser login with a note signed by the user (protocol/rules/jobs/users/login.ts). */
  endpoint(
    'POST /v1/logins',
    { socket: 'user', browser: 'none', remote: 'user' },
    note(limits.statementBytes),
    async ({ logins }, params, caller) => {
      if (caller.via === 'socket') return logins.begin(params.note, caller.isAdmin)
      const read = readLogin(params.note)
      if (!read.ok) return refused('malformed', `invalid login: ${read.refusal}`)
      const { viewer } = caller
      return checkSigner(viewer, read.value) ?? logins.begin(params.note, viewer.isAdmin)
    },
  ),

  endpoint(
    'GET /v1/view/door',
    { socket: 'user', browser: 'public', remote: 'public' },
    noParams,
    async ({ tables, self }) =>
      ok({
        site: self.site,
        federationName: ledgerHead(viewOf(tables))?.federationName ?? '',
        nowEpochMs: clock.now(),
      }),
  ),

  /**
   * Opens a session with a request signed by the browser's key
   * (protocol/rules/jobs/users/session-text.ts).
   */
  endpoint(
    'POST /v1/session',
    { socket: 'user', browser: 'public', remote: 'none' },
    json(
      record({
        key: hex({ bytes: 32 }),
        at: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
        code: text({ bytesMax: 64, pattern: printable }),
        about: text({ bytesMax: 100, pattern: printable }),
        signature: hex({ bytes: 64 }),
      }),
    ),
    async (node, params) => {
      const opened = await node.logins.open(params)
      if (!opened.ok) return opened
      const session = { ...opened.value, at: changeCursor(node) }
      return ok(
        session.isAuditor
          ? session
          : {
              ...session,
              choices: readPreferences(node.directory, session.user),
              missingVouches: missingBrowserVouches(node.tables, params.key),
            },
      )
    },
  ),

  /** Stores one of the user's console preferences. An empty value deletes it. */
  endpoint(
    'POST /v1/view/choices',
    { socket: 'none', browser: 'user', remote: 'none' },
    json(
      record({
        name: text({ bytesMax: 40, pattern: /^[a-z][a-z0-9 -]*$/ }),
        value: text({ bytesMax: 400, pattern: printable }),
      }),
    ),
    async ({ directory }, params, { viewer }) => {
      const done = setPreference(directory, viewer.user, params)
      return done.ok ? ok(undefined) : refused('too_large', done.refusal)
    },
  ),

  /**
   * Issues a single-use URL for a result or log, so that the browser can stream the download to
   * disk.
   */
  endpoint(
    'POST /v1/ticket',
    { socket: 'none', browser: 'login', remote: 'none' },
    json(
      record({
        path: text({ bytesMax: limits.pathBytes * 3 + 100, pattern: forDownload }),
      }),
    ),
    async ({ logins }, { path }, { viewer }) => logins.ticket(path, viewer),
  ),

  /** Waits for job changes after `since`. `pages` is the number of pages open in this browser. */
  endpoint(
    'GET /v1/view/changes',
    { socket: 'user', browser: 'login', remote: 'none' },
    query({
      since: stringParam,
      wait: count({ min: 0, max: waitSecondsMax, otherwise: 0 }),
      pages: count({ min: 1, max: 1_000, otherwise: 1 }),
    }),
    async (node, { since, wait, pages }, caller) => {
      const viewer = sessionOf(caller)
      if (viewer) node.metrics.pages.seen(viewer.key, pages)
      return ok(await nextChanges(node, { since, viewer, waitSeconds: wait }, caller.signal))
    },
  ),

  /** Defaults to this site and the last two days. */
  endpoint(
    'GET /v1/view/history',
    { socket: 'user', browser: 'login', remote: 'user' },
    query({
      site: stringParam,
      from: count({ min: 0, max: Number.MAX_SAFE_INTEGER, otherwise: undefined }),
      until: count({ min: 0, max: Number.MAX_SAFE_INTEGER, otherwise: Number.MAX_SAFE_INTEGER }),
    }),
    async ({ self, history }, { site = self.site, from, until }) => {
      const found = await history.read(site, from ?? clock.now() - twoDaysMs, until)
      return found
        ? ok(found)
        : refused('not_found', `no history recorded for '${clip(site, 64)}' yet`)
    },
  ),

  /** `sites` is a comma-separated list of at most six names. It defaults to this site. */
  endpoint(
    'GET /v1/view/market',
    { socket: 'user', browser: 'admin', remote: 'admin' },
    query({
      sites: stringParam,
      days: oneOf(marketDays, '2'),
      hours: count({ min: 1, max: 24, otherwise: undefined }),
    }),
    async (node, { sites = node.self.site, days, hours }) =>
      ok(
        await marketView(
          node,
          {
            sites: sites.split(',').slice(0, marketSitesMax),
            days: Number(days) as 2 | 14 | 90,
            hours,
          },
          clock.now(),
        ),
      ),
  ),

  endpoint(
    'GET /v1/view/today',
    { socket: 'user', browser: 'admin', remote: 'admin' },
    noParams,
    async ({ today }) => ok(await today()),
  ),

  /** Lists pending jobs in placement order. */
  endpoint(
    'GET /v1/view/queue',
    { socket: 'user', browser: 'admin', remote: 'admin' },
    noParams,
    ofAllJobs(async ({ tables, self }) => ok(queuePage(tables, self, clock.now())), 'control'),
  ),

  endpoint(
    'GET /v1/view/drain',
    { socket: 'user', browser: 'admin', remote: 'admin' },
    noParams,
    ofAllJobs(async ({ tables, self }) => ok(drainPreview(tables, self.site)), 'summary'),
  ),

  /** Reports payments between this site and each member in the last 30 days. */
  endpoint(
    'GET /v1/view/trade',
    { socket: 'user', browser: 'auditor', remote: 'admin' },
    noParams,
    async ({ trade }) => ok(await trade.summarize(clock.now())),
  ),

  endpoint(
    'GET /v1/view/jobs',
    { socket: 'user', browser: 'user', remote: 'user' },
    query({
      ...whichJobs,
      skip: offset,
      limit: count({ min: 1, max: rowsMax, otherwise: 50 }),
      until: count({ min: 0, max: Number.MAX_SAFE_INTEGER, otherwise: undefined }),
      /** Job ids from an earlier response. Their current state is returned. */
      shown: optional(`with at most ${rowsMax} complete job ids`, (ids) => {
        const named = ids.split(',')
        return named.length <= rowsMax && named.every((one) => /^[0-9a-f]{12}$/.test(one))
          ? named
          : undefined
      }),
    }),
    async (node, params, caller) => {
      const { tables } = node
      const reader = readerOf(node, caller)
      const { whose, kind, like, sort, skip, limit, until, shown, ...filter } = params
      const page = await jobsPageWithOlder(tables, {
        key: seenBy(whose, reader),
        kind,
        like,
        sort,
        skip,
        limit,
        until,
        filter,
        shown: shown?.filter((job) => maySee(tables, job, reader, 'summary')),
      })
      return ok({ ...page, rows: page.rows.map((job) => asSeen(tables, reader, job)) })
    },
  ),

  /** Exports all pages of `/v1/view/jobs` as CSV. */
  endpoint(
    'GET /v1/view/jobs/csv',
    { socket: 'user', browser: 'user', remote: 'user' },
    query(whichJobs),
    async (node, { whose, kind, like, sort, ...filter }, caller) => {
      const reader = readerOf(node, caller)
      const key = seenBy(whose, reader)
      const jobs = allJobsOf(node.tables, { key, kind, like, sort, filter })
      return ok({ sizeBytes: undefined, bytes: jobsCsv(node.tables, jobs, reader) })
    },
  ),

  endpoint(
    'GET /v1/view/jobs/values',
    { socket: 'user', browser: 'user', remote: 'user' },
    query({ whose }),
    async (node, params, caller) =>
      ok(jobValues(node.tables, seenBy(params.whose, readerOf(node, caller)))),
  ),

  endpoint(
    'GET /v1/view/jobs/:id/map',
    { socket: 'user', browser: 'user', remote: 'read' },
    query({
      fields: count({ min: 1, max: 1_000, otherwise: 240 }),
    }),
    ofJob(async ({ tables }, job, { fields }) => ok(taskMap(tables, job, fields)), 'summary'),
  ),

  endpoint(
    'GET /v1/view/jobs/:id/results',
    { socket: 'user', browser: 'user', remote: 'read' },
    query({
      from: count({ min: 0, max: limits.taskNumberMax, otherwise: 0 }),
    }),
    ofJob(
      async ({ tables, chunks }, job, { from }) =>
        resultsPage(tables, chunks, job, { from, filesMax }).then(ok, stagingRefusal),
      'contents',
    ),
  ),

  /**
   * Returns at most 256 KiB, waiting for new output if there is none. `from` = -N requests the last
   * N bytes.
   */
  endpoint(
    'GET /v1/view/jobs/:id/log',
    { socket: 'user', browser: 'user', remote: 'read' },
    query({
      ...logParams,
      from: signedOffset,
      count_lines: booleanParam,
      wait: count({ min: 0, max: waitSecondsMax, otherwise: 0 }),
    }),
    ofJob(async (node, job, { stream, from, wait, ...params }, { signal }) => {
      const task = selectTask(node.tables, job, params.task)
      if (!task.ok) return task
      const request = { job: job.id, task: task.value, stream, offset: from, waitSeconds: wait }
      const read = params.count_lines ? logLines : logPart
      return ok(await read(logPartsOf(node), request, signal))
    }, 'contents'),
  ),
]
