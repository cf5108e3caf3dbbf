// Tests that unauthenticated connections leave capacity for other clients, on a TCP port as on a
// socket.

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { Gate } from '../../../node/http/authentication.ts'
import type { Viewer } from '../../../node/http/caller.ts'
import { startServer } from '../../../node/http/server.ts'
import { createLogger } from '../../../node/system/logger.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { endpoints, fakeNode } from './fake-endpoints.ts'

const t = suite('unauthenticated connections')

const viewer: Viewer = { user: 'ada', key: '', browser: '', isAdmin: false, others: 'none' }
const gate: Gate = {
  headers: {},
  isPublic: true,
  watch: () => undefined,
  admit: ({ url = '', headers }) =>
    ok({
      url,
      caller: headers['x-gridnode-session'] ? { via: 'browser', viewer } : { via: 'anonymous' },
    }),
}

t('a new connection evicts the oldest unauthenticated one, never a logged-in one', async (ctx) => {
  const logger = createLogger({
    sink: { write: () => {} },
    level: 'error',
    readable: false,
    linesPerSecondMax: 1,
  })
  const server = await startServer({
    listen: { host: '127.0.0.1', port: 0 },
    endpoints,
    node: fakeNode(),
    logger,
    gate,
    bounds: { connectionsMax: 8 },
  })
  ctx.after(() => server.stop())
  const open = async (header = ''): Promise<Socket> => {
    const socket = connect(server.port, '127.0.0.1')
    ctx.after(() => socket.destroy())
    socket.on('error', () => {})
    socket.write(`GET /v1/info HTTP/1.1\r\nhost: localhost\r\n${header}\r\n`)
    const [answer] = (await once(socket, 'data')) as [Buffer]
    assert.match(answer.toString(), 'HTTP/1.1 200')
    return socket
  }
  const known = await open('x-gridnode-session: 1\r\n')
  const strangers: Socket[] = []
  for (let at = 0; at < 6; at++) strangers.push(await open())
  await eventually(() => strangers.filter(({ closed }) => closed).length === 2)
  assert.equal(
    [known, ...strangers].map(({ closed }) => closed),
    [false, true, true, false, false, false, false],
  )
  const taken = startServer({
    listen: { host: '127.0.0.1', port: server.port },
    endpoints,
    node: fakeNode(),
    logger,
    gate,
  })
  await assert.rejects(taken, /cannot listen on 127.0.0.1 port \d+: .*in use/)
})
