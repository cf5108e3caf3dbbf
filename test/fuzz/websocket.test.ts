// Sends mutated WebSocket frames to the byte stream of tunnels and sessions. The stream must close
// without crashing the process, and deliver no more bytes than were sent.

import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import { acceptWebSocket } from '../../node/web/websocket.ts'
import { assert, suite } from '../harness.ts'
import { seededRandom } from '../sim/random.ts'
import { mutateBytes } from './mutate.ts'

const seed = 1
const cases = 250

const t = suite(`WebSocket frames, fuzzed with seed ${seed}`)

const handshake =
  'GET / HTTP/1.1\r\nhost: x\r\nconnection: upgrade\r\nupgrade: websocket\r\n' +
  `sec-websocket-version: 13\r\nsec-websocket-key: ${btoa('0123456789abcdef')}\r\n\r\n`
/** The mask is zero, so that the payload stays readable. */
const frame = (first: number, payload = ''): string =>
  `${String.fromCharCode(first, 0x80 + payload.length)}\0\0\0\0${payload}`
const seeds = [
  frame(0x82, 'hello') + frame(0x82),
  frame(0x02, 'hel') + frame(0x89, 'ping') + frame(0x80, 'lo') + frame(0x88, '\x03\xe8'),
  `${frame(0x8a)}\x82\xfe\x01\0\0\0\0\0${'x'.repeat(256)}${frame(0x88)}`,
]

t(`the stream closes without a crash after each of ${cases} mutated inputs`, async (ctx) => {
  const path = join(ctx.tmp(), 'tunnel.sock')
  const server = createServer().on('upgrade', (request, socket, head) =>
    acceptWebSocket(request, socket, head, (stream) => server.emit('stream', stream)),
  )
  ctx.after(() => server.close())
  await once(server.listen(path), 'listening')
  const deliveredBytes = async (frames: string): Promise<number> => {
    const client = connect(path).on('error', () => undefined)
    client.resume().end(Buffer.from(handshake + frames, 'latin1'))
    const [stream] = (await once(server, 'stream')) as [Duplex]
    let count = 0
    stream.on('data', (bytes: Buffer) => (count += bytes.length))
    if (!stream.closed) await new Promise((resolve) => stream.once('close', resolve))
    return count
  }
  const random = seededRandom(seed, 'websocket')
  for (let left = cases; left > 0; left--) {
    const frames = mutateBytes(random.pick(seeds), random, seeds).slice(0, 200_000)
    assert.ok((await deliveredBytes(frames)) <= frames.length)
  }
  for (const [index, expected] of [5, 5, 256].entries()) {
    assert.equal(await deliveredBytes(seeds[index]!), expected)
  }
})
