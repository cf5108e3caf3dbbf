// Requests another user's job on every route of the endpoint table: at the shared socket with and
// without a signature, and as a browser. A route that the test cannot call makes it fail.

import { execFileSync, spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { join } from 'node:path'
import { identification } from '../../cli/base/identify.ts'
import { endpoints } from '../../node/api/endpoints/table.ts'
import type { MissingChunks } from '../../protocol/api/chunk-bundle.ts'
import type { GainResponse } from '../../protocol/api/gain.ts'
import type { JobDetail, SubmitResponse } from '../../protocol/api/jobs.ts'
import { keyPairFromSeed, sha256Hex, sign, toHex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { userSignerName } from '../../protocol/rules/jobs/job.ts'
import { jobActions, jobQueries, signRequest } from '../../protocol/rules/jobs/request.ts'
import { signCaller } from '../../protocol/rules/jobs/users/caller.ts'
import { signLogin } from '../../protocol/rules/jobs/users/login.ts'
import { sessionText } from '../../protocol/rules/jobs/users/session-text.ts'
import { sampleReport } from '../fixtures/copy-back-report.ts'
import { assert, eventually, suite } from '../harness.ts'
import { openFederation } from './federation.ts'
import { prepare, takeSnapshot } from './jobs.ts'
import type { Site } from './site.ts'

const t = suite('private jobs')
const home = 'a.example' as SiteName
const secret = 'SECRET'
const report = JSON.stringify({ ...sampleReport, notes: [secret] })
const seedOf = (name: string): Uint8Array => Buffer.from(name.padEnd(32, '.'))
const keyOf = (name: string) => keyPairFromSeed(seedOf(name))
const publicKey = (name: string): string => toHex(keyOf(name).publicKey)
const signerOf = (name: string) => ({ name: userSignerName(name), key: keyOf(name) })

let site: Site
let other: Site
let job = ''

interface Call {
  readonly method: string
  readonly url: string
  readonly body: string
}
interface Door {
  readonly socket: string
  headers(call: Call): Record<string, string>
}
interface Response {
  readonly status: number
  readonly text: string
}

t.before(async (ctx) => {
  const federation = await openFederation(ctx, {
    sites: [
      {
        name: home,
        cores: 2,
        set: {
          'api.socket_mode': '"0660"',
          'operators.olga': `"${publicKey('olga')}"`,
        },
      },
      { name: 'b.example', cores: 1 },
    ],
  })
  ;[site, other] = federation.sites as [Site, Site]
  for (const user of ['ada', 'eve']) {
    await site.client.post('/v1/people/bind', { user, key: publicKey(user) })
  }
  const cwd = ctx.tmp()
  writeFileSync(join(cwd, 'key'), toHex(seedOf('ada')), { mode: 0o600 })
  writeFileSync(join(cwd, `${secret}.in`), secret)
  writeFileSync(
    join(cwd, 'job.sh'),
    `#!/bin/sh\necho ${secret} $1 $V; echo ${secret} >&2; cp ${secret}.in ${secret}.out\n`,
  )
  const out = execFileSync(
    site.program,
    [
      'submit',
      '--dir',
      site.directory,
      '--json',
      '--env',
      `V=${secret}`,
      '--in',
      `${secret}.in`,
      '--place',
      'home',
      '--out',
      `${secret}.out`,
      '--out',
      `${secret}.missing`,
      'job.sh',
      secret,
    ],
    {
      cwd,
      encoding: 'utf8',
      env: {
        ...process.env,
        GRIDNODE_USER: 'ada',
        GRIDNODE_USER_KEY: join(cwd, 'key'),
      },
    },
  )
  job = (JSON.parse(out) as SubmitResponse).job
  await eventually(
    async () => (await site.client.get<JobDetail>(`/v1/jobs/${job}`)).state === 'failed',
  )
  assert.ok((await reportCopyBack('ada')).status < 300)
})

function reportCopyBack(user: string): Promise<Response> {
  return send(signedBy(user), { method: 'PUT', url: `/v1/jobs/${job}/copy-back`, body: report })
}

function send(door: Door, call: Call): Promise<Response> {
  return new Promise((resolve, reject) => {
    request(
      {
        socketPath: join(site.directory, door.socket),
        method: call.method,
        path: call.url,
        headers: door.headers(call),
        agent: false,
      },
      (response) => {
        let text = ''
        response
          .on('data', (part: Buffer) => (text += part.toString()))
          .on('close', () => resolve({ status: response.statusCode ?? 0, text }))
      },
    )
      .on('error', reject)
      .end(call.body)
  })
}

const anonymous: Door = { socket: 'node.sock', headers: () => ({}) }

function signedBy(keyName: string, user = keyName, nowMs?: number): Door {
  return {
    socket: 'node.sock',
    headers: ({ method, url }) => ({
      'x-gridnode-caller': signCaller(user, keyOf(keyName), {
        target: `${method} ${url}`,
        nowMs: nowMs ?? Date.now(),
      }),
    }),
  }
}

async function browserOf(user: string): Promise<Door> {
  const [code, at] = [`code${Date.now()}`, Date.now()]
  await site.client.post(
    '/v1/logins',
    signLogin(
      {
        user,
        key: publicKey(user),
        site: home,
        code: sha256Hex(code),
        admin: 0,
        at,
      },
      signerOf(user),
    ),
  )
  const fields = { key: publicKey(`${user} browser`), at, code, about: 'test' }
  const signature = toHex(
    sign(keyOf(`${user} browser`), Buffer.from(sessionText({ site: home, ...fields }))),
  )
  const { text } = await send(
    { ...anonymous, socket: 'console.sock' },
    { method: 'POST', url: '/v1/session', body: JSON.stringify({ ...fields, signature }) },
  )
  const { session } = JSON.parse(text) as { session: string }
  assert.ok(session, text)
  return { socket: 'console.sock', headers: () => ({ 'x-gridnode-session': session }) }
}

function requestsOf(user: string): string[] {
  // The owner and operators may purge the job, whose contents the later requests need.
  const actions = jobActions.filter((verb) => verb !== 'purge' || !['ada', 'olga'].includes(user))
  return [...jobQueries, ...actions].flatMap((verb) =>
    [{}, { operator: 1 }].map((role) =>
      signRequest(
        {
          verb,
          job: verb === 'list' ? '' : job,
          user,
          key: publicKey(user),
          home,
          via: home,
          at: Date.now(),
          nonce: sha256Hex(verb).slice(0, 32),
          ...role,
        },
        signerOf(user),
      ),
    ),
  )
}

/** Routes whose request needs arguments, none of which selects a job. */
const withoutJob = new Set([
  'POST /v1/chunks/missing',
  'PUT /v1/chunks',
  'PUT /v1/chunks/:hash',
  'POST /v1/jobs',
  'POST /v1/native-jobs',
  'POST /v1/native-jobs/arguments',
  'POST /v1/preflight',
  'POST /v1/preflight/share',
  'POST /v1/site-layers',
  'POST /v1/quotes',
  'POST /v1/quotes/rental',
  'POST /v1/people',
  'POST /v1/view/account',
  'POST /v1/view/tokens',
  'POST /v1/logins',
  'POST /v1/session',
  'POST /v1/sign-on/finish',
  'POST /v1/gateway/challenge',
  'POST /v1/gateway/proof',
  'POST /v1/view/choices',
  'POST /v1/view/draft',
  'POST /v1/view/tree',
  'POST /v1/trees',
  'GET /v1/view/template',
  'POST /v1/view/ledger/draft',
  'GET /v1/ledger/receipt',
  'GET /v1/sites/:site/log',
])

function callsOf(method: string, path: string, user: string): Call[] {
  const month = new Date().toISOString().slice(0, 7)
  // Signing them for every route would dominate the cost of this file.
  const notes = /\/(ask|cancel|order|peek)$/.test(path) ? requestsOf(user) : []
  const queries: Record<string, string> = {
    '/v1/jobs': '?state=all',
    '/v1/batch': '?state=all',
    '/v1/native-jobs/task': '?id=7',
    '/v1/view/jobs': '?whose=all',
    '/v1/view/jobs/csv': '?whose=all',
    '/v1/view/jobs/values': '?whose=all',
    '/v1/jobs/:id/results/file': '?path=stdout',
    '/v1/jobs/:id/tree/file': '?path=stdout',
    '/v1/jobs/:id/trees': '?tasks=0',
    '/v1/report': `?from=${month}&until=${month}&by=job`,
  }
  const bodies: Record<string, string[]> = {
    '/v1/ask': notes.map((note) => JSON.stringify({ site: home, note, args: {} })),
    '/v1/jobs/:id/cancel': notes.slice(-2),
    '/v1/view/jobs/:id/order': notes,
    '/v1/view/jobs/:id/peek': notes.map((note) => JSON.stringify({ note, task: 0, path: '' })),
    '/v1/jobs/:id/copy-back': [report],
    '/v1/jobs/:id/commits': ['{"tasks":[0]}'],
    '/v1/jobs/:id/progress': ['{"phase":"copying","bytes_done":0,"bytes_total":0,"ms":0}'],
    '/v1/jobs/:id/results/files': ['{"paths":["stdout"]}'],
    // It would log out the browser whose other requests are under test.
    '/v1/session/end': [],
    '/v1/ticket': [JSON.stringify({ path: `/v1/jobs/${job}/log` })],
  }
  const url = path.replace(':id', job).replace(':hash', '0'.repeat(64)).replace(':site', home)
  return (method === 'GET' ? [''] : (bodies[path] ?? ['{}'])).map((body) => ({
    method,
    url: url + (method === 'GET' ? (queries[path] ?? '') : ''),
    body,
  }))
}

/** The routes that respond with `needle`, plain or as the bytes of /v1/ask. */
async function routesRevealing(door: Door, user: string, needle = secret): Promise<string[]> {
  const found = new Set<string>()
  for (const { method, path } of endpoints) {
    // It reports only on native jobs, which this site lacks, and would wait 20 s for one.
    if (path === '/v1/native-jobs/reads') continue
    for (const call of callsOf(method, path, user)) {
      const { status, text } = await send(door, call)
      const { ticket, bytes = '' } = /^\{"(ticket|kind":"bytes)/.test(text)
        ? (JSON.parse(text) as { ticket?: string; bytes?: string })
        : {}
      const more =
        ticket === undefined
          ? Buffer.from(bytes, 'base64').toString()
          : (await send(door, { method: 'GET', url: `/d/${ticket}/log`, body: '' })).text
      assert.ok(status !== 500, `${method} ${path}: ${text}`)
      if ((text + more).includes(needle)) found.add(`${method} ${path}`)
    }
  }
  return [...found]
}

t('this suite has a valid request for every route that can select a job', () => {
  const untried = endpoints
    .filter((one) => one.access.socket !== 'admin')
    .filter((one) =>
      callsOf(one.method, one.path, 'eve').some(
        ({ url, body }) =>
          !one.read({
            pathParam: one.path.includes(':id')
              ? job
              : one.path.includes(':site')
                ? home
                : '0'.repeat(64),
            query: new URLSearchParams(url.split('?')[1]),
            body: Buffer.from(body),
          }).ok,
      ),
    )
    .map(({ method, path }) => `${method} ${path}`)
  assert.equal(
    untried.filter((route) => !withoutJob.has(route)),
    [],
  )
})

t("a user cannot report the copy-back of another user's job", async () => {
  assert.match((await reportCopyBack('eve')).text, /not_owner|not_found/)
})

t('[GAIN-1] a command identifies its user, who gets only their own gain', async () => {
  const call = { method: 'GET', url: '/v1/gain?days=2', body: '' }
  assert.ok(identification(site.directory, { ...call, path: call.url }) !== 'none')
  const seen = async (door: Door, more = '') => {
    const { status, text } = await send(door, { ...call, url: call.url + more })
    const { user, total } = JSON.parse(text) as GainResponse
    return status === 200 ? `${user ?? 'all'} ${total.stayedJobs}` : 'refused'
  }
  const doors = [
    signedBy('ada'),
    signedBy('eve'),
    signedBy('olga'),
    signedBy('new', 'ada'),
    anonymous,
  ]
  assert.equal(
    await Promise.all([...doors.map((door) => seen(door)), seen(signedBy('eve'), '&user=ada')]),
    ['ada 1', 'eve 0', 'all 1', 'refused', 'refused', 'refused'],
  )
})

t("[NAME-7] the owner and operators can read a job's contents", async () => {
  const own = await routesRevealing(signedBy('ada'), 'ada')
  for (const route of [
    '',
    '/log',
    '/results',
    '/results/file',
    '/results/all',
    '/tree',
    '/trees',
    '/tree/file',
    '/events',
  ])
    assert.ok(own.includes(`GET /v1/jobs/:id${route}`), route)
  for (const route of ['POST /v1/ask', 'GET /v1/batch']) assert.ok(own.includes(route), route)
  assert.equal(await routesRevealing(signedBy('olga'), 'olga'), own)
  const inBrowser = await routesRevealing(await browserOf('ada'), 'ada')
  assert.ok(inBrowser.includes('GET /v1/view/jobs/:id/again'))
  assert.ok(inBrowser.includes('POST /v1/ticket'))
})

t(
  "[NAME-7] no route reveals a job's contents to another user, who still sees the queue",
  async () => {
    const doors = {
      anonymous,
      eve: signedBy('eve'),
      browser: await browserOf('eve'),
      'an unknown key with the name ada': signedBy('new', 'ada'),
      'an expired signature': signedBy('ada', 'ada', Date.now() - 600_000),
      'a signature for another URL': {
        ...anonymous,
        headers: (call: Call) => signedBy('ada').headers({ ...call, url: '/v1/x' }),
      },
    }
    for (const [name, door] of Object.entries(doors)) {
      assert.equal([name, await routesRevealing(door, 'eve')], [name, []])
    }
    assert.ok((await routesRevealing(anonymous, 'eve', 'job.sh')).includes('GET /v1/batch'))
  },
)

t(
  'logs denies access to a user at another site, and gridnode account suggests account claim',
  (ctx) => {
    const env = { ...process.env, GRIDNODE_USER: 'ada', GRIDNODE_USER_KEY: join(ctx.tmp(), 'key') }
    const errorOf = (verb: string, word: string): string =>
      spawnSync(other.program, [verb, '--dir', other.directory, word], { env, encoding: 'utf8' })
        .stderr
    assert.match(errorOf('logs', `${job}@${home}`), 'not found, or not accessible to you')
    assert.match(errorOf('account', `@${home}`), 'gridnode account claim @a.example --ssh FILE')
  },
)

t("[GATE-3] only the owner can find or use a job's files, also after a restart", async (ctx) => {
  await site.stop()
  await site.start()
  const post = (door: Door, url: string, body: object) =>
    send(door, { method: 'POST', url, body: JSON.stringify(body) })
  // An input, and the job's standard error.
  const hashes = [sha256Hex(secret), sha256Hex(`${secret}\n`)]
  const missingFor = async (door: Door) =>
    (JSON.parse((await post(door, '/v1/chunks/missing', { hashes })).text) as MissingChunks).missing
  assert.equal(await missingFor(signedBy('ada')), [])
  for (const door of [anonymous, signedBy('eve', 'ada'), signedBy('ada', 'ada', 1)])
    assert.equal(await missingFor(door), hashes)

  const path = join(ctx.tmp(), 'f')
  writeFileSync(path, secret)
  const [inputs, user] = [[{ path, name: 'f' }], { name: 'eve', key: keyOf('eve') }]
  for (const [hash, chunk] of (await takeSnapshot([{ ...inputs[0]!, from: '/' }])).chunks) {
    if (chunk.kind === 'memory' && hash !== hashes[0])
      await site.client.call('PUT /v1/chunks/:hash', { hash, body: chunk.content })
  }
  const { note } = await prepare({ script: '#!/bin/sh\n', inputs, user })
  const submit = () => post(anonymous, '/v1/jobs', { job: note })
  assert.match((await submit()).text, 'some input chunks are missing')
  await send(anonymous, { method: 'PUT', url: `/v1/chunks/${hashes[0]}`, body: secret })
  assert.match((await submit()).text, '"already":false')
})

t('console.job_visibility = "none" hides the job, and "all" shows its contents', async (ctx) => {
  site.configure(ctx, { 'console.job_visibility': '"none"' })
  await site.bringUp()
  assert.equal(await routesRevealing(signedBy('eve'), 'eve', 'job.sh'), [])
  assert.ok((await routesRevealing(signedBy('ada'), 'ada', 'job.sh')).includes('GET /v1/report'))
  site.configure(ctx, { 'console.job_visibility': '"all"' })
  await site.bringUp()
  assert.ok((await routesRevealing(anonymous, 'eve')).includes('GET /v1/jobs/:id/log'))
})
