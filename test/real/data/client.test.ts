// Tests the HTTP client's guard, redirects, timeouts and proxy, with nginx and tinyproxy [DATA-7].
// Public addresses appear only in an injected resolver: every socket goes to 127.0.0.1.

import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect, Socket, type TcpNetConnectOpts } from 'node:net'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { setDefaultCACertificates } from 'node:tls'
import { openHttpClient, type HttpClientOptions } from '../../../node/data/client.ts'
import { systemNetwork, type Network } from '../../../node/data/connection.ts'
import type { AddressPolicy, HttpRequest } from '../../../node/data/interface.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { startScriptedServer } from '../../node/data/scripted-server.ts'
import { freePort } from '../free-ports.ts'
import { startFileServer, type FileServer } from './file-server.ts'
import { startServer } from './service.ts'

const t = suite('HTTP client for remote data')
const denied = /does not allow this address/
const portOf = (origin: string): number => Number(new URL(origin).port)
let secure: FileServer

t.before(async (ctx) => {
  const directives = [
    'location = /name { return 200 "$ssl_server_name $http_host"; }',
    'location = /closing { keepalive_timeout 0; }',
  ]
  secure = await startFileServer(ctx, { tls: true, directives })
  writeFileSync(join(secure.root, 'file'), 'content')
  setDefaultCACertificates([readFileSync(secure.certificate, 'utf8')])
})

type Get = (url: string, more?: Partial<HttpRequest>) => Promise<string>

function open(
  ctx: Context,
  policy: Partial<AddressPolicy>,
  options: Omit<HttpClientOptions, 'policy'> = {},
): Get {
  const client = openHttpClient({ policy: () => ({ from: [], never: [], ...policy }), ...options })
  ctx.after(() => client.close())
  return async (url, more) => {
    const { status, body } = await client.request({ url, signal: ctx.signal, ...more })
    return `${status} ${await text(body)}`
  }
}

/** Resolves names from a table, records the intended addresses, and connects to a local port. */
function fakeNetwork(names: Record<string, string[]>): Network & { dialed: unknown[] } {
  const dialed: unknown[] = []
  const connectLocally = ({ host = '', port, lookup }: TcpNetConnectOpts): Socket => {
    lookup?.(host, { all: true }, (_, addresses) => dialed.push(addresses))
    return connect(port === 443 ? portOf(secure.origin) : port, '127.0.0.1')
  }
  return {
    dialed,
    resolve: async (name) =>
      names[name] ?? Promise.reject(Object.assign(new Error(name), { code: 'ENOTFOUND' })),
    localAddresses: () => ['12.0.0.1'],
    connect: connectLocally,
  }
}

t(
  'a public host name is contacted at the address that was checked, and its certificate is verified',
  async (ctx) => {
    const network = fakeNetwork({ localhost: ['11.0.0.1'], 'other.test': ['11.0.0.1'] })
    const get = open(ctx, { from: ['public'] }, { network })
    assert.equal(
      await get('https://localhost/name', { secretHeaders: { Host: 'x' } }),
      '200 localhost localhost',
    )
    assert.equal(await get('https://localhost/file'), '200 content')
    assert.equal(network.dialed, [[{ address: '11.0.0.1', family: 4 }]], 'one connection')
    await assert.rejects(get('https://other.test/file'), /cannot verify the TLS certificate/)
    await assert.rejects(get('https://11.0.0.1/file'), /cannot verify the TLS certificate/)
  },
)

t(
  'a slow reader gets intact TLS responses, whether the connection is reused or closed',
  async (ctx) => {
    const content = Array.from({ length: 300_000 }, (_, index) => index).join()
    for (const name of ['large', 'closing']) writeFileSync(join(secure.root, name), content)
    const client = openHttpClient({ environment: {} })
    ctx.after(() => client.close())
    for (const name of ['large', 'large', 'closing', 'large']) {
      const { body } = await client.request({ url: `${secure.origin}/${name}`, signal: ctx.signal })
      await eventually(() => body.readableLength >= body.readableHighWaterMark)
      assert.ok(body.readableLength < content.length / 2, 'the socket is paused')
      assert.ok((await text(body)) === content)
    }
  },
)

t('a connection uses the address that the supplied DNS lookup returns', async () => {
  const socket = systemNetwork.connect({
    host: 'unresolvable.invalid',
    port: portOf(secure.origin),
    autoSelectFamily: true,
    lookup: (_name, _options, done) =>
      process.nextTick(done, null, [{ address: '127.0.0.1', family: 4 }]),
  })
  await once(socket, 'connect')
  socket.destroy()
})

t('a read is sent once more if the server closes the connection, a write is not', async (ctx) => {
  const { origin, requests } = await startScriptedServer(ctx, ({ url, socket }, response, index) =>
    url === '/once' && index === 1 ? response.end('again') : socket.destroy(),
  )
  const get = open(ctx, { from: [origin] })
  assert.equal(await get(`${origin}/once`), '200 again')
  await assert.rejects(get(`${origin}/always`), /closed by the server/)
  await assert.rejects(get(`${origin}/write`, { method: 'POST' }), /closed by the server/)
  assert.equal(
    requests.map(({ url }) => url),
    ['/once', '/once', '/always', '/always', '/write'],
  )
})

t('a header from a ticket cannot split a request', async (ctx) => {
  const { origin, requests } = await startScriptedServer(ctx, (_, response) => response.end())
  const secretHeaders = { authorization: 'a\r\nhost: other' }
  await assert.rejects(open(ctx, { from: [origin] })(origin, { secretHeaders }), /invalid header/)
  assert.equal(requests.length, 0)
})

t('closing the client ends a request that is connecting', async (ctx) => {
  const { origin } = await startScriptedServer(ctx, () => {})
  const socket = new Socket()
  const dialed = Promise.withResolvers<void>()
  const network = { ...fakeNetwork({}), connect: () => (dialed.resolve(), socket) }
  const client = openHttpClient({ environment: {}, network })
  const response = client.request({ url: origin, signal: ctx.signal })
  await dialed.promise
  client.close()
  await assert.rejects(response, /the HTTP client is closed/)
  assert.ok(socket.destroyed)
})

t('no connection is made to an address that is not public', async (ctx) => {
  const names = {
    mixed: ['11.0.0.1', '10.0.0.1'],
    own: ['12.0.0.1'],
    never: ['13.0.0.1'],
    none: [],
  }
  const network = { ...fakeNetwork(names), connect: () => assert.fail('connected') }
  const get = open(ctx, { from: ['public'], never: ['13.0.0.0/8'] }, { network })
  const literals = ['127.1', '0x7f000001', '2130706433', '0177.0.0.1', '[::1]', '[::ffff:10.0.0.1]']
  for (const host of [...Object.keys(names), ...literals]) {
    await assert.rejects(get(`https://${host}/`), denied)
  }
})

t(
  'a newly denied network is refused on the next request, even with a connection already open',
  async (ctx) => {
    const policy = { from: ['public'], never: [] as string[] }
    const get = open(ctx, policy, { network: fakeNetwork({ localhost: ['11.0.0.1'] }) })
    await get('https://localhost/file')
    policy.never = ['11.0.0.0/8']
    await assert.rejects(get('https://localhost/file'), denied)
  },
)

t('a redirect to an origin that is not allowed makes no connection', async (ctx) => {
  const inner = await startScriptedServer(ctx, (_, response) => response.end())
  const outer = await startScriptedServer(ctx, (_, response) =>
    response.writeHead(302, { location: inner.origin }).end(),
  )
  await assert.rejects(open(ctx, { from: [outer.origin] })(outer.origin), denied)
  assert.equal(inner.connections(), 0)
})

t(
  'five redirects are followed with the request body, and secrets are not sent to another origin',
  async (ctx) => {
    const other = await startScriptedServer(ctx, (request, response) => request.pipe(response))
    const first = await startScriptedServer(ctx, ({ url = '' }, response) => {
      const left = Number(url.slice(1))
      response.writeHead(307, { location: left > 1 ? `/${left - 1}` : other.origin }).end()
    })
    const get = open(ctx, { from: [first.origin, other.origin] })
    const body = { sizeBytes: 4, open: () => Readable.from(['data']) }
    const secretHeaders = { authorization: 'Bearer x' }
    assert.equal(await get(`${first.origin}/5`, { method: 'PUT', body, secretHeaders }), '200 data')
    assert.ok(first.requests.every(({ headers }) => headers.authorization === 'Bearer x'))
    assert.equal(other.requests[0]?.headers.authorization, undefined)
    await assert.rejects(get(`${first.origin}/6`), /more than 5 redirects/)
  },
)

t(
  'a timeout or an abort fails a request while it connects or waits for the response',
  async (ctx) => {
    const { origin } = await startScriptedServer(ctx, ({ url }, response) => {
      if (url === '/body') response.write('x')
    })
    const get = open(ctx, { from: [origin] }, { idleTimeoutMs: 100 })
    await assert.rejects(get(`${origin}/head`), /no data for/)
    await assert.rejects(get(`${origin}/body`), /Body Timeout/)
    const network = { ...fakeNetwork({}), connect: () => new Socket() }
    await assert.rejects(
      open(ctx, { from: [origin] }, { network, connectTimeoutMs: 20 })(origin),
      /cannot connect within/,
    )
    for (const options of [{ network }, {}]) {
      const signal = AbortSignal.timeout(20)
      await assert.rejects(
        open(ctx, { from: [origin] }, options)(origin, { signal }),
        /due to timeout/,
      )
    }
    const failing = new Readable({ read: () => void failing.destroy(new Error('disk error')) })
    const body = { sizeBytes: 1, open: () => failing }
    await assert.rejects(
      open(ctx, { from: [origin] })(origin, { method: 'PUT', body }),
      /disk error/,
    )
  },
)

t(
  'a proxy is sent the checked IP address, or the host name only with data.proxy_resolves',
  async (ctx) => {
    const proxy = await startScriptedServer(ctx, () => {})
    const targets: unknown[] = []
    proxy.server.on('connect', ({ url }, socket: Socket) => {
      targets.push(url)
      const server = connect(portOf(secure.origin), '127.0.0.1').on('error', () => {})
      socket.on('error', () => {}).once('close', () => server.destroy())
      socket.write('HTTP/1.1 200 OK\r\n\r\n')
      socket.pipe(server).pipe(socket)
    })
    const network = fakeNetwork({ localhost: ['2a00::1', '11.0.0.1'], 'inner.test': ['10.0.0.1'] })
    const policy = { from: ['public'], proxy: proxy.origin, proxyResolves: false }
    const get = open(ctx, policy, { network })
    assert.equal(await get('https://localhost/name'), '200 localhost localhost')
    await assert.rejects(get('https://unknown.test/'), /must set data.proxy_resolves/)
    policy.proxyResolves = true
    await assert.rejects(get('https://inner.test/'), denied)
    await assert.rejects(get('https://10.0.0.1/'), denied)
    await assert.rejects(get('https://intranet/'), /cannot resolve/)
    await assert.rejects(get('https://unknown.test/'), /cannot verify the TLS certificate/)
    assert.equal(targets, ['11.0.0.1:443', 'unknown.test:443'])
  },
)

t('tinyproxy forwards HTTP and tunnels HTTPS, with credentials', async (ctx) => {
  const plain = await startScriptedServer(ctx, ({ headers }, response) =>
    response.end(`${headers.via?.includes('tinyproxy')} ${headers['proxy-authorization']}`),
  )
  const [directory, port] = [ctx.tmp(), await freePort()]
  const config = join(directory, 'config')
  writeFileSync(config, `Port ${port}\nListen 127.0.0.1\nBasicAuth site pass-word\n`)
  await startServer(ctx, ['tinyproxy', '-d', '-c', config], { directory, port })
  const from = [plain.origin, secure.origin]
  const get = open(ctx, { from, proxy: `http://site:pass%2Dword@127.0.0.1:${port}` })
  for (const _ of [1, 2]) {
    assert.equal(await get(plain.origin), '200 true undefined')
    assert.equal(await get(`${secure.origin}/file`), '200 content')
  }
  await assert.rejects(get('http://127.0.0.1:1/'), denied)
  const anonymous = { from, proxy: `http://127.0.0.1:${port}` }
  for (const origin of from) {
    await assert.rejects(open(ctx, anonymous)(origin), /^the proxy responded with 407/)
  }
  assert.equal(
    await open(ctx, { ...anonymous, noProxy: from })(plain.origin),
    '200 undefined undefined',
  )
})
