// Tests downloads through the commands and real daemons: interrupted transfers, a killed host, the
// guard and the proxy [DATA-5] [DATA-7].
// group: data-sites

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { DaemonInfo } from '../../../protocol/api/jobs.ts'
import { sha256, sha256Hex } from '../../../protocol/base/crypto.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import {
  startRange,
  startScriptedServer,
  type Handler,
  type ScriptedServer,
} from '../../node/data/scripted-server.ts'
import { startServer } from '../../real/data/service.ts'
import { freePort } from '../../real/free-ports.ts'
import { gridnodeAs } from '../command.ts'
import { ended } from '../federation.ts'
import { dataSites } from '../shared-sites.ts'
import type { Site } from '../site.ts'

const t = suite('download of input URLs')
const mebibyte = 2 ** 20
let [home, host] = [] as unknown as [Site, Site]
let server: ScriptedServer
let handle: Handler

t.before(async (ctx) => {
  server = await startScriptedServer(ctx, (...all) => handle(...all))
  const federation = await dataSites(ctx, { host: { 'data.allow': `["${server.origin}"]` } })
  ;[home, host] = [federation.site('home'), federation.site('host')]
})

function contentOf(label: string, sizeBytes: number): Buffer {
  const blocks = Array.from({ length: 1_021 }, (_, index) => sha256(`${label} ${index}`))
  return Buffer.alloc(sizeBytes, Buffer.concat(blocks))
}

/** Submits a job that succeeds if it can read `ref.fa`, and returns its id. */
async function submit(ctx: Context, content: Buffer): Promise<string> {
  const folder = ctx.tmp()
  writeFileSync(join(folder, 'job.sh'), `#!/bin/sh\ntest $(wc -c < ref.fa) = ${content.length}\n`)
  const input = `${server.origin}/ref.fa,sha256=${sha256Hex(content)}`
  const resources = '--sites host --memory 64MiB --walltime 1m --budget 100cr'.split(' ')
  const words = ['submit', '--json', ...resources, '--in', input, 'job.sh']
  const { code, out, err } = await gridnodeAs(home, words, { user: 'ann', folder })
  assert.equal(code, 0, err)
  return (JSON.parse(out) as { job: string }).job
}

async function fetchedBytes(): Promise<number> {
  return (await host.client.get<DaemonInfo>('/v1/info')).counters['data_bytes_fetched'] ?? 0
}

t('[DATA-15] a host waits for a rate limit, and status shows the wait', async (ctx) => {
  const content = contentOf('limited', 2 * mebibyte)
  let isLimited = true
  handle = (request, response) =>
    isLimited && !request.headers.range
      ? response.writeHead(429, { 'retry-after': '2' }).end()
      : response.end(startRange(request, response, content))
  const [job, as] = [await submit(ctx, content), { user: 'ann', folder: ctx.tmp() }]
  await eventually(async () =>
    /rate\s+limit/.test((await gridnodeAs(home, ['status', job], as)).out),
  )
  isLimited = false
  assert.equal((await ended(home, job)).state, 'done')
})

/** Sends half of each of the first four ranges, and then calls `interrupt` with the connection. */
function serveHalves(content: Buffer, interrupt: (socket: { end(): void }) => void): () => number {
  let [sent, halves] = [0, 0]
  handle = (request, response) => {
    const part = startRange(request, response, content)
    const isHalf = part.length > 1 && halves++ < 4
    const bytes = isHalf ? part.subarray(0, part.length >> 1) : part
    sent += bytes.length
    response.write(bytes, () => (isHalf ? interrupt(request.socket) : response.end()))
  }
  return () => sent / content.length
}

t('an interrupted download resumes, and transfers at most 1.1 times the file size', async (ctx) => {
  const content = contentOf('cut', 65 * mebibyte)
  const sent = serveHalves(content, (socket) => socket.end())
  assert.equal((await ended(home, await submit(ctx, content))).state, 'done')
  assert.ok(sent() <= 1.1, `${sent()} of the file was sent`)
})

t(
  'a host that is killed during a transfer receives at most 1.1 times the file size',
  async (ctx) => {
    const content = contentOf('kill', 65 * mebibyte)
    const sent = serveHalves(content, () => {})
    const before = await fetchedBytes()
    const job = await submit(ctx, content)
    await eventually(async () => (await fetchedBytes()) - before > 0.47 * content.length)
    await host.kill()
    await host.start()
    assert.equal((await ended(home, job)).state, 'done')
    assert.ok(sent() <= 1.1, `${sent()} of the file was sent`)
  },
)

t('a redirect to an origin that is not allowed makes no connection', async (ctx) => {
  // The command would download a small file itself, to verify its checksum.
  const content = contentOf('redirect', 65 * mebibyte)
  const inner = await startScriptedServer(ctx, (_, response) => response.end(content))
  // Only the command's request for the first byte is served directly.
  handle = (request, response) =>
    request.headers.range === 'bytes=0-0'
      ? response.end(startRange(request, response, content))
      : response.writeHead(302, { location: inner.origin }).end()
  const detail = await ended(home, await submit(ctx, content))
  assert.equal([detail.state, inner.connections()], ['failed', 0])
  assert.match(JSON.stringify(detail), 'ref.fa leads to an address that host does not allow')
})

t('after a reload, the host downloads through tinyproxy', async (ctx) => {
  const [directory, port] = [ctx.tmp(), await freePort()]
  const config = join(directory, 'config')
  writeFileSync(config, `Port ${port}\nListen 127.0.0.1\nBasicAuth site hidden-word\n`)
  await startServer(ctx, ['tinyproxy', '-d', '-c', config], { directory, port })
  const pid = host.pid()
  host.configure(ctx, { 'data.proxy': `"http://site:hidden-word@127.0.0.1:${port}"` })
  await host.bringUp()
  const content = contentOf('proxy', 100)
  handle = (request, response) => response.end(startRange(request, response, content))
  assert.equal((await ended(home, await submit(ctx, content))).state, 'done')
  assert.match(server.requests.at(-1)?.headers.via ?? '', 'tinyproxy')
  assert.equal(host.pid(), pid)
  assert.notMatch(host.log(), 'hidden-word')
})
