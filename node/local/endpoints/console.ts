// The endpoints of the local API that the web console has for itself, and which of all endpoints a
// browser may ask: each by its route, and no other.

import { clip } from '../../../protocol/base/clip.ts'
import { hex, integer, record, text } from '../../../protocol/base/shape.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { ledgerHead } from '../../../protocol/rules/ledger/tables.ts'
import type {
  ChangesAnswer, DoorAnswer, DrainPreview, HistoryAnswer, JobValues, JobsPage, LogPart,
  LoginAnswer, MarketAnswer, QueuePage, ResultsPage, SessionAnswer, TaskMap, TicketAnswer,
  TodayAnswer, TradeAnswer,
} from '../../http/api/console.ts'
import { jobStates } from '../../http/api/jobs.ts'
import type { FileStream } from '../../http/endpoint.ts'
import {
  atMost, count, json, note, nothing, oneOf, optional, query, words,
} from '../../http/question.ts'
import type { Reply } from '../../http/refusal.ts'
import { refused } from '../../http/refusal.ts'
import { viewOf } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'
import { nextChanges, placeNow } from '../changed-jobs.ts'
import { choicesOf, choose } from '../choices.ts'
import { jobValues, jobsInOrder, jobsPage, logPart } from '../jobs/console-views.ts'
import { logPartsOf, taskMeant } from '../job-requests.ts'
import { resultsPage } from '../jobs/job-results.ts'
import { jobsCsv } from '../jobs-csv.ts'
import { marketDays, marketSitesMax, marketView } from '../market-view.ts'
import { drainPreview, queuePage } from '../queue-view.ts'
import { stagingRefusal } from '../refusals.ts'
import type { JobFilter } from '../jobs/job-filter.ts'
import { jobKinds, jobSorts } from '../jobs/kept-lists.ts'
import { taskMap } from '../jobs/task-map.ts'
import type { Reader } from '../readers.ts'
import { asSeen, maySee, readerOf, seesOnlyOwn } from '../readers.ts'
import { endpoint, ofJob, whyHidden, whyNotAdmin } from './endpoint.ts'

export type Audience = 'anybody' | 'all' | 'user' | 'auditor' | 'admin'

/**
 * `anybody`: without a login; `all`: with one; `user`: not for auditors; `auditor`: for them and
 * the administrator. A route that is not here is not there for browsers.
 */
export const forBrowsers: Readonly<Record<string, Audience>> = {
  'GET /v1/view/door': 'anybody',
  'POST /v1/session': 'anybody',
  'POST /v1/ticket': 'all',
  'GET /v1/info': 'all',
  'GET /v1/offers': 'all',
  'GET /v1/prices': 'all',
  'GET /v1/federation': 'all',
  'GET /v1/ledger': 'all',
  'GET /v1/ledger/entries': 'all',
  'GET /v1/ledger/notes': 'all',
  'GET /v1/view/ledger': 'all',
  'GET /v1/view/ledger/hold': 'all',
  'GET /v1/view/ledger/proof': 'all',
  'GET /v1/view/ledger/export': 'all',
  'GET /v1/ledger/receipt': 'all',
  'GET /v1/billing': 'all',
  'GET /v1/evidence': 'all',
  'GET /v1/evidence/:hash': 'all',
  'GET /v1/sites/:site/pair': 'all',
  'GET /v1/sites/:site/log': 'all',
  'GET /v1/report': 'user',
  'GET /v1/view/money': 'user',
  'GET /v1/view/account': 'user',
  'POST /v1/view/account': 'user',
  'GET /v1/view/changes': 'all',
  'POST /v1/view/choices': 'user',
  'GET /v1/view/notices': 'user',
  'POST /v1/view/notices': 'user',
  'GET /v1/view/history': 'all',
  'GET /v1/view/promises': 'all',
  'GET /v1/view/jobs': 'user',
  'GET /v1/view/jobs/csv': 'user',
  'GET /v1/view/jobs/values': 'user',
  'GET /v1/view/jobs/:id/map': 'user',
  'GET /v1/view/jobs/:id/tasks': 'user',
  'GET /v1/view/jobs/:id/log': 'user',
  'POST /v1/view/jobs/:id/order': 'user',
  'GET /v1/view/jobs/:id/again': 'user',
  'POST /v1/view/draft': 'user',
  'GET /v1/view/templates': 'user',
  'GET /v1/view/template': 'user',
  'POST /v1/view/templates': 'user',
  'POST /v1/view/tree': 'user',
  'POST /v1/chunks/missing': 'user',
  'PUT /v1/chunks': 'user',
  'PUT /v1/chunks/:hash': 'user',
  'POST /v1/quotes': 'user',
  'POST /v1/jobs': 'user',
  'GET /v1/jobs/:id': 'user',
  'GET /v1/jobs/:id/why': 'user',
  'GET /v1/jobs/:id/log': 'user',
  'GET /v1/view/jobs/:id/results': 'user',
  'GET /v1/jobs/:id/results/file': 'user',
  'GET /v1/jobs/:id/results/all': 'user',
  'GET /v1/health': 'admin',
  'GET /v1/peers': 'auditor',
  'GET /v1/ledger/open': 'auditor',
  'GET /v1/view/trade': 'auditor',
  'POST /v1/view/ledger/draft': 'admin',
  'POST /v1/ledger/word': 'admin',
  'POST /v1/credit': 'admin',
  'GET /v1/view/market': 'admin',
  'GET /v1/view/today': 'admin',
  'GET /v1/view/queue': 'admin',
  'GET /v1/view/drain': 'admin',
  'GET /v1/acts': 'admin',
  'POST /v1/drain': 'admin',
  'POST /v1/invites': 'admin',
  'POST /v1/reload': 'admin',
}

const waitSecondsMax = 25
const twoDaysMs = 172_800_000
const forDownload = /^\/v1\/(jobs\/[0-9a-f]{4,12}\/|view\/(jobs\/csv|ledger\/export)(\?|$))/
/** Of results that one answer names. */
const filesMax = 200
const printable = /^[^\u0000-\u001f\u007f]*$/

const rowsMax = 100
const filterBytesMax = 400
const anyOf = optional(
  `with at most ${filterBytesMax} bytes, commas between values`, atMost(filterBytesMax))
const anyState = optional(`as ${jobStates.join(', ')}, or several with commas`, (states) =>
  states.split(',').every((one) => jobStates.some((state) => state === one)) ? states : undefined)

/** What is chosen by a field alone, and with `-` before it what is left out. */
const jobFilter = {
  'state': anyState, 'site': anyOf, 'queue': anyOf, 'project': anyOf, 'name': anyOf, 'user': anyOf,
  '-state': anyState, '-site': anyOf, '-queue': anyOf, '-project': anyOf, '-name': anyOf,
  '-user': anyOf,
} satisfies Readonly<Record<keyof JobFilter, unknown>>

const whose = oneOf(['own', 'all'], 'own')
/** `like`: a part of the name, or all of it with * and ?. */
const whichJobs = {
  ...jobFilter,
  kind: oneOf(jobKinds, undefined),
  like: words,
  whose,
  sort: oneOf(jobSorts, undefined),
}

/** The key of the person whose jobs are shown; undefined: those of all. */
function seenBy(whose: 'own' | 'all', reader: Reader | undefined): string | undefined {
  return whose === 'all' && !seesOnlyOwn(reader) ? undefined : reader?.key
}

const offset = count({ min: 0, max: Number.MAX_SAFE_INTEGER, otherwise: 0 })
/** A negative one counts from the end. */
function fromEither(came: string | undefined, name: string): ReturnType<typeof offset> {
  if (!came?.startsWith('-')) return offset(came, name)
  const back = offset(came.slice(1), name)
  return back.ok ? ok(-back.value) : back
}

export const consoleEndpoints = [
  /** A user lets a browser in, by a signed note (protocol/rules/jobs/login.ts). */
  endpoint('POST /v1/logins', 'user', note(limits.statementBytes),
    async ({ logins }, asked, { isAdmin }): Reply<LoginAnswer> =>
      logins.begin(asked.note, isAdmin)),

  endpoint('GET /v1/view/door', 'user', nothing, async ({ tables, self }): Reply<DoorAnswer> => ok({
    site: self.site,
    federationName: ledgerHead(viewOf(tables))?.federationName ?? '',
    nowEpochMs: clock.now(),
  })),

  /** Signed by the browser's key (protocol/rules/jobs/session-text.ts). */
  endpoint('POST /v1/session', 'user', json(record({
    key: hex({ bytes: 32 }),
    at: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
    code: text({ bytesMax: 64, pattern: printable }),
    about: text({ bytesMax: 100, pattern: printable }),
    signature: hex({ bytes: 64 }),
  })), async (node, asked): Reply<SessionAnswer> => {
    const opened = await node.logins.open(asked)
    if (!opened.ok) return opened
    const session = { ...opened.value, at: placeNow(node) }
    return ok(session.isAuditor ? session
      : { ...session, choices: choicesOf(node.directory, session.user) })
  }),

  /** Keeps how the person wants the console to look; an empty value takes a choice back. */
  endpoint('POST /v1/view/choices', 'user', json(record({
    name: text({ bytesMax: 40, pattern: /^[a-z][a-z0-9 -]*$/ }),
    value: text({ bytesMax: 400, pattern: printable }),
  })), async ({ directory }, asked, { viewer }): Reply<undefined> => {
    if (!viewer) return refused('no_login', 'for browsers')
    const done = choose(directory, viewer.user, asked)
    return done.ok ? ok(undefined) : refused('too_large', done.refusal)
  }),

  /** An address for one download of a result or a log, which a browser saves as it comes. */
  endpoint('POST /v1/ticket', 'user', json(record({
    path: text({ bytesMax: limits.pathBytes * 3 + 100, pattern: forDownload }),
  })), async ({ logins }, { path }, { viewer }): Reply<TicketAnswer> =>
    viewer ? logins.ticket(path, viewer) : refused('no_login', 'this is for browsers')),

  /** Waits for changes of jobs after `since`. `pages`: how many this browser shows. */
  endpoint('GET /v1/view/changes', 'user', query({
    since: words,
    wait: count({ min: 0, max: waitSecondsMax, otherwise: 0 }),
    pages: count({ min: 1, max: 1_000, otherwise: 1 }),
  }), async (node, { since, wait, pages }, { signal, viewer }): Reply<ChangesAnswer> => {
    if (viewer) node.metrics.pages.seen(viewer.key, pages)
    return ok(await nextChanges(node, { since, viewer, waitSeconds: wait }, signal))
  }),

  /** Of this site when none is named; of the last two days when no time is. */
  endpoint('GET /v1/view/history', 'user', query({
    site: words,
    from: count({ min: 0, max: Number.MAX_SAFE_INTEGER, otherwise: undefined }),
    until: count({ min: 0, max: Number.MAX_SAFE_INTEGER, otherwise: Number.MAX_SAFE_INTEGER }),
  }), async ({ self, history }, { site = self.site, from, until }): Reply<HistoryAnswer> => {
    const found = await history.read(site, from ?? clock.now() - twoDaysMs, until)
    return found ? ok(found) : refused('not_found', `nothing is kept of '${clip(site, 64)}' yet`)
  }),

  /** `sites`: names with commas between them, at most six; this one when none is named. */
  endpoint('GET /v1/view/market', 'user', query({ sites: words, days: oneOf(marketDays, '2') }),
    async (node, { sites = node.self.site, days }): Reply<MarketAnswer> => ok(await marketView(
      node, { sites: sites.split(',').slice(0, marketSitesMax), days: Number(days) as 2 | 14 | 90 },
      clock.now()))),

  endpoint('GET /v1/view/today', 'user', nothing, async ({ today }): Reply<TodayAnswer> =>
    ok(await today())),

  /** Jobs that wait for a place, the next one first. */
  endpoint('GET /v1/view/queue', 'user', nothing, async (node, _, caller): Reply<QueuePage> =>
    whyNotAdmin(node, caller) ?? ok(queuePage(node.tables, node.self, clock.now()))),

  endpoint('GET /v1/view/drain', 'user', nothing, async (node, _, caller): Reply<DrainPreview> =>
    whyHidden(node, caller) ?? ok(drainPreview(node.tables, node.self.site))),

  /** What each member and this site have paid one another in the last 30 days. */
  endpoint('GET /v1/view/trade', 'user', nothing, async ({ trade }): Reply<TradeAnswer> =>
    ok(await trade.look(clock.now()))),

  endpoint('GET /v1/view/jobs', 'user', query({
    ...whichJobs,
    skip: count({ min: 0, max: Number.MAX_SAFE_INTEGER, otherwise: 0 }),
    limit: count({ min: 1, max: rowsMax, otherwise: 50 }),
    until: count({ min: 0, max: Number.MAX_SAFE_INTEGER, otherwise: undefined }),
    /** What was answered before: these jobs again, as they are now. */
    shown: optional(`with at most ${rowsMax} whole ids`, (ids) => {
      const named = ids.split(',')
      return named.length <= rowsMax && named.every((one) => /^[0-9a-f]{12}$/.test(one)) ? named
        : undefined
    }),
  }), async (node, asked, caller): Reply<JobsPage> => {
    const { tables } = node
    const reader = readerOf(node, caller)
    const { whose, kind, like, sort, skip, limit, until, shown, ...filter } = asked
    const page = jobsPage(tables, {
      key: seenBy(whose, reader), kind, like, sort, skip, limit, until, filter,
      shown: shown?.filter((job) => maySee(tables, job, reader, 'summary')),
    })
    return ok({ ...page, rows: page.rows.map((job) => asSeen(tables, reader, job)) })
  }),

  /** All that `/v1/view/jobs` would show on its pages, as CSV. */
  endpoint('GET /v1/view/jobs/csv', 'user', query(whichJobs),
    async (node, { whose, kind, like, sort, ...filter }, caller): Reply<FileStream> => {
      const reader = readerOf(node, caller)
      const key = seenBy(whose, reader)
      const jobs = jobsInOrder(node.tables, { key, kind, like, sort, filter })
      return ok({ sizeBytes: undefined, bytes: jobsCsv(node.tables, jobs, reader) })
    }),

  endpoint('GET /v1/view/jobs/values', 'user', query({ whose }),
    async (node, asked, caller): Reply<JobValues> =>
      ok(jobValues(node.tables, seenBy(asked.whose, readerOf(node, caller))))),

  endpoint('GET /v1/view/jobs/:id/map', 'user', query({
    fields: count({ min: 1, max: 1_000, otherwise: 240 }),
  }), ofJob(async ({ tables }, job, { fields }): Reply<TaskMap> =>
    ok(taskMap(tables, job, fields)), 'summary')),

  endpoint('GET /v1/view/jobs/:id/results', 'user', query({
    from: count({ min: 0, max: limits.taskNumberMax, otherwise: 0 }),
  }), ofJob(async ({ tables, chunks }, job, { from }): Reply<ResultsPage> =>
    resultsPage(tables, chunks, job, { from, filesMax }).then(ok, stagingRefusal),
  'contents')),

  /** At most 256 KiB; waits until the task writes more. `from` -N: the last N bytes at most. */
  endpoint('GET /v1/view/jobs/:id/log', 'user', query({
    task: count({ min: 0, max: limits.taskNumberMax, otherwise: undefined }),
    stream: oneOf(['stdout', 'stderr'], 'stdout'),
    from: fromEither,
    wait: count({ min: 0, max: waitSecondsMax, otherwise: 0 }),
  }), ofJob(async (node, job, { stream, from, wait, ...asked }, { signal }): Reply<LogPart> => {
    const task = taskMeant(node.tables, job, asked.task)
    if (!task.ok) return task
    const wanted = { job: job.id, task: task.value, stream, offset: from, waitSeconds: wait }
    return ok(await logPart(logPartsOf(node), wanted, signal))
  }, 'contents')),
]
