// Tests the stable HTTP API with real curl against a real daemon. It runs the examples of the
// reference page verbatim, at the site's port and behind nginx, and validates every response
// against its schema.

import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { OpenApiDocument } from '../../../node/http/openapi/document.ts'
import { operations } from '../../../node/http/openapi/operations.ts'
import type { MissingChunks } from '../../../protocol/api/chunk-bundle.ts'
import type { ActsPage } from '../../../protocol/api/console.ts'
import { curlPin } from '../../../protocol/api/gateway.ts'
import type { ApiError, JobDetail, JobSummary, SubmitResponse } from '../../../protocol/api/jobs.ts'
import type { AllocationChange, AllocationsPage } from '../../../protocol/api/users.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { decodeToken } from '../../../protocol/rules/jobs/users/token.ts'
import { openWebServer } from '../../browser/rig/web-server.ts'
import { read } from '../../docs/pages.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { operationAt, responseViolations } from '../../node/http/openapi/conformance.ts'
import { freePort } from '../../real/free-ports.ts'
import { gridnodeAs, run } from '../command.ts'
import { openFederation } from '../federation.ts'
import type { Site } from '../site.ts'

const t = suite('the HTTP API for programs')

let site: Site
let folder: string
let document: OpenApiDocument
/** The environment of the examples at the site's port, and behind nginx. */
let direct: { SITE: string; PIN: string }
let proxied: { SITE: string; CURL_CA_BUNDLE: string }

t.before(async (ctx) => {
  folder = ctx.tmp()
  const [port, certificate, key] = [
    await freePort(),
    join(folder, 'web.crt'),
    join(folder, 'web.key'),
  ]
  const url = `https://127.0.0.1:${port}/grid`
  const set = { 'api.remote': 'true', 'tariff.core_hour': '"1 cr"', 'console.url': `"${url}/"` }
  site = (await openFederation(ctx, { sites: [{ name: 'a.example', set }] })).sites[0]!
  document = await site.client.get<OpenApiDocument>('/v1/openapi.json')
  const request =
    'req -x509 -newkey ed25519 -nodes -subj /CN=web -addext subjectAltName=IP:127.0.0.1'
  execFileSync('openssl', [...request.split(' '), '-out', certificate, '-keyout', key], {
    stdio: 'ignore',
  })
  await openWebServer(
    ctx,
    { '/grid/': join(site.directory, 'console.sock') },
    { port, certificate, key },
  )
  proxied = { SITE: url, CURL_CA_BUNDLE: certificate }
  const token = decodeToken(await addToken('address'))
  assert.ok(token.ok)
  const address = token.value.addresses.find((one) => !one.startsWith('https://'))
  direct = { SITE: `https://${address}`, PIN: curlPin(token.value.key) }
})

async function addToken(name: string, ...options: readonly string[]): Promise<string> {
  const added = await gridnodeAs(site, ['token', 'add', name, ...options], { user: 'ada', folder })
  assert.equal(added.code, 0, added.err)
  return added.out.trim()
}

/** Runs the commands of the page in one shell, and compares the output with the page's. */
async function followPage(
  ctx: Context,
  env: Readonly<Record<string, string>>,
  skipped: string,
): Promise<void> {
  const text = read('docs/reference/http-api.md')
    .split(/^(?=#+ )/m)
    .filter((section) => !section.startsWith(`### ${skipped}\n`))
    .join('')
  const blocks = (kind: string): string =>
    [...text.matchAll(new RegExp(`^\`\`\`${kind}\\n([^]*?)^\`\`\``, 'gm'))]
      .map(([, lines]) => lines)
      .join('')
  const cwd = ctx.tmp()
  mkdirSync(join(cwd, 'bin'))
  writeFileSync(join(cwd, 'bin/gridnode'), `#!/bin/sh\nexec '${site.program}' "$@"\n`, {
    mode: 0o755,
  })
  const user = {
    GRIDNODE_DIR: site.directory,
    GRIDNODE_USER: 'ada',
    GRIDNODE_USER_KEY: join(folder, 'ada'),
  }
  const PATH = [join(cwd, 'bin'), dirname(process.execPath), process.env['PATH']].join(':')
  ctx.after(() => gridnodeAs(site, ['token', 'remove', 'portal'], { user: 'ada', folder }))
  const ran = await run('bash', ['-euo', 'pipefail', '-c', blocks('sh')], {
    cwd,
    env: { ...env, ...user, PATH, no_proxy: '127.0.0.1' },
  })
  assert.equal(ran.code, 0, `${ran.out}${ran.err}`)
  assert.equal(ran.out, blocks('text'), ran.err)
  assert.match(readFileSync(join(cwd, 'results.tar'), 'latin1'), /2\/sorted\.txt[^]*apple\npear\n/)
}

t("[API-2] the examples in the API reference work at the site's port", (ctx) =>
  followPage(ctx, direct, 'Behind a web server'),
)

t('[API-2] the examples in the API reference work behind nginx', (ctx) =>
  followPage(ctx, proxied, "At the site's port"),
)

const called = new Set<string>()

function curl(token: string, words: readonly string[], { pin = direct.PIN, input = '' } = {}) {
  const header = token === '' ? [] : ['-H', `Authorization: Bearer ${token}`]
  return run('curl', ['-sSk', '--noproxy', '*', '--pinnedpubkey', pin, ...header, ...words], {
    input,
  })
}

/** Checks the response against the document. Returns the last JSON value of the body, or its text. */
async function call<T = ApiError>(token: string, route: string, body?: unknown): Promise<T> {
  const [method = '', path = ''] = route.split(' ')
  const operation = operationAt(document, method, path)!
  const input = typeof body === 'string' ? body : (JSON.stringify(body) ?? '')
  const sent = body === undefined ? [] : ['--data-binary', '@-']
  const ran = await curl(
    token,
    ['-X', method, ...sent, '-w', '%{stderr}%{http_code} %{content_type}', direct.SITE + path],
    { input },
  )
  assert.equal(ran.code, 0, ran.err)
  const [status = '', type = ''] = ran.err.split(' ')
  const response = operation.responses[Number(status) < 400 ? status : 'default']!
  assert.equal(type, Object.keys(response.content ?? { '': 0 })[0], route)
  if (Number(status) < 400) called.add(operation.operationId)
  if (!type.endsWith('json')) return ran.out as T
  const values = ran.out
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line) as T)
  for (const value of values)
    assert.equal(responseViolations(document, operation, Number(status), value), [], route)
  return values.at(-1)!
}

const script = '#!/bin/sh\n#SBATCH -t 1\n./tool >made.txt\necho broken >&2\nexit 3\n'
const tool = '#!/bin/sh\necho made\n'
const held = { script, options: { hold: true } }

t('[ALLOW-12] a portal manages allocations with a token that permits nothing else', async () => {
  const token = await addToken('coldfront', '--scope', 'allocations')
  const who = { payer: 'project', name: 'physics' }
  const wanted = {
    ...who,
    amount: '5000000000',
    start: '2020-01-01',
    end: '2999-12-31',
    members: ['ada', '%physics'],
  }
  const put = (change: object) =>
    call<AllocationChange & ApiError>(token, 'PUT /v1/allocations', { ...wanted, ...change })
  assert.equal(
    [(await put({})).changed, (await put({ members: ['%physics', 'ada'] })).changed],
    [true, false],
  )
  for (const [change, message] of [
    [{ end: '2027-02-30' }, 'expected a date such as'],
    [{ end: '2019-12-31' }, 'is before the start'],
    [{ name: 'a/b' }, 'expected a project name'],
    [{ members: undefined }, 'requires the list of its members'],
    [{ members: ['a b'] }, 'expected a user, %group or claim:group'],
    [{ members: ['claim:hpc'] }, 'sign_on.groups_claim'],
    [{ payer: 'user' }, 'only a project has members'],
    [{ overdraft: '1' }, 'requires the action'],
  ] as const) {
    assert.match((await put(change)).error.message, message)
  }
  const typo = { ...wanted, members: ['ada', '%no-such-group'] }
  const { notes } = await site.client.call('PUT /v1/allocations', {
    body: { ...typo, payer: 'project' },
  })
  assert.match(notes[0]!, 'allocation of physics: group no-such-group was not found')
  const { allocations } = await call<AllocationsPage>(token, 'GET /v1/allocations?month=2026-01')
  assert.equal(
    allocations.map(({ name, left, usage }) => [name, left, usage]),
    [['physics', wanted.amount, []]],
  )
  const user = await addToken('member', '--scope', 'all')
  assert.equal((await call(user, 'PUT /v1/allocations', wanted)).error.code, 'not_allowed')
  assert.match((await call(token, 'GET /v1/jobs')).error.message, 'may only manage allocations')
  await call(token, 'POST /v1/allocations/remove', who)
  const job = { script, options: { project: 'Physics' } }
  assert.match(
    (await call(user, 'POST /v1/jobs', job)).error.message,
    'the allocation of physics was removed',
  )
  const { rows } = await site.client.get<ActsPage>('/v1/acts')
  assert.equal(
    rows
      .filter((row) => row.who.includes('coldfront'))
      .map(({ what }) => what.split(' --amount')[0]),
    ['billing allocation remove --project physics', 'billing allocation set --project physics'],
  )
})

t('[API-2] every stable endpoint responds as the OpenAPI document states', async () => {
  const token = await addToken('all-endpoints', '--may', 'submit')
  assert.equal(await call<unknown>('', 'GET /v1/openapi.json'), document)
  const hash = sha256Hex(tool)
  const { missing } = await call<MissingChunks>(token, 'POST /v1/chunks/missing', {
    hashes: [hash],
  })
  assert.equal(missing, [hash])
  await call(token, `PUT /v1/chunks/${hash}`, tool)
  const files = [{ path: 'tool', sizeBytes: tool.length, chunks: [hash], executable: true }]
  const { treeHash: tree } = await call<{ treeHash: string }>(token, 'POST /v1/trees', { files })
  const options = {
    deadline: 'now+1day',
    'max-price': 'core-hour=5',
    'notify-to': 'ada@a.example',
    notify: 'end',
  }
  const request = { script, files: { tree }, options: { ...options, hold: true } }
  const { job, notes = [] } = await call<SubmitResponse>(token, 'POST /v1/jobs', request)
  assert.equal(
    notes.map(({ code }) => code),
    ['no_mail'],
  )
  const at = `/v1/jobs/${job}`
  await call(token, `POST ${at}/release`, {})
  assert.equal((await call<{ kind: string }>(token, `GET ${at}/events`)).kind, 'end')
  const { state, failures, atMost } = await call<JobDetail>(token, `GET ${at}`)
  assert.equal(
    [state, failures?.[0]?.tail?.lines, atMost],
    ['failed', ['broken'], { core_hour: '5000000' }],
  )
  assert.equal(await call<string>(token, `GET ${at}/results/file?path=made.txt`), 'made\n')
  for (const part of [
    'tasks',
    'metrics',
    'why',
    'log',
    'log/lines?stream=stderr',
    'results',
    'results/all',
  ])
    await call(token, `GET ${at}/${part}`)
  for (const path of ['jobs?state=all', 'offers', 'prices', 'account'])
    await call(token, `GET /v1/${path}`)
  const large = await call<SubmitResponse>(token, 'POST /v1/jobs', {
    script,
    options: { cores: 99 },
  })
  assert.equal(large.obstacle?.reason, 'cores')
  assert.equal((await call<JobDetail>(token, `POST /v1/jobs/${large.job}/hold`, {})).state, 'held')
  await call(token, `POST /v1/jobs/${large.job}/cancel`, {})
  assert.equal([...called].toSorted(), Object.keys(operations).toSorted())
})

t(
  '[API-2] the OpenAPI document lists servers and job options, and ?wait= long-polls for a job to end',
  async () => {
    assert.equal(
      document.servers.map(({ url }) => url),
      [proxied.SITE, direct.SITE, '..'],
    )
    const body = JSON.stringify(operationAt(document, 'POST', '/v1/jobs')!.requestBody)
    assert.match(body, /"cores":\{"anyOf".*"hold":\{"type":"boolean".*"max-price":/)
    const token = await addToken('generated', '--may', 'submit')
    const { job } = await call<SubmitResponse>(token, 'POST /v1/jobs', held)
    const waiting = call<JobDetail>(token, `GET /v1/jobs/${job}?wait=300`)
    assert.equal((await call<JobDetail>(token, `GET /v1/jobs/${job}?wait=1`)).state, 'held')
    await call(token, `POST /v1/jobs/${job}/cancel`, {})
    assert.equal([(await waiting).state, (await waiting).token], ['cancelled', 'generated'])
    const status = await gridnodeAs(site, ['status', job], { user: 'ada', folder })
    assert.match(status.out, /^ +token +generated$/m)
    const { error } = await call(token, 'GET /v1/jobs/000000000000')
    assert.match(error.message, /not found at this site; GET \/v1\/jobs/)
    assert.match(
      (await curl('', ['-i', `${direct.SITE}/v1/jobs`])).out,
      /^www-authenticate: Bearer/m,
    )
  },
)

t(
  '[API-1] a job submitted over HTTP is identical to one that gridnode submit creates',
  async (ctx) => {
    const token = await addToken('same-job', '--may', 'submit')
    const defaults = join(site.directory, 'job-defaults')
    ctx.after(() => writeFileSync(defaults, ''))
    writeFileSync(defaults, '--memory 64MiB\n--cores 2\n')
    const words = ['submit', '--quiet', '--name', 'same', '--hold', '--cores', '1', '-', 'x']
    const typed = await gridnodeAs(site, words, { user: 'ada', folder, input: script })
    const request = { script, args: ['x'], options: { name: 'same', hold: true, cores: 1 } }
    const posted = await call<SubmitResponse>(token, 'POST /v1/jobs', request)
    const detailOf = async (job: string) => ({
      ...(await site.client.get<JobDetail>(`/v1/jobs/${job}`)),
      job: '',
      number: 0,
      submittedEpochMs: 0,
    })
    const detail = await detailOf(posted.job)
    assert.equal(detail, { ...(await detailOf(typed.out.trim())), token: 'same-job' })
    assert.equal([detail.memoryMib, detail.cores, detail.walltimeSeconds], [64, 1, 60])
    writeFileSync(defaults, '--cores many\n')
    assert.match(
      (await call(token, 'POST /v1/jobs', request)).error.message,
      /job defaults are invalid.*line 1/,
    )
  },
)

t(
  '[API-1] requests with the same nonce create one job, even concurrently and after a restart',
  async () => {
    const [token, other] = [
      await addToken('one', '--may', 'submit'),
      await addToken('two', '--may', 'submit'),
    ]
    const files = [
      { path: 'tool', base64: btoa(tool) },
      { path: 'empty', base64: '' },
    ]
    // The begin time makes each attempt a different document.
    const request = { script, files, options: { begin: 'now+1hour', name: 'once' }, nonce: 'n' }
    const post = (as: string, body: object) => call<SubmitResponse>(as, 'POST /v1/jobs', body)
    const all = await Promise.all([1, 2, 3, 4].map(() => post(token, request)))
    assert.equal(all.filter(({ already }) => !already).length, 1)
    await site.kill()
    await site.start()
    const { job } = all[0]!
    assert.equal(await post(token, { ...request, options: { name: 'once', begin: 'now+1hour' } }), {
      job,
      number: all[0]!.number,
      already: true,
    })
    assert.equal(
      (await call(token, 'POST /v1/jobs', { ...request, args: ['x'] })).error.code,
      'conflict',
    )
    assert.equal(
      (await call<JobSummary[]>(token, 'GET /v1/jobs')).map((one) => one.job),
      [job],
    )
    assert.ok((await post(other, request)).job !== job, 'each token has its own nonces')
  },
)

t(
  '[API-1] submission needs a token that may submit, and curl rejects a wrong pinned site key',
  async () => {
    const [reader, owner, other] = [
      await addToken('reader'),
      await addToken('owner', '--may', 'submit'),
      await addToken('other', '--may', 'submit'),
    ]
    const codeOf = async (token: string, route: string, body: object) =>
      (await call(token, route, body)).error.code
    assert.equal(await codeOf('', 'POST /v1/jobs', held), 'no_login')
    assert.equal(await codeOf(reader, 'POST /v1/jobs', held), 'not_allowed')
    assert.equal(
      await codeOf(owner, 'POST /v1/jobs', { script, files: [{ path: '../x', base64: '' }] }),
      'malformed',
    )
    const { job } = await call<SubmitResponse>(owner, 'POST /v1/jobs', held)
    for (const verb of ['cancel', 'release']) {
      assert.equal(await codeOf(reader, `POST /v1/jobs/${job}/${verb}`, {}), 'not_allowed')
      assert.equal(await codeOf(other, `POST /v1/jobs/${job}/${verb}`, {}), 'not_found')
    }
    const after = { script, options: { after: `afterany:${job}` } }
    assert.equal(await codeOf(other, 'POST /v1/jobs', after), 'malformed')
    const atSocket = (path: string, body: object) =>
      site.client.post(path, body).catch((error: { code: string }) => error.code)
    assert.equal(await atSocket('/v1/jobs', held), 'not_allowed')
    assert.equal(await atSocket(`/v1/jobs/${job}/cancel`, {}), 'not_allowed')
    assert.equal((await call<JobDetail>(owner, `GET /v1/jobs/${job}`)).state, 'held')
    const all = await addToken('all', '--may', 'all')
    assert.equal((await call<JobDetail>(all, `POST /v1/jobs/${job}/cancel`, {})).state, 'cancelled')
    assert.equal(
      (await curl(owner, [`${direct.SITE}/v1/jobs`], { pin: curlPin('00'.repeat(32)) })).code,
      90,
    )
  },
)
