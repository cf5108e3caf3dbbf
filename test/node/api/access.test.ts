// Tests the access matrix of the local API: every route against every kind of caller, through the
// real listeners. A new route fails this test until it has a row.

import { once } from 'node:events'
import { request, type RequestOptions } from 'node:http'
import { join } from 'node:path'
import { duplexPair, type Duplex } from 'node:stream'
import { isDeepStrictEqual } from 'node:util'
import { endpoints } from '../../../node/api/endpoints/table.ts'
import type { Services } from '../../../node/api/services.ts'
import { openSessionRouter } from '../../../node/api/sessions.ts'
import { openSockets } from '../../../node/api/sockets.ts'
import type { Config } from '../../../node/config/config.ts'
import { openConsole } from '../../../node/console/listener.ts'
import { startMonitor } from '../../../node/http/monitor.ts'
import { refused, type ApiReason } from '../../../node/http/refusal.ts'
import { clock } from '../../../node/system/clock.ts'
import { createLogger } from '../../../node/system/logger.ts'
import type { Opened } from '../../../node/system/opened.ts'
import { reverseWord } from '../../../node/web/channel-frames.ts'
import { keyPairFromSeed, toHex } from '../../../protocol/base/crypto.ts'
import type { JobId, SiteName } from '../../../protocol/base/ids.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { userSignerName } from '../../../protocol/rules/jobs/job.ts'
import { signRequest } from '../../../protocol/rules/jobs/request.ts'
import { encodeFrame, parseFrame } from '../../../protocol/rules/jobs/session-frames.ts'
import { signCaller } from '../../../protocol/rules/jobs/users/caller.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('access to the local API')

// Each row lists the callers that have access, with `console.job_visibility = "summary"`. The job of `:id`
// belongs to the user who opened the browser sessions.
//
//   s  node.sock, unsigned          n  browser, not logged in
//   w  node.sock, the job's owner   u  browser, user
//   e  node.sock, a second user     r  browser, auditor
//   o  node.sock, an operator       a  browser, administrator
//   A  admin.sock                   m  metrics listener
const matrix = `
sweoA -ura -  GET /v1/info
sweoA ---a -  GET /v1/health
sweoA ---- -  GET /v1/metrics
sweoA ---- -  GET /v1/defaults
sweoA nura -  GET /v1/gateway
sweoA nura -  POST /v1/gateway/challenge
sweoA nura -  POST /v1/gateway/proof
----- nura -  GET /v1/tunnel
sweoA -u-a -  POST /v1/chunks/missing
sweoA -u-a -  PUT /v1/chunks
sweoA -u-a -  PUT /v1/chunks/:hash
sweoA -ura -  GET /v1/offers
sweoA -ura -  GET /v1/prices
sweoA -ura -  GET /v1/view/promises
sweoA --ra -  GET /v1/peers
----A ---a -  GET /v1/acts
----A ---- -  POST /v1/mail/test
----A ---- -  POST /v1/probe
----A ---- -  GET /v1/probe
----A ---- -  GET /v1/clock
----A ---- -  POST /v1/clock/confirm
----A ---- -  POST /v1/probe/cancel
----A ---- -  POST /v1/system
----A ---- -  GET /v1/system
----A ---- -  POST /v1/system/withdraw
----A ---a -  POST /v1/reload
----A ---- -  POST /v1/backup
----A ---- -  POST /v1/repair
----A ---a -  POST /v1/drain
----A ---a -  GET /v1/bids
sweoA ---- -  GET /v1/guests
----A ---a -  POST /v1/guests/end
----A ---a -  POST /v1/invites
----A ---a -  GET /v1/invites
----A ---a -  POST /v1/invites/revoke
----A ---a -  GET /v1/view/guests
----A ---a -  GET /v1/view/users
----A ---a -  GET /v1/view/user
-w--A ---- -  PUT /v1/jobs/:id/copy-back
-w--A ---- -  PUT /v1/jobs/:id/commits
-w--A ---- -  PUT /v1/jobs/:id/progress
-w--A ---- -  PUT /v1/jobs/:id/native
-w--A ---- -  PUT /v1/jobs/:id/stay
----A ---- -  PUT /v1/native-jobs/stays
----A ---a -  GET /v1/stays
----A ---- -  PUT /v1/native-jobs/runs
-weoA -u-a -  GET /v1/gain
sweoA ---- -  POST /v1/native-jobs
sweoA ---- -  POST /v1/native-jobs/arguments
sweoA ---- -  GET /v1/native-jobs
sweoA ---- -  GET /v1/native-jobs/task
sweoA ---- -  GET /v1/native-jobs/reads
sweoA -u-a -  POST /v1/jobs
sweoA ---- -  GET /v1/jobs
sweoA -u-a -  GET /v1/jobs/:id
sweoA -u-a -  GET /v1/view/jobs/:id/tasks
sweoA -u-a -  GET /v1/jobs/:id/why
sweoA ---- -  POST /v1/jobs/:id/cancel
sweoA ---- -  POST /v1/ask
sweoA ---- -  GET /v1/jobs/:id/session
sweoA ---- -  GET /v1/assignments
sweoA ---- -  GET /v1/jobs/:id/events
-w-oA -u-a -  GET /v1/jobs/:id/log
-w-oA ---- -  GET /v1/jobs/:id/log/lines
sweoA -u-a -  GET /v1/jobs/:id/metrics
-w-oA ---- -  GET /v1/jobs/:id/results
-w-oA -u-a -  GET /v1/jobs/:id/results/file
-w-oA -u-a -  GET /v1/jobs/:id/results/all
-w-oA ---- -  PUT /v1/jobs/:id/fetched
-w-oA ---- -  POST /v1/jobs/:id/results/files
sweoA ---- -  GET /v1/batch
sweoA ---- -  GET /v1/batch/changes
-w-oA ---- -  GET /v1/jobs/:id/lookups
-w-oA ---- -  GET /v1/jobs/:id/tree
-w-oA ---- -  GET /v1/jobs/:id/trees
-w-oA ---- -  GET /v1/jobs/:id/tree/file
sweoA ---- -  POST /v1/preflight
sweoA ---- -  POST /v1/preflight/mail
sweoA ---- -  POST /v1/preflight/share
sweoA ---- -  POST /v1/site-layers
sweoA -u-a -  POST /v1/quotes
sweoA -u-a -  POST /v1/quotes/rental
sweoA ---- -  GET /v1/quotes/:hash
sweoA ---- -  POST /v1/keys
sweoA ---- -  POST /v1/people/nonce
sweoA ---- -  POST /v1/people
----- -u-a -  GET /v1/view/account
----- -u-a -  POST /v1/view/account
----- -u-a -  GET /v1/view/tokens
----- -u-a -  POST /v1/view/tokens
----- -u-a -  GET /v1/view/notices
----- -u-a -  POST /v1/view/notices
----A ---- -  GET /v1/people
-we-A -u-a -  GET /v1/projects
----A ---- -  POST /v1/people/bind
----A ---a -  POST /v1/people/forget
----A ---a -  POST /v1/people/erase
sweoA -ura -  GET /v1/ledger
sweoA -ura -  GET /v1/ledger/entries
sweoA -ura -  GET /v1/view/ledger
sweoA -ura -  GET /v1/view/ledger/hold
sweoA -ura -  GET /v1/view/ledger/proof
sweoA -ura -  GET /v1/view/ledger/export
sweoA -ura -  GET /v1/ledger/notes
sweoA -ura -  GET /v1/ledger/receipt
----A ---- -  GET /v1/ledger/digest
----A ---- -  GET /v1/ledger/documents
----A ---- -  POST /v1/ledger/snapshot
----A ---- -  POST /v1/ledger/prune
----A ---- -  POST /v1/ledger/export
sweoA -ura -  GET /v1/sites/:site/pair
sweoA -ura -  GET /v1/sites/:site/log
sweoA -ura -  GET /v1/federation
----A ---- -  POST /v1/federation/policy
----A ---- -  POST /v1/federation/grants
sweoA -ura -  GET /v1/evidence
sweoA -ura -  GET /v1/evidence/:hash
sweoA --ra -  GET /v1/ledger/open
----A ---a -  POST /v1/ledger/word
sweoA ---a -  POST /v1/view/ledger/draft
----A ---a -  POST /v1/credit
sweoA -u-a -  GET /v1/report
----- -u-a -  GET /v1/view/money
sweoA ---- -  POST /v1/logins
sweoA nura -  GET /v1/view/door
sweoA nura -  POST /v1/session
----- -u-a -  POST /v1/view/choices
----- nura -  GET /v1/sign-on
----- nura -  POST /v1/sign-on/start
----- nura -  POST /v1/sign-on/finish
----- -ura -  POST /v1/session/end
----A ---a -  POST /v1/links
----A ---a -  GET /v1/links
----A ---a -  POST /v1/links/revoke
----- -ura -  POST /v1/ticket
sweoA -ura -  GET /v1/view/changes
sweoA -ura -  GET /v1/view/history
sweoA ---a -  GET /v1/view/market
sweoA ---a -  GET /v1/view/today
---oA ---a -  GET /v1/view/queue
sweoA ---a -  GET /v1/view/drain
sweoA --ra -  GET /v1/view/trade
sweoA -u-a -  GET /v1/view/jobs
sweoA -u-a -  GET /v1/view/jobs/csv
sweoA -u-a -  GET /v1/view/jobs/values
sweoA -u-a -  GET /v1/view/jobs/:id/map
-w-oA -u-a -  GET /v1/view/jobs/:id/results
-w-oA -u-a -  GET /v1/view/jobs/:id/log
----- -u-a -  POST /v1/view/draft
sweoA -u-a -  POST /v1/view/tree
-w-oA -u-a -  GET /v1/view/jobs/:id/again
----- -u-a -  GET /v1/view/jobs/:id/inputs
----- -u-a -  POST /v1/view/jobs/:id/order
----- -u-a -  POST /v1/view/jobs/:id/peek
sweoA -u-a -  GET /v1/view/templates
sweoA -u-a -  GET /v1/view/template
----- -u-a -  POST /v1/view/templates
sweoA -ura -  GET /v1/billing
----A ---a -  POST /v1/refunds
----A ---a -  POST /v1/topups
----A ---a -  GET /v1/guests/blocked
----A ---a -  POST /v1/guests/block
----A ---a -  POST /v1/guests/unblock
----A ---- -  POST /v1/federation/retire
----A ---- -  POST /v1/federation/motions
----A ---a -  POST /v1/federation/vote
----A ---a -  POST /v1/federation/approve
----A ---- -  POST /v1/federation/reinstate
-we-A -u-a -  GET /v1/projects/homes
sweoA -u-a -  GET /v1/jobs/:id/tasks
----- ---- -  POST /v1/jobs/:id/hold
----- ---- -  POST /v1/jobs/:id/release
sweoA -u-a -  POST /v1/trees
----- -u-a -  GET /v1/account
----A ---a -  GET /v1/allocations
----A ---a -  PUT /v1/allocations
----A ---a -  POST /v1/allocations/remove
sweoA nura -  GET /v1/openapi.json
`
  .trim()
  .split('\n')

const site = 'a.example' as SiteName
const job = 'abcdef012345'
const pairOf = (user: string) => keyPairFromSeed(Buffer.from(user.padEnd(32, '.')))
const keyOf = (user: string): string => toHex(pairOf(user).publicKey)
const denials: readonly ApiReason[] = ['no_login', 'not_admin', 'not_owner', 'unproven']

type Others = 'all' | 'summary' | 'none'

/** Has only what access decisions read. A handler that needs more throws, after it was allowed. */
function daemonWith(others: Others, assignee?: string): Services {
  const assignments = [{ task: 1, user: assignee, key: keyOf('ada'), note: '' }]
  const rental = assignee && { rental: {}, state: { kind: 'open', assignments } }
  const tables = new Map<string, unknown>([
    ['jobs', new Map([[job, { id: job, user: 'ada', ...rental }]])],
    ['jobNotes', new Map([[job, { document: { key: keyOf('ada') } }]])],
    ['keys', new Map(['ada', 'eve'].map((user) => [keyOf(user), { user, state: 'good' }]))],
  ])
  const viewerOf = (role: string) => ({
    user: 'ada',
    key: keyOf('ada'),
    browser: '',
    isAdmin: role === 'admin',
    others,
    ...(role === 'auditor' && { isAuditor: true, others: 'none' }),
  })
  return {
    self: { site },
    networkKey: pairOf('site'),
    tables,
    logins: { others, viewerOf },
    metrics: { addListener: () => {} },
    users: { watchKey: () => () => {}, checkNotRevoked: () => undefined },
    requests: { isOperator: (key: string) => key === keyOf('olga') },
  } as unknown as Services
}

/** The routes that require a request signed by the browser's key, and the verb of that request. */
const signedByBrowser: Readonly<Record<string, object>> = {
  'POST /v1/view/account': { verb: 'account', job: '', keys: { remove: 'abcd' } },
  'POST /v1/view/jobs/:id/order': { verb: 'hold', job },
  'POST /v1/view/jobs/:id/peek': { verb: 'peek', job },
}

/** Replaces parsing with fixed parameters, and responds with 409 if the handler was allowed. */
function instrument(ctx: Context): void {
  for (const endpoint of endpoints) {
    const original = { ...endpoint }
    ctx.after(() => Object.assign(endpoint, original))
    const fields = signedByBrowser[`${endpoint.method} ${endpoint.path}`]
    const note =
      fields &&
      signRequest(
        {
          verb: 'status',
          job,
          user: 'ada',
          key: keyOf('ada'),
          home: site,
          via: site,
          at: clock.now(),
          nonce: '0'.repeat(32),
          ...fields,
        },
        { name: userSignerName('ada'), key: pairOf('ada') },
      )
    endpoint.read = () => ok({ id: job, scope: 'own', note })
    endpoint.handle = async (daemon, params, caller) => {
      const call = (on: Services) => original.handle(on, params, caller).catch(() => ok(undefined))
      const result = await call(daemon)
      if (result.ok) return refused('conflict', 'allowed')
      const { reason } = result.refusal
      // A hidden job gets the same response as a job that does not exist.
      const isHidden =
        endpoint.path.includes(':id') &&
        isDeepStrictEqual(result, await call({ ...daemon, tables: new Map() }))
      const isDenied = isHidden || fields !== undefined || denials.includes(reason)
      return isDenied ? result : refused('conflict', 'allowed')
    }
  }
}

function statusOf(options: RequestOptions): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    request(options, (response) => response.resume().on('end', () => resolve(response.statusCode)))
      .on('error', reject)
      .end()
  })
}

async function measure(ctx: Context, others: Others, assignee?: string): Promise<string[]> {
  const directory = ctx.tmp()
  const logger = createLogger({
    sink: { write: () => {} },
    level: 'error',
    readable: false,
    linesPerSecondMax: 1,
  })
  const add = (server: { stop(): Promise<void> }): unknown => {
    ctx.after(() => server.stop())
    return server
  }
  const config = {
    api: { socketMode: 0o660 },
    console: { socketMode: 0o600, url: '', frames: [], listen: 'off' },
    limits: { apiConnectionsMax: 64, consoleConnectionsMax: 64 },
  } as unknown as Config
  const parts = { directory, config, opened: { add } as unknown as Opened, logger }
  await openSockets(parts, daemonWith(others, assignee))
  await openConsole(parts, daemonWith(others, assignee))
  const monitor = await startMonitor({
    listen: { host: '127.0.0.1', port: 0 },
    token: () => undefined,
    logger,
    metrics: async () => ({ type: '', text: '' }),
    isAlive: () => true,
    isReady: () => true,
  })
  add(monitor)
  instrument(ctx)

  const socket = (name: string, headers = {}) => ({ socketPath: join(directory, name), headers })
  const browser = (role: string) => socket('console.sock', { 'x-gridnode-session': role })
  const rows: string[] = []
  for (const { method, path: pattern } of endpoints) {
    const path = pattern.replace(/:\w+/, job)
    const signed = (user: string) =>
      socket('node.sock', {
        'x-gridnode-caller': signCaller(user, pairOf(user), {
          target: `${method} ${path}`,
          nowMs: clock.now(),
        }),
      })
    const callers = {
      s: socket('node.sock'),
      w: signed('ada'),
      e: signed('eve'),
      o: signed('olga'),
      A: socket('admin.sock'),
      n: socket('console.sock'),
      u: browser('user'),
      r: browser('auditor'),
      a: browser('admin'),
      m: { host: '127.0.0.1', port: monitor.port },
    }
    const cells = await Promise.all(
      Object.entries(callers).map(async ([letter, options]) => {
        const status = await statusOf({ ...options, method, path })
        assert.ok([400, 401, 403, 404, 405, 409].includes(status ?? 0), `${path}: ${status}`)
        return status === 409 ? letter : '-'
      }),
    )
    rows.push(`${cells.join('').replace(/^(.{5})(.{4})/, '$1 $2 ')}  ${method} ${pattern}`)
  }
  return rows
}

t('each route allows exactly the callers that the access matrix lists for it', async (ctx) => {
  const rows = await measure(ctx, 'summary')
  assert.equal(
    rows.filter((row) => !matrix.includes(row)),
    [],
    'rows that the matrix lacks',
  )
  assert.equal(
    matrix.filter((row) => !rows.includes(row)),
    [],
    'rows without a route',
  )
})

t(
  "with console.job_visibility set to all, every user of the local socket can read other users' logs and results",
  async (ctx) => {
    const rows = await measure(ctx, 'all')
    assert.equal(
      rows.filter((row) => !matrix.includes(row)),
      [
        'sweoA ---- -  GET /v1/jobs/:id/trees',
        'sweoA ---- -  GET /v1/jobs/:id/lookups',
        'sweoA -u-a -  GET /v1/jobs/:id/log',
        'sweoA ---- -  GET /v1/jobs/:id/results',
        'sweoA -u-a -  GET /v1/jobs/:id/results/file',
        'sweoA -u-a -  GET /v1/jobs/:id/results/all',
        'sweoA ---- -  PUT /v1/jobs/:id/fetched',
        'sweoA ---- -  POST /v1/jobs/:id/results/files',
        'sweoA ---- -  GET /v1/jobs/:id/tree',
        'sweoA ---- -  GET /v1/jobs/:id/tree/file',
        'sweoA ---a -  GET /v1/view/queue',
        'sweoA -u-a -  GET /v1/view/jobs/:id/results',
        'sweoA -u-a -  GET /v1/view/jobs/:id/log',
        'sweoA ---- -  GET /v1/jobs/:id/log/lines',
      ],
    )
  },
)

t(
  'console.job_visibility = "none" hides jobs from all but their owner and operators',
  async (ctx) => {
    const rows = await measure(ctx, 'none')
    assert.equal(
      rows.filter((row) => !matrix.includes(row)),
      [
        '---oA ---- -  GET /v1/guests',
        '-w-oA -u-a -  GET /v1/jobs/:id',
        '-w-oA -u-a -  GET /v1/view/jobs/:id/tasks',
        '-w-oA -u-a -  GET /v1/jobs/:id/why',
        '-w-oA ---- -  POST /v1/jobs/:id/cancel',
        '-w-oA ---- -  GET /v1/jobs/:id/events',
        '-weoA -u-a -  GET /v1/report',
        '---oA ---a -  GET /v1/view/drain',
        '-w-oA -u-a -  GET /v1/view/jobs/:id/map',
        '-w-oA -u-a -  GET /v1/jobs/:id/metrics',
        '-w-oA -u-a -  GET /v1/jobs/:id/tasks',
      ],
    )
  },
)

t("[ASSIGN-1] an assignee sees a hidden rental's summary, and nothing else of it", async (ctx) => {
  const rows = await measure(ctx, 'none', 'eve')
  assert.equal(
    rows
      .filter((row) => row.includes('/jobs/:id') && row[2] === 'e')
      .map((row) => row.slice(1))
      .toSorted(),
    matrix
      .filter((row) => row.includes('/jobs/:id') && row[2] === 'e')
      .map((row) => row.slice(1))
      .toSorted(),
  )
})

// Any user can open the route of sessions. The signed request in the first frame decides.
t(
  '[PORT-4] [ASSIGN-1] only the owner and the assignee enter a task or forward its ports',
  async () => {
    const daemon = daemonWith('all', 'eve')
    const keys = {
      ada: { user: 'ada', state: 'good' },
      eve: { user: 'eve', state: 'good' },
      olga: { user: 'olga', state: 'good' },
      "ada's read token": { user: 'ada', token: { scope: 'read', active: 1 } },
      "ada's revoked key": { user: 'ada', state: 'revoked' },
      "eve's token": { user: 'eve', token: { scope: 'all', active: 1 } },
      "eve's browser": { user: 'eve', state: 'good', how: 'browser' },
      "eve's expired login": { user: 'eve', state: 'good', untilEpochMs: 1 },
    }
    const tables = new Map<string, unknown>([
      ...daemon.tables,
      ['jobNotes', new Map([[job, { document: { key: keyOf('ada'), tasks: '0-1' } }]])],
      ['keys', new Map(Object.entries(keys).map(([name, known]) => [keyOf(name), known]))],
      [
        'homeTasks',
        new Map(
          [0, 1].map((task) => [taskKey(job as JobId, task), { state: 'running', host: site }]),
        ),
      ],
    ])
    const router = openSessionRouter({
      ...daemon,
      loop: { tables },
      watchers: { watch: () => () => {} },
      streams: { onIncoming() {} },
      tasks: { serve: (stream: Duplex) => stream.write(encodeFrame({ kind: 'started' })) },
    } as never)
    const callers = Object.entries({ ...keys, 'an unregistered key': { user: 'eve' } })
    const nonce = '0'.repeat(32)
    const blank = { session: nonce, terminal: 0, rows: 0, columns: 0 }
    for (const kind of [
      { command: ['sh'] },
      { command: [], port: 8_888 },
      { command: [reverseWord], port: 8_786 },
    ]) {
      const admitted: string[] = []
      for (const [name, { user }] of callers) {
        for (const task of [0, 1]) {
          const route = { job, home: site, via: site, at: clock.now(), nonce }
          const note = signRequest(
            { verb: 'exec', user, key: keyOf(name), ...route, exec: { ...blank, ...kind, task } },
            { name: userSignerName(user), key: pairOf(name) },
          )
          const [client, server] = duplexPair()
          router.accept(server, { job, viewer: undefined })
          client.write(encodeFrame({ kind: 'request', note }))
          const [bytes] = (await once(client, 'data')) as [Buffer]
          if (assert.accepted(parseFrame(bytes)).kind === 'started')
            admitted.push(`${name} ${task}`)
          server.destroy()
        }
      }
      assert.equal(admitted, ['ada 0', 'ada 1', 'eve 1'], JSON.stringify(kind))
    }
  },
)
