// Tries every route of the endpoint table as every kind of remote caller, through the gateway of a
// real daemon. The jobs belong to ada. A new route fails the test until it can be called, and, if a
// token or an unauthenticated client can reach it, until it is listed here.

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { WebSocket } from 'ws'
import { endpoints } from '../../node/api/endpoints/table.ts'
import type { RemoteAccess } from '../../node/http/caller.ts'
import { sha256Hex, toHex } from '../../protocol/base/crypto.ts'
import { seal } from '../../protocol/base/envelope.ts'
import type { JobId, SiteName } from '../../protocol/base/ids.ts'
import { zeroMicrocredits } from '../../protocol/base/units.ts'
import { readJob, signJob, type JobDocument } from '../../protocol/rules/jobs/job.ts'
import {
  jobActions,
  jobQueries,
  signRequest,
  type JobRequest,
} from '../../protocol/rules/jobs/request.ts'
import { encodeFrame } from '../../protocol/rules/jobs/session-frames.ts'
import { signKeyRequest } from '../../protocol/rules/jobs/users/key-request.ts'
import { signLogin } from '../../protocol/rules/jobs/users/login.ts'
import { ended, jobOf, openFederation, untilJob } from '../e2e/federation.ts'
import { logOf, prepare, takeSnapshot } from '../e2e/jobs.ts'
import {
  identityOf,
  openCallers,
  type Call,
  type Caller,
  type Identity,
} from '../e2e/remote/callers.ts'
import type { Site } from '../e2e/site.ts'
import { sampleReport } from '../fixtures/copy-back-report.ts'
import { assert, eventually, suite } from '../harness.ts'
import { randomBytes } from '../seed.ts'

const t = suite('access control for remote callers')
const home = 'a.example' as SiteName
/** Appears in the script, arguments, variables, file names, files and output of ada's jobs. */
const secret = 'SECRET'
/** The name of those jobs, which other users see unless `console.job_visibility` is "none". */
const jobName = 'NAMED'

/** How a caller has authenticated. */
type Role = 'nobody' | 'read' | 'submit' | 'all' | 'allocations' | 'user' | 'admin'

const allowed: Readonly<Record<RemoteAccess, readonly Role[]>> = {
  public: ['nobody', 'read', 'submit', 'all', 'allocations', 'user', 'admin'],
  read: ['read', 'submit', 'all', 'user', 'admin'],
  submit: ['submit', 'all', 'user', 'admin'],
  user: ['user', 'admin'],
  allocations: ['allocations', 'admin'],
  admin: ['admin'],
  local: [],
  none: [],
}

/** The routes that need no login, and those that name a path or account on the daemon's machine. */
const listed = {
  public: `
    GET /v1/gateway, POST /v1/gateway/challenge, POST /v1/gateway/proof, GET /v1/view/door,
    GET /v1/openapi.json`,
  read: `
    GET /v1/info, GET /v1/offers, GET /v1/prices, GET /v1/view/promises, GET /v1/billing,
    GET /v1/defaults, GET /v1/view/templates, GET /v1/view/template, GET /v1/account,
    GET /v1/assignments, GET /v1/batch/changes,
    GET /v1/report, GET /v1/jobs, GET /v1/batch, POST /v1/ask, GET /v1/jobs/:id,
    GET /v1/jobs/:id/metrics, GET /v1/jobs/:id/lookups,
    GET /v1/jobs/:id/tasks, GET /v1/jobs/:id/why, GET /v1/jobs/:id/events, GET /v1/jobs/:id/log,
    GET /v1/jobs/:id/log/lines, GET /v1/jobs/:id/results, GET /v1/jobs/:id/results/file,
    POST /v1/jobs/:id/results/files, GET /v1/jobs/:id/results/all, GET /v1/jobs/:id/tree,
    GET /v1/jobs/:id/trees, GET /v1/jobs/:id/tree/file, PUT /v1/jobs/:id/fetched,
    GET /v1/view/jobs/:id/tasks, GET /v1/view/jobs/:id/map,
    GET /v1/view/jobs/:id/results, GET /v1/view/jobs/:id/log`,
  submit: `
    POST /v1/chunks/missing, PUT /v1/chunks, PUT /v1/chunks/:hash, POST /v1/trees,
    POST /v1/view/tree, POST /v1/preflight, POST /v1/preflight/mail, POST /v1/quotes,
    GET /v1/quotes/:hash, POST /v1/jobs, POST /v1/jobs/:id/cancel, POST /v1/jobs/:id/hold,
    POST /v1/jobs/:id/release, GET /v1/jobs/:id/session, POST /v1/quotes/rental,
    POST /v1/preflight/share, PUT /v1/jobs/:id/copy-back, PUT /v1/jobs/:id/native,
    PUT /v1/jobs/:id/commits, PUT /v1/jobs/:id/progress`,
  allocations: 'GET /v1/allocations, PUT /v1/allocations, POST /v1/allocations/remove',
  local: `
    POST /v1/backup, POST /v1/repair, POST /v1/ledger/export, POST /v1/ledger/prune, POST /v1/people,
    POST /v1/people/nonce, POST /v1/native-jobs, POST /v1/native-jobs/arguments,
    PUT /v1/native-jobs/stays, PUT /v1/native-jobs/runs`,
}

/** Routes for which the test has no valid request. None of their arguments selects a job. */
const withoutJob = `
  POST /v1/gateway/challenge, POST /v1/gateway/proof, GET /v1/view/template, PUT /v1/chunks,
  PUT /v1/chunks/:hash, POST /v1/preflight, POST /v1/quotes, GET /v1/ledger/receipt,
  GET /v1/projects/homes, POST /v1/site-layers,
  GET /v1/sites/:site/log, POST /v1/quotes/rental, POST /v1/preflight/share`

const routesIn = (text: string): string[] => text.trim().split(/,\s+/).toSorted()
const routeOf = ({ method, path }: { method: string; path: string }): string => `${method} ${path}`

let site: Site
let callers: ReturnType<typeof openCallers>
/** Her key on the daemon's machine, which signed her jobs. Others replay its notes. */
let ada: Identity
/** One job has failed and has results, and the other is running. */
const jobs = { ended: '', running: '' }
const inputs = { tree: '', chunk: sha256Hex(secret) }
let named: Readonly<Record<string, readonly [Role, ...Caller[]]>>

const caller = (name: string): Caller => named[name]!.at(-1) as Caller

t.before(async (ctx) => {
  const federation = await openFederation(ctx, {
    sites: [{ name: home, cores: 2 }],
    set: { 'tariff.core_hour': '"1 cr"' },
    isRemote: true,
  })
  site = federation.site(home)
  callers = openCallers(ctx, site)
  const { gridnode, login, token, signed, withHeaders, newKey } = callers
  ada = callers.local('ada')
  const cwd = ctx.tmp()
  writeFileSync(join(cwd, `${secret}.in`), secret)
  const script = `echo ${secret} $1 $V; echo ${secret} >&2; cp ${secret}.in ${secret}.out; sleep $2`
  writeFileSync(join(cwd, 'job.sh'), `#!/bin/sh\n${script}\n`)
  const options = `-q --name ${jobName} --walltime 30m --env V=${secret} --in ${secret}.in`
  const submit = (seconds: number): string => {
    const outputs = `--out ${secret}.out --out ${secret}.missing`
    return gridnode(
      'ada',
      `submit ${options} ${outputs} job.sh ${secret} ${seconds}`.split(' '),
      cwd,
    )
  }
  jobs.ended = submit(0)
  jobs.running = submit(1_700)
  const input = { path: `${secret}.in`, name: `${secret}.in`, from: cwd }
  inputs.tree = (await takeSnapshot([input])).treeHash

  const stranger = identityOf('ada', newKey('unknown'))
  const [expired, removed, loggedOut] = [
    token('ada', 'expired', '--may', 'all', '--for', '1s'),
    token('ada', 'removed', '--may', 'all'),
    login('ada', 'lost-laptop'),
  ]
  gridnode('ada', ['token', 'remove', 'removed'])
  gridnode('ada', ['account', 'keys', 'remove', loggedOut.key])
  const eve = login('eve', 'laptop')
  named = {
    unauthenticated: ['nobody', withHeaders(stranger, () => ({}))],
    'an unknown key': ['nobody', signed(stranger)],
    'a signature for a socket': ['nobody', signed(ada, '')],
    'an expired token': ['nobody', ...expired],
    'a removed token': ['nobody', ...removed],
    'a revoked login': ['nobody', loggedOut],
    'an auditor': ['nobody', ...(await callers.browser('ada', 'auditor'))],
    'a browser': ['nobody', ...(await callers.browser('ada', 'user'))],
    eve: ['user', eve],
    'eve, who signs as ada': ['user', signed(identityOf('ada', eve.signer.key))],
    "eve's read token": ['read', ...token('eve', 'read')],
    "eve's submit token": ['submit', ...token('eve', 'submit', '--may', 'submit')],
    "eve's all token": ['all', ...token('eve', 'all', '--may', 'all')],
    "ada's submit token": ['submit', ...token('ada', 'submit', '--may', 'submit')],
    "ada's portal token": ['allocations', ...token('ada', 'portal', '--scope', 'allocations')],
    "ada's read token": ['read', ...token('ada', 'read')],
    "ada's all token": ['all', ...token('ada', 'all', '--may', 'all')],
    ada: ['user', login('ada', 'ada-laptop')],
    'an administrator': ['admin', login('olga', 'olga-laptop', '--admin')],
  }
  await ended(site, jobs.ended)
  await untilJob(site, jobs.running, ({ tasks }) => tasks.running === 1)
  await eventually(async () => (await get(expired[0], '/v1/info')).code === 'no_login')
})

const get = (from: Caller, url: string) => from.send({ method: 'GET', url })
const post = (from: Caller, url: string, body: object | string) =>
  from.send({ method: 'POST', url, body: typeof body === 'string' ? body : JSON.stringify(body) })

function requestNote({ user, key, signer }: Identity, fields: Partial<JobRequest>): string {
  const nonce = toHex(randomBytes(16))
  const common = { verb: 'status', job: '', home, via: home, at: Date.now(), nonce } as const
  return signRequest({ ...common, user, key, ...fields }, signer)
}

function execFields(job: string): Partial<JobRequest> {
  const [session, command] = [toHex(randomBytes(16)), ['cat', `${secret}.in`]]
  const sizes = { terminal: 0, rows: 0, columns: 0 }
  return {
    verb: 'exec',
    job,
    exec: { session, task: 0, command, ...sizes },
  }
}

async function jobNote(owner: Identity, fields: Partial<JobDocument>): Promise<string> {
  const user = { name: owner.user, key: owner.signer.key }
  const { note } = await prepare({ script: '#!/bin/sh\ncat *.in *.out\n', user, budgetCredits: 10 })
  return signJob({ ...assert.accepted(readJob(note)).document, ...fields }, owner.signer).note
}

/**
 * Returns requests about ada's jobs, signed by each of `signers`.
 *
 * @param controls whether to include requests that would change a job
 */
function callsOf(
  endpoint: (typeof endpoints)[number],
  signers: readonly Identity[],
  controls: boolean,
): Call[] {
  const { method, path } = endpoint
  const month = new Date().toISOString().slice(0, 7)
  const all = Object.values(jobs)
  const asks = (signer: Identity): object[] =>
    [
      ...jobQueries.flatMap((verb) =>
        verb === 'list'
          ? { verb }
          : all.map((job) => (verb === 'exec' ? execFields(job) : { verb, job })),
      ),
      ...(controls ? jobActions : []).map((verb) => ({
        verb,
        job: jobs.running,
        signal: 'KILL' as const,
      })),
    ].flatMap((fields) =>
      [{}, { operator: 1 }].map((role) => {
        const args = fields.verb === 'peek' ? { path: `${secret}.in` } : {}
        return { site: home, note: requestNote(signer, { ...fields, ...role }), args }
      }),
    )
  const bodiesFor = (job: string): readonly (object | string)[] => {
    const isControl = /\/(cancel|hold|release)$/.test(path)
    if (isControl && !controls) return []
    const at = Date.now()
    switch (path) {
      case '/v1/ask':
        return signers.flatMap(asks)
      case '/v1/jobs/:id/cancel':
        return [
          {},
          ...signers.map(({ signer }) => seal('request', { verb: 'cancel', job, at }, signer).note),
        ]
      case '/v1/jobs/:id/results/files':
        return [{ paths: ['stdout'] }]
      case '/v1/jobs/:id/copy-back':
        return [sampleReport]
      case '/v1/jobs/:id/commits':
        return [{ tasks: [0] }]
      case '/v1/jobs/:id/native':
        return [{ checked: { task: 0 } }]
      case '/v1/jobs/:id/progress':
        return [{ phase: 'copying', bytes_done: 0, bytes_total: 0, ms: 0 }]
      case '/v1/chunks/missing':
        return [{ hashes: [inputs.tree, inputs.chunk] }]
      case '/v1/view/tree':
        return [{ files: [], directories: [], again: inputs.tree }]
      case '/v1/trees':
        return [{ files: [{ path: 'f', sizeBytes: secret.length, chunks: [inputs.chunk] }] }]
      case '/v1/jobs':
        return controls ? [{ script: '#!/bin/sh\ncat *\n', files: { tree: inputs.tree } }] : []
      case '/v1/keys':
        return signers.map(({ user, key, signer }) =>
          signKeyRequest({ user, key, site: home, at, action: { kind: 'list_tokens' } }, signer),
        )
      case '/v1/logins':
        return signers.map(({ user, key, signer }) =>
          signLogin({ user, key, site: home, code: sha256Hex(user), admin: 0, at }, signer),
        )
      default:
        return [{}]
    }
  }
  const queries: Record<string, string> = {
    '/v1/native-jobs/task': '?id=1',
    '/v1/jobs': '?state=all',
    '/v1/batch': '?state=all',
    '/v1/view/jobs': `?whose=all&shown=${all.join()}`,
    '/v1/view/jobs/csv': '?whose=all',
    '/v1/view/jobs/values': '?whose=all',
    '/v1/jobs/:id/results/file': '?path=stdout',
    '/v1/jobs/:id/tree/file': '?path=stdout',
    '/v1/jobs/:id/trees': '?tasks=0',
    '/v1/report': `?from=${month}&until=${month}&by=job`,
  }
  return (path.includes(':id') ? all : ['']).flatMap((job): Call[] => {
    const url = path.replace(':id', job).replace(':hash', inputs.chunk).replace(':site', home)
    if (method === 'GET') return [{ method, url: url + (queries[path] ?? '') }]
    return bodiesFor(job).map((body) => ({
      method,
      url,
      body: typeof body === 'string' ? body : JSON.stringify(body),
    }))
  })
}

/** Returns everything that a streamed session sends for this request. */
async function sessionOutput(from: Caller, signer: Identity): Promise<string> {
  const url = `/v1/jobs/${jobs.running}/session`
  const socket = new WebSocket(`wss://127.0.0.1:${callers.port}${url}`, {
    rejectUnauthorized: false,
    headers: from.headers({ method: 'GET', url }),
  })
  let text = ''
  const note = requestNote(signer, execFields(jobs.running))
  socket.on('open', () => socket.send(encodeFrame({ kind: 'request', note })))
  socket.on('message', (data: Buffer) => {
    text += data.toString()
    if (/"(refused|exit)"/.test(text)) socket.terminate()
  })
  // A refused handshake is an error.
  await once(socket, 'close').catch(() => undefined)
  return text
}

/**
 * Calls every route, and checks that the route's rule decides. Returns the responses by route, with
 * their base64 fields decoded.
 */
async function sweep(from: Caller, role: Role, controls: boolean): Promise<Map<string, string>> {
  const signers = [from, ada]
  const found = new Map<string, string>()
  for (const endpoint of endpoints) {
    const route = routeOf(endpoint)
    const { remote } = endpoint.access
    const isAllowed = allowed[remote].includes(role)
    // An administrator's requests would change the site, and are refused only as malformed.
    if (isAllowed && remote === 'admin' && endpoint.method !== 'GET') continue
    const calls = callsOf(endpoint, isAllowed ? signers : [ada], controls || !isAllowed)
    let texts = ''
    for (const call of isAllowed ? calls : calls.slice(0, 1)) {
      const { status, code, text } = await from.send(call, call.url.endsWith('/events'))
      assert.ok(status < 500, `${route}: ${text}`)
      if (isAllowed) assert.ok(code !== 'no_login' && code !== 'local_only', `${route}: ${text}`)
      else assert.ok(refusalsOf(remote, role).includes(code), `${route} as ${role}: ${text}`)
      const decoded = [...text.matchAll(/"(?:bytes|output)":"([^"]+)"/g)].map(([, base64]) =>
        Buffer.from(base64!, 'base64').toString(),
      )
      texts += [text, ...decoded].join('\n')
    }
    if (endpoint.path.endsWith('/session') && endpoint.path.includes(':id')) {
      for (const signer of signers) texts += await sessionOutput(from, signer)
    }
    found.set(route, texts)
  }
  return found
}

function refusalsOf(remote: RemoteAccess, role: Role): readonly string[] {
  if (remote === 'none') return ['not_found', 'method_not_allowed']
  if (role === 'nobody') return ['no_login', 'bad_signature']
  if (remote === 'local') return ['local_only']
  return role === 'user' ? ['not_admin'] : ['not_allowed']
}

function routesWith(responses: ReadonlyMap<string, string>, needle: string): string[] {
  return [...responses].flatMap(([route, text]) => (text.includes(needle) ? route : []))
}

t(
  '[GATE-2] only the expected routes need no login, and only the expected ones are local-only',
  () => {
    for (const [level, routes] of Object.entries(listed)) {
      const found = endpoints.filter(({ access }) => access.remote === level).map(routeOf)
      assert.equal([level, found.toSorted()], [level, routesIn(routes)])
    }
  },
)

t('this suite has a valid request for every user route that can select a job', () => {
  const invalid = endpoints
    .filter(({ access }) => allowed[access.remote].includes('user'))
    .filter((endpoint) =>
      callsOf(endpoint, [ada], true).some(({ url, body = '' }) => {
        const [path = '', query] = url.split('?')
        const pathParam =
          path.split('/')[endpoint.path.split('/').findIndex((one) => one[0] === ':')]
        const request = { query: new URLSearchParams(query), body: Buffer.from(body) }
        return !endpoint.read({ ...request, pathParam: pathParam ?? '' }).ok
      }),
    )
    .map(routeOf)
  assert.equal(
    invalid.filter((route) => !routesIn(withoutJob).includes(route)),
    [],
  )
})

t(
  "[GATE-3] a user's jobs are readable by that user's logins and tokens, and by administrators",
  async () => {
    const contents = `
    GET /v1/batch, GET /v1/jobs/:id, GET /v1/jobs/:id/events, GET /v1/jobs/:id/log,
    GET /v1/jobs/:id/log/lines, GET /v1/jobs/:id/results, GET /v1/jobs/:id/results/all,
    GET /v1/jobs/:id/results/file, POST /v1/jobs/:id/results/files, GET /v1/jobs/:id/tree,
    GET /v1/jobs/:id/trees, GET /v1/jobs/:id/tree/file, GET /v1/view/jobs/:id/log, POST /v1/ask`
    for (const name of ['ada', "ada's all token", "ada's read token", 'an administrator']) {
      const [role, from] = named[name]!
      // The read token also tries to control the jobs.
      const routes = routesWith(await sweep(from!, role, role === 'read'), secret)
      const missing = routesIn(contents).filter((route) => !routes.includes(route))
      assert.equal([name, missing], [name, []])
      const enters = name === 'ada' || name === "ada's all token"
      assert.equal([name, routes.includes('GET /v1/jobs/:id/session')], [name, enters])
    }
    await sweep(caller("ada's read token"), 'read', true)
    await requireUnchanged()
  },
)

t(
  "[GATE-3] other users, submit-only tokens and anonymous callers cannot read or control a user's job",
  async () => {
    for (const [name, [role, ...variants]] of Object.entries(named)) {
      if (role === 'admin' || /^ada('s (read|all) token)?$/.test(name)) continue
      for (const from of variants) {
        const responses = await sweep(from, role, true)
        assert.equal([name, routesWith(responses, secret)], [name, []])
        // Another user sees the queue, but a token does not.
        const summaries = routesWith(responses, jobName)
        if (role === 'user') assert.ok(summaries.includes('GET /v1/batch'), name)
        else assert.equal([name, summaries], [name, []])
      }
    }
    await requireUnchanged()
  },
)

t("[TOKEN-2] a login can neither create nor renew a portal's token", async () => {
  const from = caller('ada')
  const { user, key, signer } = from
  const common = { login_key: 'gnk1.x', name: 'portal', notes: [], seconds: 60 }
  for (const action of [
    { ...common, kind: 'add_token', scope: 'allocations', budget: zeroMicrocredits },
    { ...common, kind: 'renew_token' },
  ] as const) {
    const note = signKeyRequest({ user, key, site: home, at: Date.now(), action }, signer)
    assert.match((await post(from, '/v1/keys', note)).text, 'the scope allocations requires access')
  }
})

/** Checks that the running job was not touched, and that no caller has submitted another. */
async function requireUnchanged(): Promise<void> {
  const { tasks, asked = [], taskRows } = await jobOf(site, jobs.running)
  assert.equal([tasks.running, asked, taskRows[0]?.state], [1, [], 'running'])
  assert.equal((await site.client.get<unknown[]>('/v1/jobs', { state: 'all' })).length, 2)
}

t(
  '[GATE-3] a signed request is rejected unless the caller authenticated with the signing key',
  async () => {
    const eve = caller('eve')
    const { user, key, signer } = ada
    const login = { user, key, site: home, code: sha256Hex('code'), admin: 0, at: Date.now() }
    const replays = {
      '/v1/jobs': await jobNote(ada, {}),
      '/v1/logins': signLogin(login, signer),
      '/v1/ask': { site: home, note: requestNote(ada, { verb: 'account' }), args: {} },
    }
    for (const [url, body] of Object.entries(replays)) {
      assert.equal([url, (await post(eve, url, body)).code], [url, 'not_yours'])
    }
    const asAda = await jobNote(identityOf('ada', eve.signer.key), {})
    assert.equal((await post(eve, '/v1/jobs', asAda)).code, 'not_yours')
  },
)

t(
  "[GATE-3] a caller cannot read another user's job files by their hashes or through a job dependency",
  async () => {
    for (const name of ['eve', "ada's submit token"]) {
      const from = caller(name)
      const hashes = [inputs.tree, inputs.chunk]
      assert.equal(await site.client.post('/v1/chunks/missing', { hashes }), { missing: [] })
      const { text } = await post(from, '/v1/chunks/missing', { hashes })
      assert.equal((JSON.parse(text) as { missing: unknown }).missing, hashes)

      const file = { path: 'x.in', sizeBytes: secret.length, executable: 0, chunks: [inputs.chunk] }
      const built = await post(from, '/v1/view/tree', { files: [file], directories: [] })
      const trees = [inputs.tree, (JSON.parse(built.text) as { treeHash: string }).treeHash]
      const after = [{ kind: 'afterany', job: jobs.ended, delay_seconds: 0 }] as const
      const submitted = await post(
        from,
        '/v1/jobs',
        await jobNote(from, { after, inherits: 1, hold: 1 }),
      )
      const { job } = JSON.parse(submitted.text) as { job: JobId }
      const ask = (fields: Partial<JobRequest>) =>
        post(from, '/v1/ask', { site: home, note: requestNote(from, { job, ...fields }), args: {} })
      for (const tree of trees) {
        const change = { inputs: tree, inputs_bytes: 1_000 }
        assert.equal((await post(from, '/v1/jobs', await jobNote(from, change))).code, 'conflict')
        const altered = await ask({ verb: 'alter', change })
        assert.match(altered.text, 'input chunks are missing')
        const note = requestNote(from, { job, verb: 'alter', change })
        const located = await post(from, '/v1/ask', { site: '', note, args: {} })
        assert.equal([altered.status, located.status], [409, 409])
      }
      assert.equal((await ask({ verb: 'release' })).code, '')
      assert.equal((await ended(site, job)).state, 'failed')
      assert.equal([name, await logOf(site, job)], [name, ''])
    }
    // The same job does inherit the files if their owner submits it.
    const owner = caller("ada's all token")
    const after = [{ kind: 'afterany', job: jobs.ended, delay_seconds: 0 }] as const
    const { text } = await post(owner, '/v1/jobs', await jobNote(owner, { after, inherits: 1 }))
    const { job } = await ended(site, (JSON.parse(text) as { job: string }).job)
    assert.match(await logOf(site, job), secret)
  },
)

t(
  '[TOKEN-2] a submit token can cancel jobs that it submitted, and an all token any job of its user',
  async () => {
    const [own, others] = [caller("ada's submit token"), caller("eve's all token")]
    const { text } = await post(own, '/v1/jobs', await jobNote(own, { hold: 1 }))
    const { job } = JSON.parse(text) as { job: string }
    const cancel = (from: Caller, id: string) =>
      post(from, '/v1/ask', {
        site: home,
        note: requestNote(from, { verb: 'cancel', job: id }),
        args: {},
      })
    assert.match((await get(own, '/v1/jobs')).text, job)
    assert.equal((await cancel(others, job)).code, 'not_found')
    assert.equal((await cancel(caller("ada's read token"), job)).code, 'not_allowed')
    assert.equal((await cancel(own, job)).code, '')
    assert.equal((await cancel(caller("ada's all token"), jobs.running)).code, '')
    assert.equal((await ended(site, jobs.running)).state, 'cancelled')
  },
)
