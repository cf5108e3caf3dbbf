// Sends malformed requests to the socket of the local API as raw bytes. Each gets a response or a
// closed connection, no internal error occurs, and a valid request succeeds afterwards.

import { connect } from 'node:net'
import { join } from 'node:path'
import { socketGate } from '../../node/http/authentication.ts'
import { startServer } from '../../node/http/server.ts'
import type { Logger } from '../../node/system/logger.ts'
import { assert, suite } from '../harness.ts'
import { endpoints, fakeNode } from '../node/http/fake-endpoints.ts'
import { seededRandom } from '../sim/random.ts'
import { mutateBytes } from './mutate.ts'

const seed = 1
const requests = 250

const t = suite(`the local API, fuzzed with seed ${seed}`)

const body = '{"site":"site-a.example","limit":"5"}'
const seeds = [
  'GET /v1/info HTTP/1.1\r\nhost: x\r\n\r\n',
  'GET /v1/jobs?state=open&limit=5 HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n',
  `POST /v1/credit HTTP/1.1\r\nhost: x\r\ncontent-length: ${body.length}\r\n\r\n${body}`,
  'POST /v1/jobs HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n',
  'PUT /v1/chunks/abab HTTP/1.1\r\nhost: x\r\nexpect: 100-continue\r\ncontent-length: 9\r\n\r\n',
  'GET /v1/jobs/abcd/log?task=0&stream=stdout HTTP/1.0\r\n\r\n',
]

async function say(path: string, text: string): Promise<string> {
  const socket = connect(path)
  let heard = ''
  socket.on('error', () => undefined)
  socket.on('data', (piece) => {
    if (heard.length < 65_536) heard += piece.toString('latin1')
  })
  const closed = new Promise((resolve) => socket.once('close', resolve))
  socket.end(Buffer.from(text, 'latin1'))
  await closed
  return heard
}

t(`receives ${requests} mutated requests and keeps serving`, async (ctx) => {
  const failures: string[] = []
  const ignore = (): undefined => undefined
  const logger = {
    debug: ignore,
    info: ignore,
    warn: ignore,
    error: (what: string, fields: unknown) => {
      failures.push(`${what} ${JSON.stringify(fields)}`)
    },
  } as unknown as Logger
  const socketPath = join(ctx.tmp(), 'api.sock')
  const server = await startServer({
    socketPath,
    socketMode: 0o600,
    endpoints,
    node: fakeNode(),
    logger,
    gate: socketGate({ isAdmin: true, watch: () => undefined }),
  })
  ctx.after(() => server.stop())
  const random = seededRandom(seed, 'http')
  for (let left = requests; left > 0; left--) {
    const request = mutateBytes(random.pick(seeds), random, seeds).slice(0, 200_000)
    const heard = await say(socketPath, request)
    if (heard !== '') assert.match(heard, /^HTTP\/1\.1 [1-5][0-9][0-9] /)
  }
  assert.match(await say(socketPath, seeds[0]!), /^HTTP\/1\.1 200 OK/)
  assert.equal(failures, [])
})
