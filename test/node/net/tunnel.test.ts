// The WebSocket byte stream, and the errors of opening a tunnel directly or through a proxy.

import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { connect, type AddressInfo, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { WebSocket, WebSocketServer } from 'ws'
import { openTunnel } from '../../../node/net/tunnel.ts'
import { codeOf } from '../../../node/system/failure.ts'
import { acceptWebSocket, frameBytesMax, openWebSocket } from '../../../node/web/websocket.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { freePort } from '../../real/free-ports.ts'

const t = suite('WebSocket tunnel')

async function listening(ctx: Context, server: Server): Promise<string> {
  const sockets: Socket[] = []
  server.on('connection', (socket) => sockets.push(socket))
  ctx.after(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function openServer(ctx: Context): Promise<{ url: string; accepted: Promise<Duplex> }> {
  const { promise: accepted, resolve } = Promise.withResolvers<Duplex>()
  const server = createServer().on('upgrade', (request, socket, head) => {
    if (request.url === '/grid/v1/tunnel') acceptWebSocket(request, socket, head, resolve)
    else socket.end(`HTTP/1.1 ${request.url!.split('/')[1]} No\r\ncontent-length: 0\r\n\r\n`)
  })
  return { url: await listening(ctx, server), accepted }
}

async function openPair(ctx: Context): Promise<[client: Duplex, server: Duplex]> {
  const { url, accepted } = await openServer(ctx)
  return [await openTunnel(`${url}/grid`, {}), await accepted]
}

async function failureOf(stream: Duplex): Promise<string> {
  return codeOf((await once(stream.resume(), 'error'))[0])
}

t(
  'after a half-close, delivers all remaining bytes in the other direction and then closes',
  async (ctx) => {
    const [client, server] = await openPair(ctx)
    const closed = Promise.all([once(client, 'close'), once(server, 'close')])
    const sent = Buffer.alloc(5 * frameBytesMax + 1, 'abcdefg')
    server.pipe(server)
    client.write(Buffer.alloc(0))
    client.end(sent)
    assert.ok(sent.equals(await buffer(client)))
    await closed
  },
)

t('stops reading while nothing consumes the input', async (ctx) => {
  const [client, server] = await openPair(ctx)
  const size = 64 * 2 ** 20
  client.end(Buffer.alloc(size))
  await eventually(() => server.readableLength >= frameBytesMax)
  // A round trip in the other direction gives the server time to read too much.
  server.write('x')
  await once(client, 'data')
  assert.ok(server.readableLength <= 3 * frameBytesMax)
  assert.ok(!client.writableFinished)
  assert.equal((await buffer(server)).length, size)
})

t('reports a reset as an error, not as the end of the input', async (ctx) => {
  const [client, server] = await openPair(ctx)
  server.destroy()
  assert.equal(await failureOf(client), 'broken')
})

t('rejects text frames, oversized frames and data after the end of the stream', async (ctx) => {
  const bytes = (count: number): Buffer => Buffer.alloc(count)
  for (const frames of [['text'], [bytes(frameBytesMax + 1)], [bytes(0), bytes(1)]]) {
    const { url, accepted } = await openServer(ctx)
    const peer = new WebSocket(`${url}/grid/v1/tunnel`).on('error', () => undefined)
    await once(peer, 'open')
    const stream = Object.assign(await accepted, { allowHalfOpen: true })
    for (const frame of frames) peer.send(frame)
    assert.equal(await failureOf(stream), 'malformed')
  }
})

t('pings, and drops a peer that stops responding', async (ctx) => {
  const server = createServer()
  const url = await listening(ctx, server)
  let pings = 0
  new WebSocketServer({ server, autoPong: false }).on('connection', (peer) =>
    peer.on('ping', () => ++pings <= 5 && peer.pong()),
  )
  const socket = connect(Number(new URL(url).port), '127.0.0.1')
  assert.equal(await failureOf(await openWebSocket(socket, { url, pingMs: 20 })), 'timeout')
  assert.ok(pings > 5)
})

t('reports the cause when a tunnel cannot be opened through a web server', async (ctx) => {
  const { url } = await openServer(ctx)
  for (const [base, expected] of [
    [`${url}/400/`, /400\/ responded to a WebSocket request with 400: .* the Upgrade header/],
    [`${url}/404/`, /with 404: .* network\.url/],
    [`${url}/502/`, /with 502: its web server cannot reach the daemon/],
    [`${url.replace('http', 'https')}/`, /the TLS handshake with 127\.0\.0\.1:\d+ failed/],
    [`http://127.0.0.1:${await freePort()}/`, /cannot connect to .*ECONNREFUSED/],
    ['hub.example', /invalid tunnel URL/],
  ] as const) {
    assert.equal(codeOf(await assert.rejects(openTunnel(base, {}), expected)), 'no_tunnel')
  }
})

t('explains the refusals of a proxy without quoting its password', async (ctx) => {
  const valid = `Basic ${btoa('ada:hunter@2')}`
  const server = createServer().on('connect', ({ headers }, socket) =>
    socket.end(`HTTP/1.1 ${headers['proxy-authorization'] === valid ? 403 : 407} No\r\n\r\n`),
  )
  const { host } = new URL(await listening(ctx, server))
  for (const [proxy, expected] of [
    [host, /^127\.0\.0\.1:\d+ refused hub\.example:443 with 407: it requires a password/],
    [`ada:hunter3@${host}`, /407: it rejected the user name or password/],
    [`ada:hunter%402@${host}`, /403: it does not allow that host or port/],
    [`ada:hunter2@127.0.0.1:${await freePort()}`, /cannot connect to the proxy/],
  ] as const) {
    const opening = openTunnel('https://hub.example/', { proxy: `http://${proxy}` })
    const error = await assert.rejects(opening, expected)
    assert.equal(codeOf(error), 'proxy')
    assert.ok(!/hunter|ada/.test(error.message))
  }
})

t('closes the connection when the attempt is aborted', async (ctx) => {
  for (const event of ['upgrade', 'connect']) {
    const server = createServer()
    const url = await listening(ctx, server)
    const attempt = new AbortController()
    const proxy = event === 'connect' ? url : undefined
    const opening = openTunnel(url, { proxy, signal: attempt.signal })
    const [, socket] = (await once(server, event)) as [unknown, Socket]
    attempt.abort(new Error('no longer needed'))
    await Promise.all([assert.rejects(opening, /no longer needed/), once(socket.resume(), 'end')])
  }
})
