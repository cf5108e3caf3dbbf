// WebSocket endpoints and long streams: access rules, limits, keep-alive lines and revocation.

import { once } from 'node:events'
import { connect } from 'node:net'
import type { Duplex } from 'node:stream'
import { text } from 'node:stream/consumers'
import type { Gate } from '../../../node/http/authentication.ts'
import type { Viewer } from '../../../node/http/caller.ts'
import { endpointsFor } from '../../../node/http/endpoint.ts'
import { noParams } from '../../../node/http/params.ts'
import { startServer } from '../../../node/http/server.ts'
import type { Upgrade } from '../../../node/http/upgrade.ts'
import { createLogger } from '../../../node/system/logger.ts'
import { openWebSocket, UpgradeRefused } from '../../../node/web/websocket.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import type { AnyRoutes } from './fake-endpoints.ts'

const t = suite('WebSocket endpoints')

const viewer: Viewer = { user: 'ada', key: '', browser: '', isAdmin: false, others: 'none' }
const access = { socket: 'user', browser: 'none', remote: 'read' } as const
const headers = { authorization: 'ada' }
const endpoint = endpointsFor<{ readonly signals: AbortSignal[] }, AnyRoutes>()
const endpoints = [
  endpoint('GET /v1/echo', access, noParams, async ({ signals }, _, { signal }) => {
    signals.push(signal)
    return ok({ upgrade: (stream) => void stream.pipe(stream) } satisfies Upgrade)
  }),
  endpoint('GET /v1/tunnel', { ...access, browser: 'public' }, noParams, async () =>
    ok({ upgrade: (stream) => void stream.resume() } satisfies Upgrade),
  ),
  endpoint('GET /v1/quiet', access, noParams, async () =>
    ok({ [Symbol.asyncIterator]: () => ({ next: () => new Promise(() => {}) }) }),
  ),
]

async function start(ctx: Context) {
  const watchers = new Set<() => void>()
  const gate: Gate = {
    headers: {},
    isPublic: true,
    admit: ({ url = '', headers: { authorization: user, from = '' } }) =>
      ok({
        url,
        address: from,
        caller: user ? { via: 'remote', viewer: { ...viewer, user } } : { via: 'anonymous' },
      }),
    watch(_, onEnded) {
      watchers.add(onEnded)
      return { [Symbol.dispose]: () => void watchers.delete(onEnded) }
    },
  }
  const node = { signals: [] as AbortSignal[] }
  const sink = { write: () => {} }
  const server = await startServer({
    listen: { host: '127.0.0.1', port: 0 },
    endpoints,
    node,
    logger: createLogger({ sink, level: 'error', readable: false, linesPerSecondMax: 1 }),
    gate,
    bounds: { connectionsMax: 4, upgradesMax: 6, quietMs: 5 },
  })
  ctx.after(() => server.stop())
  const open = (sent: Record<string, string> = headers, route = 'echo'): Promise<Duplex> =>
    openWebSocket(connect(server.port, '127.0.0.1'), {
      url: `http://localhost/v1/${route}`,
      headers: sent,
    })
  return { server, open, watchers, url: `http://127.0.0.1:${server.port}`, ...node }
}

const statusOf = (opening: Promise<Duplex>): Promise<number> =>
  opening.then(
    () => 101,
    (error: unknown) => (error instanceof UpgradeRefused ? error.status : 0),
  )
const closed = (stream: Duplex): Promise<unknown> =>
  new Promise((resolve) => stream.resume().once('close', resolve))

t('a WebSocket carries bytes, and is refused without authentication', async (ctx) => {
  const { open, url, signals } = await start(ctx)
  assert.equal(await text((await open()).end('hello')), 'hello')
  assert.equal(await statusOf(open({})), 401)
  const plain = await fetch(`${url}/v1/echo`, { headers })
  assert.equal(plain.status, 400)
  assert.match(await plain.text(), 'must forward the headers Upgrade')
  await eventually(() => signals.length === 2 && signals.every(({ aborted }) => aborted))
})

t(
  'WebSockets have their own connection limit, and are closed when the server stops',
  async (ctx) => {
    const { server, open } = await start(ctx)
    const streams: Duplex[] = []
    for (let index = 0; index < 6; index++) streams.push(await open({ authorization: `u${index}` }))
    assert.equal(await statusOf(open()), 503)
    await Promise.all([...streams.map(closed), server.stop()])
  },
)

t("one client's tunnels may use at most half of the allowed WebSockets", async (ctx) => {
  const { open } = await start(ctx)
  const statuses: number[] = []
  for (const from of ['::1:1', '::1:2', '::1:3', '::1:4', '127.0.0.2']) {
    statuses.push(await statusOf(open({ from }, 'tunnel')))
  }
  assert.equal([...statuses, await statusOf(open())], [101, 101, 101, 503, 101, 101])
})

t(
  'an idle stream is sent empty lines as keep-alives, and revoking a key closes all its streams',
  async (ctx) => {
    const { server, open, watchers } = await start(ctx)
    const socket = connect(server.port, '127.0.0.1').setEncoding('utf8')
    socket.write('GET /v1/quiet HTTP/1.1\r\nhost: localhost\r\nauthorization: ada\r\n\r\n')
    let received = ''
    socket.on('data', (data: string) => (received += data))
    await eventually(() => received.includes('1\r\n\n\r\n1\r\n\n\r\n'))
    const other = await open()
    const ended = Promise.all([once(socket, 'close'), closed(other)])
    for (const onEnd of watchers) onEnd()
    await ended
    assert.equal(received.endsWith('\r\n0\r\n\r\n'), false)
    await eventually(() => watchers.size === 0)
  },
)
