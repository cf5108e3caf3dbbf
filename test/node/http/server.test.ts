// Tests the local API over a real Unix socket: responses, refusals, limits, streams, and
// misbehaving clients.

import { existsSync, statSync, writeFileSync } from 'node:fs'
import { Agent, request as open, type ClientRequest, type IncomingMessage } from 'node:http'
import { connect, createServer } from 'node:net'
import { dirname, join } from 'node:path'
import { socketGate } from '../../../node/http/authentication.ts'
import { startServer, type ApiBounds, type ApiServer } from '../../../node/http/server.ts'
import { createLogger } from '../../../node/system/logger.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { openRawClient } from '../../raw-client.ts'
import { endpoints, fakeNode, type FakeNode } from './fake-endpoints.ts'

interface Running {
  readonly server: ApiServer
  readonly node: FakeNode
  readonly path: string
  readonly log: string[]
  ask(method: string, target: string, body?: string | Uint8Array, headers?: object): Promise<Got>
  begin(method: string, target: string, headers?: object): ClientRequest
}

interface Got {
  readonly status: number
  readonly text: string
  readonly json: () => Record<string, unknown>
  /** The refusal's `code: message`. */
  readonly error: string
  /** Whether the response was complete. */
  readonly whole: boolean
}

async function run(ctx: Context, bounds: Partial<ApiBounds> = {}, admin = true): Promise<Running> {
  const path = join(ctx.tmp(), 'node.sock')
  const node = fakeNode()
  const log: string[] = []
  const logger = createLogger({
    sink: { write: (line) => log.push(line) },
    level: 'debug',
    readable: false,
    linesPerSecondMax: 1_000,
  })
  const server = await startServer({
    socketPath: path,
    socketMode: 0o600,
    endpoints,
    node,
    logger,
    gate: socketGate({ isAdmin: admin, watch: () => undefined }),
    bounds: { checkMs: 50, ...bounds },
  })
  ctx.after(() => server.stop())
  const begin = (method: string, target: string, headers: object = {}): ClientRequest =>
    open({ socketPath: path, method, path: target, headers: { ...headers }, agent: false })
  return {
    server,
    node,
    path,
    log,
    begin,
    ask: (method, target, body, headers) => {
      const sent = begin(method, target, headers)
      const got = answerTo(sent)
      sent.end(body)
      return got
    },
  }
}

function answerTo(sent: ClientRequest): Promise<Got> {
  return new Promise((resolve, reject) => {
    sent.on('error', reject)
    sent.on('response', (response) => {
      resolve(readAll(response))
    })
  })
}

async function readAll(response: IncomingMessage): Promise<Got> {
  let text = ''
  let whole = true
  try {
    for await (const chunk of response) text += String(chunk)
  } catch {
    whole = false
  }
  const json = (): Record<string, unknown> => JSON.parse(text) as Record<string, unknown>
  const status = response.statusCode ?? 0
  let error = ''
  if (status >= 400) {
    const { code, message } = json()['error'] as Record<string, string>
    error = `${code}: ${message}`
  }
  return { status, text, json, error, whole }
}

const t = suite('API server')

t(
  'responds with JSON, JSON lines, bytes or an empty body, according to the endpoint',
  async (ctx) => {
    const { ask, node } = await run(ctx)
    const hash = sha256Hex('chunk')
    const json = await ask('POST', '/v1/chunks/missing', JSON.stringify({ hashes: [hash] }))
    assert.equal([json.status, json.json()], [200, { missing: [hash] }])
    const put = await ask('PUT', `/v1/chunks/${hash}`, 'chunk')
    assert.equal([put.status, put.text], [204, ''])
    assert.equal(Buffer.from(node.chunks.get(hash) ?? []).toString(), 'chunk')
    assert.equal((await ask('GET', '/v1/jobs/abcd/events')).text, '{"at":0}\n{"at":1}\n')
    assert.equal((await ask('GET', '/v1/jobs/abcd/results/file?path=a+b')).text, '1234512345')
  },
)

t("accepts administrative requests only on the administrator's socket", async (ctx) => {
  const { ask, node, path } = await run(ctx, {}, false)
  const limit = { site: 'site-b', limit: '7' }
  const got = await ask('POST', '/v1/credit', JSON.stringify(limit))
  assert.equal(got.status, 403)
  assert.match(got.error, /^not_admin: only the site's administrator/)
  assert.equal((await ask('GET', '/v1/info')).status, 200)
  // The client switches to the administrator's socket automatically if it has permission.
  const client = openRawClient(dirname(path))
  await assert.rejects(client.post('/v1/credit', limit), /administrator/)
  assert.equal(node.asked, [])
  const logger = createLogger({
    sink: { write: () => undefined },
    level: 'error',
    readable: false,
    linesPerSecondMax: 1,
  })
  const admin = await startServer({
    socketPath: join(dirname(path), 'admin.sock'),
    socketMode: 0o600,
    endpoints,
    node,
    logger,
    gate: socketGate({ isAdmin: true, watch: () => undefined }),
  })
  ctx.after(() => admin.stop())
  await client.post('/v1/credit', limit)
  assert.equal(node.asked, ['credit site-b 7'])
})

t('a refusal has a stable reason code, and states what was expected', async (ctx) => {
  const { ask, server } = await run(ctx)
  const said = async (method: string, target: string, body?: string): Promise<string> => {
    const got = await ask(method, target, body)
    return `${got.status} ${got.error}`
  }
  assert.equal(
    await said('GET', '/v1/job/abcd'),
    '404 not_found: unknown path /v1/job/abcd; did you mean /v1/jobs/:id?',
  )
  assert.match(await said('GET', '/'), '404 not_found: unknown path /; see /v1/info')
  assert.equal(
    await said('DELETE', '/v1/jobs'),
    '405 method_not_allowed: expected POST or GET for /v1/jobs, got DELETE',
  )
  assert.equal(await said('GET', '/v1/jobs/0000'), '409 ambiguous: 0000 begins 2 jobs')
  assert.equal(
    await said('GET', '/v1/jobs?stat=all'),
    '400 malformed: expected state, user, limit, got stat',
  )
  assert.match(
    await said('GET', '/v1/jobs?state=all&state=open'),
    '400 malformed: parameter state is specified more than once',
  )
  assert.match(await said('GET', '/v1/info?state=all'), '400 malformed: expected no parameters')
  assert.equal(server.counters()['api_refused_not_found'], 2)
  assert.equal(server.counters()['api_refused_malformed'], 3)
})

t('rejects a body above its size limit, with or without Content-Length', async (ctx) => {
  const { ask, begin, server, node } = await run(ctx)
  const big = new Uint8Array(limits.chunkBytes + 1)
  const target = `/v1/chunks/${sha256Hex(big)}`
  const stated = await ask('PUT', target, big)
  assert.equal(stated.status, 413)
  assert.equal(stated.error, 'too_large: expected a body of at most 4194304 bytes, got 4194305')
  const chunked = begin('PUT', target, { 'transfer-encoding': 'chunked' })
  const answer = answerTo(chunked)
  chunked.end(big)
  assert.match((await answer).error, 'too_large: ')
  const polite = begin('PUT', target, { 'content-length': big.length, expect: '100-continue' })
  let continued = false
  polite.on('continue', () => {
    continued = true
  })
  polite.flushHeaders()
  assert.match((await answerTo(polite)).error, 'too_large: ')
  assert.equal(continued, false)
  polite.destroy()
  const useless = await ask('GET', '/v1/info', 'a body', { 'content-length': 6 })
  assert.match(useless.error, 'too_large: this request does not accept a body')
  const most = new Uint8Array(limits.chunkBytes)
  assert.equal((await ask('PUT', `/v1/chunks/${sha256Hex(most)}`, most)).status, 204)
  const asking = { 'content-length': 1, expect: '100-continue' }
  const allowed = begin('PUT', `/v1/chunks/${sha256Hex('x')}`, asking)
  allowed.on('continue', () => allowed.end('x'))
  allowed.flushHeaders()
  assert.equal((await answerTo(allowed)).status, 204)
  assert.equal(node.chunks.size, 2)
  assert.equal(server.counters()['api_refused_too_large'], 4)
})

t(
  'rejects a request body as busy if it exceeds the total buffer limit, then accepts a smaller one',
  async (ctx) => {
    const { ask } = await run(ctx, { bodyBytesTotal: 1_000 })
    assert.match((await ask('POST', '/v1/jobs', 'x'.repeat(5_000))).error, 'busy: ')
    assert.equal((await ask('POST', '/v1/jobs', 'x'.repeat(900))).status, 200)
  },
)

t('hides an internal error from the client, and logs it', async (ctx) => {
  const { ask, log } = await run(ctx)
  const got = await ask('POST', '/v1/jobs', 'broken')
  assert.equal(got.status, 500)
  assert.match(got.error, 'internal: internal error')
  assert.notMatch(got.text, 'secret')
  assert.match(log.join(''), 'secret details of a bug')
  const impatient = await run(ctx, { responseMs: 200 })
  assert.match((await impatient.ask('POST', '/v1/jobs', 'slow')).error, 'timeout: ')
  const latin = await ask('POST', '/v1/jobs', Buffer.from([0xff]))
  assert.match(latin.error, 'malformed: the body is not valid UTF-8')
})

t('ends a stream when its client disconnects', async (ctx) => {
  const { begin, node, server } = await run(ctx)
  for (const target of [`/v1/jobs/beef/log?follow=1`, '/v1/jobs/ffff/events']) {
    const sent = begin('GET', target)
    sent.on('error', () => {})
    await new Promise<void>((resolve) => {
      sent.on('response', (response) => {
        response.on('error', () => {})
        response.once('data', () => resolve())
      })
      sent.end()
    })
    sent.destroy()
    await eventually(() => ['returned', 'aborted'].includes(node.streams.at(-1)?.ended ?? ''))
  }
  await eventually(() => server.counters()['api_aborted'] === 2)
  await eventually(() => server.counters()['api_streams_open'] === 0)
})

t('applies backpressure to a stream, and disconnects a client that never reads', async (ctx) => {
  const { begin, node, server } = await run(ctx, { stallMs: 300 })
  const sent = begin('GET', '/v1/jobs/beef/log')
  sent.on('error', () => {})
  const response = await new Promise<IncomingMessage>((resolve) => {
    sent.on('response', resolve)
    sent.end()
  })
  response.on('error', () => {})
  response.pause()
  const memoryBefore = process.memoryUsage().arrayBuffers
  await eventually(() => server.counters()['api_refused_too_slow'] === 1)
  assert.ok(process.memoryUsage().arrayBuffers - memoryBefore < 50 * 2 ** 20)
  await eventually(() => ['returned', 'aborted'].includes(node.streams[0]?.ended ?? ''))
})

t(
  'aborts a response that cannot be completed, so that it does not appear complete',
  async (ctx) => {
    const { ask, log } = await run(ctx)
    const dead = await ask('GET', '/v1/jobs/dead/log')
    assert.equal([dead.status, dead.text, dead.whole], [200, 'half', false])
    assert.match(log.join(''), 'the disk is gone')
    for (const path of ['short', 'long']) {
      const result = await ask('GET', `/v1/jobs/abcd/results/file?path=${path}`).catch(() => ({
        whole: false,
      }))
      assert.equal(result.whole, false)
    }
    assert.equal((await ask('GET', `/v1/jobs/abcd/results/file?path=fine`)).whole, true)
  },
)

t('serves two clients while a third is stuck', async (ctx) => {
  const { begin, ask } = await run(ctx)
  const stuck = begin('PUT', `/v1/chunks/${'ab'.repeat(32)}`, { 'content-length': 100 })
  stuck.on('error', () => {})
  stuck.write('half')
  const follower = begin('GET', `/v1/jobs/abcd/log?follow=1`)
  follower.on('error', () => {})
  const [first] = await new Promise<[IncomingMessage]>((resolve) => {
    follower.on('response', (response) => resolve([response]))
    follower.end()
  })
  let read = ''
  first.on('data', (chunk: Buffer) => {
    read += chunk.toString()
  })
  first.on('error', () => {})
  await eventually(() => read === 'line\nline\n')
  const many = await Promise.all(Array.from({ length: 20 }, () => ask('GET', '/v1/info')))
  assert.equal(
    many.map((got) => got.status),
    Array.from({ length: 20 }, () => 200),
  )
  stuck.destroy()
  follower.destroy()
})

t('times out a request whose headers or body arrive too slowly', async (ctx) => {
  const { path, begin, server } = await run(ctx, { requestMs: 300, headersMs: 200 })
  const slow = begin('PUT', `/v1/chunks/${'ab'.repeat(32)}`, { 'content-length': 100 })
  slow.write('half')
  const got = await answerTo(slow)
  assert.equal(got.error, 'too_slow: timed out reading the request')
  const raw = connect(path)
  raw.on('error', () => {})
  raw.write('GET /v1/info HTTP/1.1\r\nhost: x\r\nx-slow: ')
  let said = ''
  raw.on('data', (chunk: Buffer) => {
    said += chunk.toString()
  })
  await eventually(() => raw.destroyed)
  assert.match(said, /^HTTP\/1\.1 408 .*"code":"too_slow"/s)
  assert.equal(server.counters()['api_refused_too_slow'], 2)
})

t('rejects input that is not HTTP, and oversized headers', async (ctx) => {
  const { path, server } = await run(ctx)
  for (const [text, word] of [
    ['hello\r\n\r\n', 'malformed'],
    [`GET /v1/info HTTP/1.1\r\nhost: x\r\nx: ${'y'.repeat(20_000)}\r\n\r\n`, 'headers_too_large'],
  ] as const) {
    const raw = connect(path)
    raw.on('error', () => {})
    let said = ''
    raw.on('data', (chunk: Buffer) => {
      said += chunk.toString()
    })
    raw.write(text)
    await eventually(() => raw.destroyed)
    assert.match(said, `"code":"${word}"`)
    assert.equal(server.counters()[`api_refused_${word}`], 1)
  }
})

t('limits the number of connections', async (ctx) => {
  const { path, server, ask } = await run(ctx, { connectionsMax: 4 })
  const held = Array.from({ length: 6 }, () => connect(path).on('error', () => {}))
  await eventually(() => server.counters()['api_refused_busy'] === 2)
  for (const socket of held) socket.destroy()
  await eventually(async () => (await ask('GET', '/v1/info')).status === 200)
})

t(
  "[GATE-6] one user's stalled requests cannot use up the connections of other users",
  async (ctx) => {
    const { begin, ask, server } = await run(ctx, { connectionsMax: 8 }, false)
    const as = (user: string): object => ({ 'x-gridnode-user': user, 'gridnode-version': '*' })
    const upload = { ...as('ada'), 'content-length': 100 }
    const held = Array.from({ length: 4 }, () =>
      begin('PUT', `/v1/chunks/${'ab'.repeat(32)}`, upload),
    )
    for (const sent of held) sent.on('error', () => {}).write('half')
    await eventually(() => server.counters()['api_requests'] === held.length)
    const infoFor = (user: string): Promise<Got> => ask('GET', '/v1/info', undefined, as(user))
    assert.match((await infoFor('ada')).error, 'busy: too many of your requests')
    assert.equal((await infoFor('bob')).status, 200)
    held.pop()!.destroy()
    await eventually(async () => (await infoFor('ada')).status === 200)
    for (const sent of held) sent.destroy()
  },
)

t('replaces a stale socket, but not a live one', async (ctx) => {
  const { path, server, node } = await run(ctx)
  assert.equal(statSync(path).mode & 0o777, 0o600)
  const sink = { write: () => {} }
  const logger = createLogger({ sink, level: 'error', readable: true, linesPerSecondMax: 1 })
  const gate = socketGate({ isAdmin: true, watch: () => undefined })
  const again = { socketPath: path, socketMode: 0o660, gate, endpoints, node, logger }
  await assert.rejects(startServer(again), /another process is listening on .*node.sock; stop it/)
  assert.ok(existsSync(path))
  await server.stop()
  await server.stop()
  assert.ok(!existsSync(path) && !existsSync(`${path}.new`))
  // A stale socket: its file exists, but no process listens on it.
  const stale = createServer().listen(`${path}.other`)
  await eventually(() => existsSync(`${path}.other`))
  const { linkSync } = await import('node:fs')
  linkSync(`${path}.other`, path)
  await new Promise((resolve) => stale.close(resolve))
  assert.ok(existsSync(path))
  const second = await startServer(again)
  assert.equal(statSync(path).mode & 0o777, 0o660)
  await second.stop()
  const deep = join(ctx.tmp(), 'x'.repeat(100), 'node.sock')
  await assert.rejects(startServer({ ...again, socketPath: deep }), /expected at most 103 bytes/)
  writeFileSync(join(ctx.tmp(), 'file'), '')
  const nowhere = join(ctx.tmp(), 'no', 'node.sock')
  await assert.rejects(
    startServer({ ...again, socketPath: nowhere }),
    /cannot listen on .*no\/node/,
  )
})

t(
  'server shutdown aborts streams, completes requests, and closes keep-alive connections',
  async (ctx) => {
    const { server, begin, ask, node, path } = await run(ctx, { stopMs: 600_000 })
    const agent = new Agent({ keepAlive: true })
    ctx.after(() => agent.destroy())
    const kept = open({ socketPath: path, path: '/v1/info', agent })
    const keptGot = answerTo(kept)
    kept.end()
    await keptGot
    const follower = begin('GET', `/v1/jobs/abcd/log?follow=1`)
    const got = answerTo(follower)
    follower.end()
    const upload = begin('PUT', `/v1/chunks/${sha256Hex('x'.repeat(10))}`, { 'content-length': 10 })
    const uploaded = answerTo(upload)
    upload.write('x'.repeat(5))
    await eventually(() => node.streams.length === 1 && server.counters()['api_requests'] === 3)
    const stopping = server.stop()
    assert.equal((await got).whole, false)
    upload.end('x'.repeat(5))
    const result = await uploaded
    assert.ok(result.status === 204 || result.error.startsWith('stopping'), result.text)
    await stopping
    await assert.rejects(ask('GET', '/v1/info'), /ENOENT/)
  },
)

t('a full chunk is verified, and its client may stall or leave', async (ctx) => {
  const { ask, begin, server, log } = await run(ctx, { stopMs: 1 })
  const chunk = Buffer.alloc(limits.chunkBytes, 'content')
  const target = `/v1/chunks/${sha256Hex(chunk)}`
  const headers = { 'content-length': chunk.length }
  const half = async (): Promise<ClientRequest> => {
    const sent = begin('PUT', target, headers).on('error', () => {})
    await new Promise((resolve) => sent.write(chunk.subarray(0, chunk.length / 2), resolve))
    return sent
  }
  const [leaving, stalled] = [await half(), await half()]
  assert.equal((await ask('PUT', target, chunk, headers)).status, 204)
  assert.match(
    (await ask('PUT', target, Buffer.alloc(chunk.length), headers)).error,
    /another hash/,
  )
  leaving.destroy()
  await eventually(() => server.counters()['api_aborted'] === 1)
  await server.stop()
  await eventually(() => stalled.destroyed && server.counters()['api_aborted'] === 2)
  assert.equal([server.counters()['api_refused_malformed'], log], [1, []])
})
