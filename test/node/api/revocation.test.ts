// Revokes each kind of caller in each way: while it reads a stream from every route of the endpoint
// table, and before it uses each pending grant. Every handler is replaced with an endless stream, so
// a route is covered from the day on which it starts to stream.

import { once } from 'node:events'
import { createServer, request, type IncomingMessage, type ServerResponse } from 'node:http'
import { request as tlsRequest } from 'node:https'
import type { AddressInfo, Socket } from 'node:net'
import { endpoints } from '../../../node/api/endpoints/table.ts'
import type { NewLink } from '../../../protocol/api/sign-on.ts'
import type { InviteResponse, InvitesResponse } from '../../../protocol/api/site.ts'
import type { KeyInfo } from '../../../protocol/api/tokens.ts'
import type { AccountResponse } from '../../../protocol/api/users.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { inheritedListPath } from '../../../protocol/rules/jobs/data/uploads.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { call, newIdentity, openSite, send } from './revoked-callers.ts'
import type { Client, Site, Via } from './revoked-callers.ts'

const t = suite('revocation of keys and logins')
const operator = newIdentity('olga')
let site: Site
let isEndless = false
let users = 0

t.before(async (ctx) => {
  const endless = { [Symbol.asyncIterator]: () => ({ next: () => new Promise(() => {}) }) }
  for (const endpoint of endpoints) {
    const real = { ...endpoint }
    ctx.after(() => Object.assign(endpoint, real))
    Object.assign(endpoint, {
      read: (sent) => (isEndless ? ok({}) : real.read(sent)),
      handle: async (...args) => (isEndless ? ok(endless) : real.handle(...args)),
      log: real.log && ((...args) => (isEndless ? ['test'] : real.log!(...args))),
    } satisfies Partial<typeof endpoint>)
  }
  site = await openSite(ctx, {
    'operators.olga': `"${operator.key}"`,
    'limits.console_connections': '512',
    'console.url': '"https://localhost/"',
  })
})

const newUser = (): Promise<Client> => site.local(newIdentity(`user${++users}`))
const asAdmin = (owner: Client): Client => ({ ...owner, via: site.admin })
const browser = async (owner: Client, role?: object): Promise<Client> =>
  site.openBrowser(newIdentity(owner.user), await site.link(owner, role))

/** `owner` is the user's key on the daemon's machine. */
const revocations = {
  'users remove': ({ user }: Client) => call(site.admin, 'POST /v1/people/forget', { user }),
  'users erase': ({ user }: Client) => call(site.admin, 'POST /v1/people/erase', { user }),
  'account keys remove': (owner: Client, { key }: Client) =>
    site.ask(owner, { keys: { remove: key } }),
  logout: (_: Client, client: Client) => site.keys(client, { kind: 'logout' }),
  'Log out': (_: Client, { via }: Client) => call(via, 'POST /v1/session/end', {}),
  'token remove': (owner: Client) => site.keys(owner, { kind: 'remove_token', name: 'portal' }),
  'token renew': (owner: Client) => site.renewToken(owner),
}
type Revocation = keyof typeof revocations
const ofAnyKey = ['users remove', 'users erase', 'account keys remove'] as const

/** Each kind of caller, and the revocation that applies to it besides `ofAnyKey`. */
const callers = {
  'a local key': ['logout', (owner) => site.local(newIdentity(owner.user))],
  'an ssh:// login': ['logout', async (owner) => site.signing(await site.login(owner), 'socket')],
  'a login': ['logout', async (owner) => site.signing(await site.login(owner), 'gateway')],
  'a login behind a web server': [
    'logout',
    async (owner) => site.signing(await site.login(owner), 'proxy'),
  ],
  "an administrator's login": [
    'logout',
    async (owner) => site.signing(await site.login(asAdmin(owner), { admin: 1 }), 'gateway'),
  ],
  'a bearer token': ['token remove', (owner) => site.token(owner, 'gateway')],
  'a token behind a web server': ['token renew', (owner) => site.token(owner, 'proxy')],
  'a token on the socket': [
    'token remove',
    async (owner) => site.signing(await site.token(owner, 'gateway'), 'socket'),
  ],
  'a browser': ['Log out', (owner) => browser(owner)],
  "an administrator's browser": ['Log out', (owner) => browser(asAdmin(owner), { admin: 1 })],
  "an auditor's browser": ['Log out', (owner) => browser(asAdmin(owner), { audit_s: 600 })],
} satisfies Record<string, readonly [Revocation, (owner: Client) => Promise<Client>]>
type Kind = keyof typeof callers
const kinds = Object.keys(callers) as Kind[]
const browsers = kinds.filter((kind) => kind.endsWith('browser'))

/** Calls `check` with a new user for each of these callers and each way to revoke it. */
async function forEachRevocation(
  chosen: readonly Kind[],
  check: (client: Client, revoke: () => Promise<unknown>, owner: Client) => Promise<void>,
): Promise<void> {
  const failed: string[] = []
  for (const kind of chosen) {
    const [own, create] = callers[kind]
    for (const how of [...ofAnyKey, own]) {
      const owner = await newUser()
      const client = await create(owner)
      await check(client, () => revocations[how](owner, client), owner).catch((error: Error) =>
        failed.push(`${kind}, ${how}: ${error.message.slice(0, 200)}`),
      )
    }
  }
  assert.equal(failed, [])
}

const routes = endpoints.map(({ method, path }) => `${method} ${path.replace(/:\w+/, 'abcd')}`)

/** Returns the URL of a download for each route for which the browser gets a ticket. */
async function ticketsOf({ via }: Client): Promise<string[]> {
  const urls: string[] = []
  for (const path of routes.flatMap((route) => /^GET (.*)/.exec(route)?.[1] ?? [])) {
    const issued = await call<{ ticket: string }>(via, 'POST /v1/ticket', { path }).catch(() => {})
    if (issued) urls.push(`GET /d/${issued.ticket}/file`)
  }
  assert.ok(urls.length > 5)
  return urls
}

/** Returns the streams of the requests that the caller is allowed. */
async function openStreams(ctx: Context, via: Via, requests: readonly string[]) {
  const streams = new Map<string, IncomingMessage>()
  isEndless = true
  try {
    for (const route of requests) {
      const response = (await send(via, route)).on('error', () => {}).resume()
      ctx.after(() => response.destroy())
      if (response.statusCode === 200) streams.set(route, response)
    }
  } finally {
    isEndless = false
  }
  return streams
}

/** A revocation closes the streams before it is confirmed, so a later request is a barrier. */
async function requireAborted(streams: ReadonlyMap<string, IncomingMessage>): Promise<void> {
  assert.ok(streams.size > 0)
  for (let turn = 0; turn < 5; turn++) await call(site.admin, 'GET /v1/gateway')
  const open = [...streams].filter(([, one]) => !one.socket.destroyed || one.complete)
  assert.equal(open.map(([route]) => route).join(', '), '')
}

t(
  "[GATE-7] revocation aborts the caller's open streams, for every API route and kind of caller",
  async (ctx) => {
    const bystander = await openStreams(ctx, (await newUser()).via, ['GET /v1/jobs/abcd/log'])
    const covered = new Set<Client['via']>()
    await forEachRevocation(kinds, async ({ via }, revoke) => {
      // Routes and revocations are independent, so one revocation of each caller gets all routes.
      const isFirst = covered.add(via).size % (ofAnyKey.length + 1) === 1
      const streams = await openStreams(ctx, via, isFirst ? routes : ['GET /v1/info'])
      await revoke()
      await requireAborted(streams)
    })
    assert.equal(
      [...bystander.values()].map(({ socket }) => socket.destroyed),
      [false],
    )
  },
)

t(
  "[NAME-6] revocation aborts a browser's downloads, and permanently voids its download URLs and session",
  async (ctx) => {
    await forEachRevocation(browsers, async (client, revoke, owner) => {
      const [started, pending] = [await ticketsOf(client), await ticketsOf(client)]
      const streams = await openStreams(ctx, site.anonymous, started)
      await revoke()
      await requireAborted(streams)
      // The same browser logs in again, if its user and its key still can.
      await site
        .link(owner)
        .then((code) => site.openBrowser(client, code))
        .catch(() => {})
      const resuming: Via = (...target) => ({
        ...site.anonymous(...target),
        headers: { 'if-range': `"${'0'.repeat(64)}"` },
      })
      assert.equal([...(await openStreams(ctx, site.anonymous, pending)).keys()], [])
      assert.equal([...(await openStreams(ctx, resuming, started)).keys()], [])
      await assert.rejects(call(client.via, 'GET /v1/info'), /no_login/)
    })
  },
)

t('[NAME-6] a link from gridnode open is revoked with the key that requested it', async () => {
  const logins = kinds.filter((kind) => callers[kind][0] === 'logout')
  await forEachRevocation(logins, async (client, revoke) => {
    const [before, after] = [await site.link(client), await site.link(client)]
    await site.openBrowser(newIdentity(client.user), before)
    await revoke()
    await assert.rejects(site.openBrowser(newIdentity(client.user), after), /no_login/)
  })
})

t(
  "[NAME-6] a login link is voided if its user is removed or the issuing administrator's key is revoked",
  async () => {
    const issue = async (via: Via, user: string): Promise<string> =>
      (await call<NewLink>(via, 'POST /v1/links', { user, role: 'user' })).link.split('=')[1]!
    for (const how of ['users remove', 'users erase'] as const) {
      const owner = await newUser()
      const code = await issue(site.admin, owner.user)
      await revocations[how](owner)
      await assert.rejects(site.openBrowser(newIdentity(owner.user), code), /no_login/)
    }
    for (const kind of ["an administrator's login", "an administrator's browser"] as const) {
      const [logout, create] = callers[kind]
      for (const how of [...ofAnyKey, logout]) {
        const owner = await newUser()
        const issuer = await create(owner)
        const code = await issue(issuer.via, 'guest')
        await revocations[how](owner, issuer)
        const opened = site.openBrowser(newIdentity('guest'), code)
        // The link is valid for days, and the administrator's login for hours.
        await (how === logout ? opened : assert.rejects(opened, /no_login/))
      }
    }
  },
)

t(
  "[PEER-2] an invitation for a new site is voided by revoking its issuer's key, but not by a logout",
  async () => {
    const invite = async (via: Via): Promise<string> =>
      (await call<InviteResponse>(via, 'POST /v1/invites', { valid_seconds: 600 })).id
    const kept = [await invite(site.admin)]
    for (const kind of ["an administrator's login", "an administrator's browser"] as const) {
      const [logout, create] = callers[kind]
      for (const how of [...ofAnyKey, logout]) {
        const owner = await newUser()
        const issuer = await create(owner)
        const id = await invite(issuer.via)
        await revocations[how](owner, issuer)
        if (how === logout) kept.push(id)
      }
    }
    const { invites } = await call<InvitesResponse>(site.admin, 'GET /v1/invites')
    assert.equal(invites.map(({ id }) => id).toSorted(), kept.toSorted())
  },
)

t('[GATE-7] revocation closes the WebSocket of an interactive session in a job', async (ctx) => {
  const others = kinds.filter((kind) => !browsers.includes(kind))
  await forEachRevocation(others, async ({ via }, revoke) => {
    const path = '/v1/jobs/abcd/session'
    const { headers, ...options } = via('GET', path)
    const handshake = {
      connection: 'upgrade',
      upgrade: 'websocket',
      'sec-websocket-version': '13',
      'sec-websocket-key': `${'A'.repeat(22)}==`,
    }
    const sent = (options.socketPath ? request : tlsRequest)({
      ...options,
      path,
      agent: false,
      headers: { ...headers, ...handshake },
    }).end()
    sent.on('response', ({ statusCode }) => sent.emit('error', new Error(`status ${statusCode}`)))
    const [, socket] = (await once(sent, 'upgrade')) as [unknown, Socket]
    ctx.after(() => socket.destroy())
    let isClosing = false
    for (const event of ['data', 'error', 'close']) socket.on(event, () => (isClosing = true))
    await revoke()
    // An idle session also ends by itself, so the test cannot wait for that.
    for (let turn = 0; turn < 5; turn++) await call(site.admin, 'GET /v1/gateway')
    assert.ok(isClosing)
  })
})

t(
  '[NAME-5] a browser can reuse its key after Log out, but not after the key is revoked',
  async () => {
    const owner = await newUser()
    const client = await browser(owner)
    await revocations['Log out'](owner, client)
    await site.openBrowser(client, await site.link(owner))
    await revocations['account keys remove'](owner, client)
    const code = await site.link(owner)
    await assert.rejects(site.openBrowser(client, code), /other_person/)
    await site.openBrowser(newIdentity(owner.user), code)
  },
)

t(
  "[NAME-6] an administrator's stream is closed when the same browser logs in as an ordinary user",
  async (ctx) => {
    const owner = await newUser()
    const client = await browser(asAdmin(owner), { admin: 1 })
    const [stream] = (await openStreams(ctx, client.via, ['GET /v1/acts'])).values()
    const tickets = await ticketsOf(client)
    await site.openBrowser(client, await site.link(owner))
    await eventually(() => stream!.socket.destroyed)
    assert.equal([...(await openStreams(ctx, site.anonymous, tickets)).keys()], [])
  },
)

t("[NAME-5] an operator's key has no privileges after its revocation", async () => {
  const olga = await site.local(operator)
  const useRights = () => [
    call(olga.via, 'GET /v1/view/queue'),
    site.ask(olga, { verb: 'list', operator: 1 }),
  ]
  await Promise.all(useRights())
  await revocations['users remove'](olga)
  await Promise.all(useRights().map((refused) => assert.rejects(refused, /not_admin/)))
})

t(
  "[GATE-6] one user's stalled uploads and download tickets leave capacity for other users",
  async (ctx) => {
    const [greedy, other] = [await newUser(), await newUser()]
    const [token, page] = [await site.token(greedy, 'proxy'), await browser(greedy)]
    const chunk = Buffer.alloc(limits.chunkBytes)
    const path = `/v1/chunks/${sha256Hex(chunk)}`
    const uploads = Array.from({ length: 40 }, () => {
      const headers = { ...token.via('PUT', path).headers, 'content-length': chunk.length }
      const upload = request({
        ...token.via('PUT', path),
        method: 'PUT',
        path,
        headers,
        agent: false,
      })
      ctx.after(() => upload.destroy())
      return upload.on('error', () => {})
    })
    for (const upload of uploads) await new Promise((sent) => upload.write(chunk.subarray(1), sent))
    // A refusal is sent when the body is complete, so only a whole upload shows that the share is full.
    await eventually(() =>
      call(token.via, `PUT ${path}`, chunk.toString()).then(
        () => false,
        (error: Error) => /too many of your uploads/.test(error.message),
      ),
    )
    await call((await site.token(other, 'proxy')).via, `PUT ${path}`, chunk.toString())

    const ticket = ({ via }: Client) => call(via, 'POST /v1/ticket', { path: '/v1/view/jobs/csv' })
    await assert.rejects(
      (async () => {
        for (let count = 0; count < 1_000; count++) await ticket(page)
      })(),
      /busy/,
    )
    await ticket(await browser(other))
  },
)

t(
  '[LOGIN-5] a key added with a temporary login key expires no later than that login key',
  async () => {
    const owner = await newUser()
    const login = site.signing(await site.login(owner), 'gateway')
    const { untilEpochMs } = await site.keys<KeyInfo>(login, { kind: 'self' })
    await eventually(() => Date.now() > untilEpochMs! - 30 * 86_400_000)
    const add = (by: Client, added: Client) =>
      site.keys<KeyInfo>(by, { kind: 'add_login', login_key: site.loginKey(added) })
    await assert.rejects(add(login, login), /cannot renew itself/)
    const second = site.signing(await site.login(login), 'gateway')
    assert.equal((await add(second, login)).untilEpochMs, untilEpochMs)
    const ssh = `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${'A'.repeat(43)}`
    await assert.rejects(site.ask(login, { keys: { add: ssh } }), /does not expire/)
    assert.ok((await add(owner, login)).untilEpochMs! > untilEpochMs!)
    assert.equal((await site.keys<KeyInfo>(second, { kind: 'self' })).untilEpochMs, untilEpochMs)

    const admin = site.signing(await site.login(asAdmin(owner), { admin: 1 }), 'gateway')
    const page = await browser(admin, { admin: 1 })
    const { keys } = await call<AccountResponse>(page.via, 'GET /v1/view/account')
    const expiryOf = ({ key }: Client) => keys.find((one) => one.key === key)!.untilEpochMs
    assert.equal(expiryOf(page), expiryOf(admin))
  },
)

t("[TOKEN-5] a browser's key cannot add keys or tokens through the local socket", async () => {
  const key = site.signing(await browser(await newUser()), 'socket')
  await assert.rejects(site.login(key), /browser/)
  await assert.rejects(site.token(key, 'gateway'), /browser/)
  await assert.rejects(browser(key), /browser/)
})

t(
  '[NAME-6] a single sign-on key is rejected once the config excludes its user or withdraws its role',
  async () => {
    const rules = { 'sign_on.method': '"proxy"', 'sign_on.require_account': 'false' }
    await site.reload({ ...rules, 'sign_on.users': '["*"]', 'sign_on.admins': '["sso-cat"]' })
    const signOn = async (name: string) =>
      site.openBrowser(newIdentity(name), await site.signOn(name))
    const [ada, eve, cat] = [
      await signOn('sso-ada'),
      await signOn('sso-eve'),
      await signOn('sso-cat'),
    ]
    const { link } = await call<NewLink>(cat.via, 'POST /v1/links', { user: 'guest', role: 'user' })
    const [late, code] = [newIdentity('sso-eve'), await site.signOn('sso-eve')]
    await site.reload({ 'sign_on.users': '["*", "-sso-eve"]', 'sign_on.admins': '[]' })
    await assert.rejects(site.openBrowser(late, code), /no_login/)
    // A request that another member forwards is checked in the same way.
    const request = (client: typeof late) => site.ask(site.signing(client, 'socket'), {})
    await request(ada)
    for (const ended of [eve, cat, late]) await assert.rejects(request(ended), /unproven/)
    await assert.rejects(site.openBrowser(newIdentity('guest'), link.split('=')[1]!), /no_login/)
  },
)

t('[NAME-5] a submission in progress is rejected if its key is revoked meanwhile', async (ctx) => {
  const service = createServer().listen(0, '127.0.0.1')
  ctx.after(() => service.close().closeAllConnections())
  await once(service, 'listening')
  const origin = `http://127.0.0.1:${(service.address() as AddressInfo).port}`
  await site.reload({ 'data.allow': `["${origin}"]` })
  const login = { kind: 'registry', name: 'r', origin, repository: 'a', realm: origin }
  await forEachRevocation(['a local key', 'a login', 'a browser'], async (client, revoke) => {
    const submitted = site.submit(client, {}, [{ ...login, username: 'u', password: 'p' }])
    const [, response] = (await once(service, 'request')) as [unknown, ServerResponse]
    await revoke()
    response.end('{"token":"pull"}')
    await assert.rejects(submitted, /revoked/)
  })
})

t(
  '[DATA-9] alter rejects new inputs that contain inherited.json, a file that grants remote data access',
  async () => {
    const owner = await newUser()
    const job = await site.submit(owner, { inherits: 1 })
    const { via } = owner
    const alter = async (path: string) => {
      const files = [{ path, sizeBytes: 0, chunks: [] }]
      const { treeHash: tree } = await call<{ treeHash: string }>(via, 'POST /v1/trees', { files })
      return site.ask(owner, { verb: 'alter', job, change: { inputs: tree, inputs_bytes: 1_000 } })
    }
    await alter('input')
    await assert.rejects(alter(inheritedListPath), /inherited.json/)
  },
)
