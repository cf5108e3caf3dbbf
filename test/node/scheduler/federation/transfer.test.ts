// How a gateway site connects to the other federation and uploads inputs, against a scripted site
// with real TLS.

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer as createProxy } from 'node:http'
import { createServer } from 'node:https'
import { connect, type AddressInfo, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { setDefaultCACertificates } from 'node:tls'
import { authorityOf, certificateOf } from '../../../../node/http/certificate.ts'
import { Client } from '../../../../node/scheduler/federation/client.ts'
import { uploadInputs } from '../../../../node/scheduler/federation/inputs.ts'
import { codeOf } from '../../../../node/system/failure.ts'
import { decodeBundle } from '../../../../protocol/api/chunk-bundle.ts'
import { keyPairFromSeed, sha256Hex, toHex } from '../../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../../protocol/base/ids.ts'
import { encodeToken } from '../../../../protocol/rules/jobs/users/token.ts'
import { assert, suite, type Context } from '../../../harness.ts'
import { never } from '../../../suites/driver-rig.ts'

const t = suite('uploads to another federation')

const name = 'b.example' as SiteName
const pair = keyPairFromSeed(Buffer.alloc(32, 1))
const treeHash = 'ab'.repeat(32)

t.before(async () => setDefaultCACertificates([await authorityOf(name, pair)]))

type Response = readonly [status: number, body: object]

interface Site {
  readonly port: number
  /** The method and path of each request. */
  readonly requests: string[]
  /** The hashes of the chunks that have arrived. */
  readonly chunks: Set<string>
}

async function listen(ctx: Context, server: Server): Promise<number> {
  const sockets: Socket[] = []
  server.on('connection', (socket) => sockets.push(socket))
  ctx.after(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return (server.address() as AddressInfo).port
}

/** @param intercept returns a response instead of the normal one, or undefined */
async function openSite(
  ctx: Context,
  intercept: (request: string) => Promise<Response | undefined> = async () => undefined,
): Promise<Site> {
  const [requests, chunks]: [string[], Set<string>] = [[], new Set()]
  const respond = async (request: string, body: Buffer): Promise<Response> => {
    requests.push(request)
    const intercepted = await intercept(request)
    if (intercepted) return intercepted
    if (request.endsWith('/v1/chunks/missing')) {
      const { hashes } = JSON.parse(body.toString()) as { hashes: string[] }
      return [200, { missing: hashes.filter((hash) => !chunks.has(hash)) }]
    }
    if (request.endsWith('/v1/trees')) return [200, { treeHash }]
    const received = request.endsWith('/v1/chunks') ? decodeBundle(body)! : [body]
    for (const chunk of received) chunks.add(sha256Hex(chunk))
    return [200, {}]
  }
  const server = createServer(await certificateOf(name, pair), (request, response) => {
    void buffer(request)
      .then((body) => respond(`${request.method} ${request.url}`, body))
      .then(([status, body]) => response.writeHead(status).end(JSON.stringify(body)))
  })
  return { port: await listen(ctx, server), requests, chunks }
}

/** Connects every request to `port`, or refuses it if there is none. */
async function openProxy(ctx: Context, port?: number): Promise<{ url: string; log: string[] }> {
  const log: string[] = []
  const server = createProxy().on('connect', ({ url, headers }, socket) => {
    log.push(`${url} ${headers['proxy-authorization']}`)
    if (port === undefined) return void socket.end('HTTP/1.1 403 Forbidden\r\n\r\n')
    const target = connect(port, '127.0.0.1').on('error', () => socket.destroy())
    socket.on('error', () => target.destroy()).write('HTTP/1.1 200 OK\r\n\r\n')
    socket.pipe(target).pipe(socket)
  })
  return { url: `http://gw:hunter2@127.0.0.1:${await listen(ctx, server)}`, log }
}

function clientOf(
  ctx: Context,
  addresses: readonly string[],
  { key = toHex(pair.publicKey), proxy = '' } = {},
): Client {
  const path = join(ctx.tmp(), 'token')
  const token = encodeToken({ site: name, key, addresses, user: 'gateway', seed: Buffer.alloc(32) })
  writeFileSync(path, token, { mode: 0o600 })
  const client = new Client(path, proxy)
  ctx.after(() => client.close())
  return client
}

/** Uploads a task with one file for each content. The task's script is one more small chunk. */
function upload(ctx: Context, client: Client, contents: readonly Buffer[] = []): Promise<string> {
  const task = { taskIndex: 0, directory: ctx.tmp() }
  for (const [at, content] of contents.entries()) {
    writeFileSync(join(task.directory, String(at)), content)
  }
  const resources = { coresPerTask: 1, memoryBytesPerTask: 1, walltimeSeconds: 1 }
  const job = { tag: '0'.repeat(16), jobName: 'job', command: ['true'], environment: {} }
  return uploadInputs(client, { ...job, tasks: [task], resources }, task, never)
}

const filesOf = (count: number, bytes: number): Buffer[] =>
  Array.from({ length: count }, (_, at) => Buffer.alloc(bytes, `${at},`))

const hasAll = ({ chunks }: Site, contents: readonly Buffer[]): boolean =>
  contents.every((content) => chunks.has(sha256Hex(content)))

const putsOf = ({ requests }: Site): string[] => requests.filter((one) => one.startsWith('PUT'))

t('sends small files in one bundle, and does not send them again', async (ctx) => {
  const site = await openSite(ctx)
  const [client, files] = [clientOf(ctx, [`127.0.0.1:${site.port}`]), filesOf(200, 10)]
  assert.equal(await upload(ctx, client, files), treeHash)
  assert.equal(await upload(ctx, client, files), treeHash)
  assert.equal([putsOf(site), hasAll(site, files)], [['PUT /v1/chunks'], true])
})

t('sends four large chunks at a time', async (ctx) => {
  const fourArrived = Promise.withResolvers<void>()
  let [open, openMax] = [0, 0]
  const site = await openSite(ctx, async (request) => {
    if (!request.startsWith('PUT')) return
    openMax = Math.max(openMax, ++open)
    if (open === 4) setTimeout(fourArrived.resolve, 50)
    await fourArrived.promise
    open--
  })
  const files = filesOf(10, 100_000)
  await upload(ctx, clientOf(ctx, [`127.0.0.1:${site.port}`]), files)
  assert.equal([openMax, hasAll(site, files)], [4, true])
})

t(
  'rejects a malformed list of missing chunks, and ignores hashes that are not in the upload',
  async (ctx) => {
    let missing: unknown = 'all'
    const site = await openSite(ctx, async (request) =>
      request.endsWith('/missing') ? [200, { missing }] : undefined,
    )
    const client = clientOf(ctx, [`127.0.0.1:${site.port}`])
    assert.equal(codeOf(await assert.rejects(upload(ctx, client), /unexpected/)), 'malformed')
    missing = ['../jobs', 'cd'.repeat(32)]
    await upload(ctx, client)
    assert.equal(putsOf(site), [])
  },
)

t('[GATE-1] sends no request to a port that presents a different key', async (ctx) => {
  const site = await openSite(ctx)
  const client = clientOf(ctx, [`127.0.0.1:${site.port}`], { key: 'ef'.repeat(32) })
  await assert.rejects(upload(ctx, client), /presents a different key/)
  assert.equal(site.requests, [])
})

t(
  "tries a site's HTTPS address through the proxy before trying a direct connection",
  async (ctx) => {
    const [site, direct] = [await openSite(ctx), await openSite(ctx)]
    const proxy = await openProxy(ctx, site.port)
    const addresses = [`127.0.0.1:${direct.port}`, 'https://b.example/grid/']
    assert.equal(await upload(ctx, clientOf(ctx, addresses, { proxy: proxy.url })), treeHash)
    assert.equal(proxy.log[0], `b.example:443 Basic ${btoa('gw:hunter2')}`)
    assert.equal([site.requests[0], direct.requests], ['POST /grid/v1/chunks/missing', []])
  },
)

t('connects directly if the proxy refuses', async (ctx) => {
  const [site, proxy] = [await openSite(ctx), await openProxy(ctx)]
  const client = clientOf(ctx, [`https://127.0.0.1:${site.port}/`], { proxy: proxy.url })
  assert.equal(await upload(ctx, client), treeHash)
  assert.equal(proxy.log.length, 1)
})

t('sends no request to a web server whose certificate is for another name', async (ctx) => {
  const site = await openSite(ctx)
  const proxy = await openProxy(ctx, site.port)
  const client = clientOf(ctx, [`https://127.0.0.2:${site.port}/`], { proxy: proxy.url })
  const { message } = await assert.rejects(upload(ctx, client), /certificate of .* is invalid/)
  assert.equal([site.requests, message.includes('hunter2')], [[], false])
})
