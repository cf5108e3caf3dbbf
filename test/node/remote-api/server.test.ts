// The gateway over real TLS: its certificate, authentication, and the limits for clients that have
// not authenticated.

import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { connect as connectTcp, createServer, type AddressInfo, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { connect, type ConnectionOptions, type TLSSocket } from 'node:tls'
import { authorityOf } from '../../../node/http/certificate.ts'
import { endpointsFor } from '../../../node/http/endpoint.ts'
import { noParams } from '../../../node/http/params.ts'
import type { GatewayBounds } from '../../../node/remote-api/connections.ts'
import { proxiedAuthenticator, type CredentialParts } from '../../../node/remote-api/credentials.ts'
import { startGateway } from '../../../node/remote-api/server.ts'
import { clock } from '../../../node/system/clock.ts'
import { createLogger } from '../../../node/system/logger.ts'
import { publicKeyInfo } from '../../../protocol/api/gateway.ts'
import { keyPairFromSeed, toHex } from '../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { signCaller } from '../../../protocol/rules/jobs/users/caller.ts'
import { encodeToken } from '../../../protocol/rules/jobs/users/token.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import type { AnyRoutes } from '../http/fake-endpoints.ts'

const t = suite('remote API server')

const site = 'a.example' as SiteName
const pairOf = (name: string) => keyPairFromSeed(Buffer.from(name.padEnd(32, '.')))
const keyOf = (name: string): string => toHex(pairOf(name).publicKey)
const tokenOf = (name: string): string =>
  encodeToken({ site, key: keyOf('site'), addresses: [], user: 'x', seed: pairOf(name).secretKey })
const token = { name: 'portal', scope: 'read', budget: 0n, active: 1 }
const keys = {
  ada: { user: 'ada', how: 'remote', state: 'good' },
  browser: { user: 'ada', how: 'browser', state: 'good' },
  portal: { user: 'bob', how: 'token', state: 'removed', token },
  expired: { user: 'bob', how: 'token', state: 'removed', token, untilEpochMs: 1 },
}
const credentials: CredentialParts = {
  site,
  key: keyOf('site'),
  tables: new Map([
    ['keys', new Map(Object.entries(keys).map(([name, known]) => [keyOf(name), known]))],
  ]),
  others: 'none',
  watch: () => undefined,
  noteUse: () => undefined,
}

let advertised: readonly string[] = []

const endpoint = endpointsFor<undefined, AnyRoutes>()
const endpoints = [
  endpoint(
    'GET /v1/user',
    { socket: 'none', browser: 'none', remote: 'read' },
    noParams,
    async (_, __, { viewer, signer }) => ok(`${viewer.user}, signer ${signer?.name}`),
  ),
  endpoint(
    'GET /v1/login',
    { socket: 'none', browser: 'public', remote: 'none' },
    noParams,
    async () => ok('for browsers'),
  ),
]

function signed(name: string, { siteKey = keyOf('site'), url = '/v1/user', ageMs = 0 } = {}) {
  const request = { target: `${siteKey} GET ${url}`, nowMs: clock.now() - ageMs }
  return `x-gridnode-caller: ${signCaller('root', pairOf(name), request)}\r\n`
}
const bearer = (name: string): string => `authorization: Bearer ${tokenOf(name)}\r\n`
const closed = (socket: Socket): Promise<unknown> =>
  new Promise((resolve) => (socket.closed ? resolve(true) : socket.resume().once('close', resolve)))

async function ask(socket: TLSSocket, header = ''): Promise<string> {
  socket.write(`GET /v1/user HTTP/1.1\r\nhost: a\r\n${header}\r\n`)
  return String(await Promise.race([once(socket, 'data'), closed(socket).then(() => 'closed')]))
}

async function start(ctx: Context, bounds: Partial<GatewayBounds> = {}, isEnabled = true) {
  let log = ''
  const sink = { write: (line: string) => void (log += line) }
  const gateway = await startGateway({
    isEnabled,
    networkKey: pairOf('site'),
    credentials,
    addresses: () => advertised,
    endpoints,
    node: undefined,
    logger: createLogger({ sink, level: 'debug', readable: false, linesPerSecondMax: 1_000 }),
    bounds: { checkMs: 5, ...bounds },
  })
  const server = createServer((socket) => {
    socket.on('error', () => {})
    gateway.accept(socket, socket.remoteAddress!)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  ctx.after(() => gateway.stop().then(() => void server.close()))
  const { port } = server.address() as AddressInfo
  const open = async (localAddress = '127.0.0.1', options: ConnectionOptions = {}) => {
    const raw = connectTcp({ port, host: '127.0.0.1', localAddress })
    const socket = connect({ socket: raw, rejectUnauthorized: false, ...options })
    await once(socket, 'secureConnect')
    return socket.on('error', () => {})
  }
  const get = async (header: string, url = '/v1/user'): Promise<string> => {
    const socket = await open()
    socket.write(`GET ${url} HTTP/1.1\r\nhost: a\r\nconnection: close\r\n${header}\r\n`)
    return (await text(socket)).replace(/^HTTP\/1.1 (\d+)[^]*\r\n\r\n/, '$1 ')
  }
  return { gateway, port, open, get, log: () => log }
}

t(
  '[GATE-1] the certificate is signed with the network key, and TLS 1.2 is refused',
  async (ctx) => {
    const { open } = await start(ctx)
    const certificate = (await open()).getPeerX509Certificate()!
    assert.equal(
      toHex(certificate.publicKey.export({ type: 'spki', format: 'der' })),
      toHex(publicKeyInfo(pairOf('site').publicKey)),
    )
    assert.ok(certificate.verify(certificate.publicKey))
    assert.equal(certificate.subject, 'CN=a.example')
    await assert.rejects(open('127.0.0.1', { maxVersion: 'TLSv1.2' }), /protocol version/)
  },
)

t(
  "[GATE-1] the certificate verifies against the site's CA only for the site's current addresses",
  async (ctx) => {
    const { open } = await start(ctx)
    const verify = async (host: string, signer = 'site') =>
      open('127.0.0.1', {
        host,
        ca: await authorityOf(site, pairOf(signer)),
        rejectUnauthorized: true,
      })
    for (const host of ['127.0.0.1', '::1', 'localhost', site]) await verify(host)
    await assert.rejects(verify('head.a.example'), /altnames/)
    advertised = [
      'head.a.example:7700',
      '192.0.2.7:7700',
      '[2001:db8::a:7]:7700',
      'https://web.example/',
    ]
    for (const host of ['head.a.example', '192.0.2.7', '2001:db8::a:7']) await verify(host)
    await assert.rejects(verify('web.example'), /altnames/)
    await assert.rejects(verify(site, 'other'), /unable to verify|signature/)
  },
)

/** The authority as a user has saved it. */
const savedAuthority = `-----BEGIN CERTIFICATE-----
MIIBZzCCARmgAwIBAgIQAZLmhUi0JKHzQqLJw9BRBDAFBgMrZXAwMTEbMBkGA1UE
CwwSZ3JpZG5vZGUgYXV0aG9yaXR5MRIwEAYDVQQDDAlhLmV4YW1wbGUwIBcNNzAw
MTAxMDAwMDAwWhgPOTk5OTEyMzEyMzU5NTlaMDExGzAZBgNVBAsMEmdyaWRub2Rl
IGF1dGhvcml0eTESMBAGA1UEAwwJYS5leGFtcGxlMCowBQYDK2VwAyEAfHR7EbhQ
Kbq4mKBiTCCNzyAmjM3gUUz99pPa/XRVmXWjRTBDMBIGA1UdEwEB/wQIMAYBAf8C
AQAwDgYDVR0PAQH/BAQDAgIEMB0GA1UdDgQWBBQ51e5NNmLz2v2Yl7yMegDlhX0J
AzAFBgMrZXADQQCNNe3Ie8xQKTKCrVsvJH6xL36hvalz2ZzT5VCEEA0NC0BSCSpr
CQ0qWiYjmlbX5X7a/u6iPG2A4LBnsCUl5xwA
-----END CERTIFICATE-----
`

t('[GATE-1] a saved copy of the authority stays valid', async (ctx) => {
  const { open } = await start(ctx)
  const socket = await open('127.0.0.1', { host: site, ca: savedAuthority })
  assert.equal(socket.authorized, true)
})

t(
  '[GATE-7] a request needs a valid signature or token, and is attributed to the user who owns the key',
  async (ctx) => {
    const { get, log } = await start(ctx)
    const cases: readonly (readonly [Promise<string>, RegExp])[] = [
      [get(signed('ada')), /^200 "ada, signer undefined"/],
      [get(signed('portal')), /^200 "bob, signer undefined"/],
      [get(bearer('portal')), /^200 "bob, signer bob\/gridnode\/user"/],
      [get(''), /^401 .*no_login.*Authorization: Bearer/],
      [get(signed('unknown')), /^401 .*no_login/],
      [get(signed('browser')), /^401 .*no_login/],
      [get(bearer('unknown')), /^401 .*no_login/],
      [get(bearer('ada')), /^401 .*expected a token/],
      [get(bearer('expired')), /^401 .*the token portal expired on 1970/],
      [get(bearer('portal').replace(/..\r/, '\r')), /^401 .*damaged/],
      [get(signed('ada', { siteKey: keyOf('other') })), /^403 .*bad_signature/],
      [get(signed('ada', { url: '/v1/other' })), /^403 .*bad_signature/],
      [get(signed('ada', { ageMs: 360_000 })), /^403 .*clock/],
      [get('', `/v1/user?access_token=${tokenOf('portal')}`), /^401 /],
      [get('', '/v1/login'), /^404 /],
      [get('', '/'), /^404 /],
    ]
    const responses = await Promise.all(cases.map(([response]) => response))
    for (const [index, [, expected]] of cases.entries()) assert.match(responses[index]!, expected)
    assert.equal([...responses, log()].join().includes(tokenOf('portal').slice(5, 30)), false)
  },
)

t(
  '[TOKEN-1] the console port accepts API tokens only with api.remote set, and not over remote plain HTTP',
  () => {
    const outcome = (remoteAddress: string | undefined, headers = {}, isEnabled = true) => {
      const request = {
        method: 'GET',
        socket: { remoteAddress },
        headers: { authorization: `Bearer ${tokenOf('portal')}`, ...headers },
      } as unknown as IncomingMessage
      const admitted = proxiedAuthenticator(credentials, isEnabled)(request, '/v1/user')
      return admitted?.loginRefusal?.reason ?? admitted?.caller.via
    }
    assert.equal(outcome(undefined, { 'x-forwarded-proto': 'https' }), 'remote')
    assert.equal(outcome('::ffff:127.0.0.1'), 'remote')
    assert.equal(outcome('192.0.2.7', { 'x-forwarded-proto': 'https' }), 'no_login')
    assert.equal(outcome(undefined, { 'x-forwarded-proto': 'http' }), 'no_login')
    assert.equal(outcome(undefined, {}, false), 'no_remote')
    assert.equal(outcome(undefined, { authorization: 'Bearer of-the-web-server' }), undefined)
  },
)

t('without api.remote, every request is rejected with no_remote', async (ctx) => {
  const { get } = await start(ctx, {}, false)
  for (const header of ['', signed('ada'), bearer('portal')]) {
    assert.match(await get(header), /^403 .*no_remote.*gridnode login ssh:\/\/HOST/)
  }
})

t(
  '[GATE-6] a connection flood evicts only unauthenticated connections from the same address',
  async (ctx) => {
    const { open, gateway } = await start(ctx, { anonymousMax: 4, connectionsPerUserMax: 1 })
    const user = await open('127.0.0.2')
    assert.match(await ask(user, signed('ada')), 'HTTP/1.1 200')
    const slow = await open('127.0.0.3')
    const flood: TLSSocket[] = []
    for (let index = 0; index < 8; index++) flood.push(await open('127.0.0.2'))
    await Promise.all(flood.slice(0, 5).map(closed))
    assert.equal(gateway.counters()['api_refused_busy'], 5)
    assert.match(await ask(user, signed('ada')), 'HTTP/1.1 200')
    assert.match(await ask(slow, signed('ada')), 'ada has too many connections')
    assert.match(await ask(slow, bearer('portal')), 'HTTP/1.1 200')
  },
)

t('[GATE-6] an unauthenticated connection is closed after a time limit', async (ctx) => {
  const { port, gateway } = await start(ctx, { anonymousMs: 20 })
  await closed(connectTcp(port, '127.0.0.1').on('error', () => {}))
  assert.equal(gateway.counters()['api_refused_busy'], 1)
})

t(
  '[GATE-6] only unauthenticated connections are closed for sending too many bytes',
  async (ctx) => {
    const { open, gateway } = await start(ctx, { anonymousBytesMax: 8_192, anonymousMs: 3_600_000 })
    const [user, other] = [await open(), await open()]
    await ask(user, signed('ada'))
    // The HTTP parser skips empty lines without a limit.
    for (const socket of [user, other]) socket.write('\r\n'.repeat(6_000))
    await eventually(() => gateway.counters()['api_refused_busy'] === 1)
    await closed(other)
    assert.match(await ask(user, signed('ada')), 'HTTP/1.1 200')
  },
)

t('[GATE-6] unauthenticated requests are rate-limited per source and in total', async (ctx) => {
  const { open } = await start(ctx, { perSourcePerMinute: 3, totalPerMinute: 5 })
  const login = async () => ask(await open('127.0.0.2'), signed('ada'))
  for (let index = 0; index < 5; index++) assert.match(await login(), 'HTTP/1.1 200')
  const guessing = await open('127.0.0.3')
  await eventually(async () => (await ask(guessing, bearer('unknown'))) === 'closed')
  const isRefused = (address: string) =>
    open(address)
      .then(() => false)
      .catch(() => true)
  await eventually(() => isRefused('127.0.0.3'))
  let source = 10
  await eventually(() => isRefused(`127.0.0.${source++}`))
  assert.match(await login(), 'HTTP/1.1 200')
})
