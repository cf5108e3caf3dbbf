// Tests downloads against servers that interrupt transfers, ignore ranges or change files [DATA-5].

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { openHttpClient } from '../../../node/data/client.ts'
import { download, sourceErrorText, type DownloadOptions } from '../../../node/data/download.ts'
import type { DataError } from '../../../node/data/interface.ts'
import { openRetries } from '../../../node/data/retries.ts'
import { sha256, sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Source } from '../../../protocol/rules/jobs/data/data-list.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { startRange, startScriptedServer, type Handler } from './scripted-server.ts'

const t = suite('download of remote inputs')
const mebibyte = 2 ** 20
const large = Buffer.alloc(
  65 * mebibyte + 3,
  Buffer.concat(Array.from({ length: 1_021 }, (_, index) => sha256(String(index)))),
)
const medium = large.subarray(0, 4 * mebibyte)
const small = large.subarray(0, 1_000)

async function serve(ctx: Context, content: Buffer, handle?: Handler) {
  const server = await startScriptedServer(
    ctx,
    handle ?? ((request, response) => response.end(startRange(request, response, content))),
  )
  const client = openHttpClient({ policy: () => ({ from: [server.origin], never: [] }) })
  ctx.after(() => client.close())
  const path = join(ctx.tmp(), 'content')
  const fetch = async (pins: Partial<Source> = {}, more: Partial<DownloadOptions> = {}) => {
    const source = { url: `${server.origin}/f`, size_bytes: content.length, etag: '"1"', ...pins }
    await download({
      client,
      source,
      path,
      signal: ctx.signal,
      retries: openRetries({ delaysMs: [1, 1] }),
      ...more,
    })
    return readFileSync(path)
  }
  const ranges = () => server.requests.map(({ headers }) => headers.range)
  return { ...server, path, fetch, ranges }
}

t('a large file arrives over four concurrent connections', async (ctx) => {
  const held: (() => void)[] = []
  const { fetch, path } = await serve(ctx, large, (request, response) => {
    const part = startRange(request, response, large)
    response.flushHeaders()
    if (held.push(() => response.end(part)) === 4) for (const send of held) send()
  })
  let done = 0
  const result = await fetch({ sha256: sha256Hex(large) }, { onBytes: (bytes) => (done = bytes) })
  assert.ok(result.equals(large))
  assert.equal([done, readdirSync(dirname(path))], [large.length, ['content']])
})

t('[DATA-15] refused connections leave their ranges to the one that works', async (ctx) => {
  for (const status of [503, 403, 'reset'] as const) {
    let finishFirst = (): void => {}
    const { fetch, requests } = await serve(ctx, large, (request, response, index) => {
      if (index === 0) {
        const part = startRange(request, response, large)
        response.flushHeaders()
        finishFirst = () => response.end(part)
      } else if (index > 3) response.end(startRange(request, response, large))
      else if (status === 'reset') request.socket.destroy()
      else response.writeHead(status, { connection: 'close' }).end()
      if (index === 3) finishFirst()
    })
    assert.ok((await fetch({}, { retries: openRetries({ delaysMs: [] }) })).equals(large))
    assert.equal(requests.length, 7)
  }
})

t("an interrupted transfer resumes, and at most 110% of the file's size is sent", async (ctx) => {
  let sent = 0
  const { fetch, requests } = await serve(ctx, large, (request, response, index) => {
    const part = startRange(request, response, large)
    const bytes = index < 4 ? part.subarray(0, part.length >> 1) : part
    sent += bytes.length
    response.write(bytes, () => (index < 4 ? request.socket.end() : response.end()))
  })
  assert.ok((await fetch({ sha256: sha256Hex(large) })).equals(large))
  assert.equal(requests.length, 8)
  assert.ok(sent <= 1.1 * large.length, `${sent / large.length} of the file was sent`)
})

t(
  'an interrupted download resumes later, unless its URL changed or the machine rebooted',
  async (ctx) => {
    const { fetch, path, ranges, origin } = await serve(ctx, medium, (request, response, index) => {
      const part = startRange(request, response, medium)
      if (index % 2 === 1) response.end(part)
      else response.write(part.subarray(0, mebibyte), () => request.socket.end())
    })
    const pins = { sha256: sha256Hex(medium) }
    const interrupt = () =>
      assert.rejects(fetch(pins, { retries: openRetries({ delaysMs: [] }) }), /interrupted/)
    await interrupt()
    await fetch(pins)
    assert.match(ranges()[1] ?? '', /^bytes=[1-9]/)
    await interrupt()
    await fetch({ ...pins, url: `${origin}/other` })
    await interrupt()
    const record = readFileSync(`${path}.progress`, 'utf8')
    writeFileSync(`${path}.progress`, record.replace(/ \S+/, ' earlier-boot'))
    await fetch(pins)
    assert.equal(ranges().slice(2), [undefined, undefined, undefined, undefined])
  },
)

t('a server that ignores ranges sends the file over one connection', async (ctx) => {
  const { fetch, requests } = await serve(ctx, large, (request, response, index) => {
    response.writeHead(200, { etag: '"1"', 'content-length': large.length })
    // The second response differs in bytes that were already received and must not be rewritten.
    if (index === 0) response.write(large.subarray(0, mebibyte), () => request.socket.end())
    else response.end(Buffer.concat([Buffer.alloc(10), large.subarray(10)]))
  })
  assert.ok((await fetch({ sha256: sha256Hex(large) })).equals(large))
  assert.equal(requests.length, 2)
})

t(
  'a byte range is extracted correctly whether or not the server honors the Range header',
  async (ctx) => {
    const handlers: Handler[] = [
      (request, response) => response.end(startRange(request, response, small)),
      (request, response) => response.end(startRange(request, response, small, { status: 200 })),
      (_, response) => response.setHeader('etag', '"1"').end(small),
    ]
    for (const handle of handlers) {
      const { fetch } = await serve(ctx, small, handle)
      for (const offset of [0, 100, 950]) {
        assert.ok(
          (await fetch({ offset, size_bytes: 50 })).equals(small.subarray(offset, offset + 50)),
        )
      }
    }
    assert.equal((await (await serve(ctx, Buffer.alloc(0))).fetch()).length, 0)
  },
)

t(
  'a changed ETag, size or checksum fails the download, even in a later range response',
  async (ctx) => {
    const { fetch } = await serve(ctx, small)
    const error = await assert.rejects(fetch({ etag: '"0"' }), /has changed/)
    assert.equal(
      sourceErrorText(error as DataError, { path: 'ref.fa', site: 'b.example' }),
      'ref.fa has changed since the job was submitted; submit it again, with ,sha256=HEX if the URL is served by several mirrors',
    )
    await assert.rejects(fetch({ size_bytes: 999 }), /has changed/)
    await assert.rejects(fetch({ size_bytes: 0 }), /has changed/)
    await assert.rejects(fetch({ sha256: sha256Hex('other') }), /^has the SHA-256 \w+…, not \w+…$/)
    const later = await serve(ctx, large, (request, response, index) =>
      response.end(startRange(request, response, large, { etag: index === 2 ? '"2"' : '"1"' })),
    )
    await assert.rejects(later.fetch(), /has changed/)
  },
)

t('no byte beyond the declared file size is written', async (ctx) => {
  const { fetch, path } = await serve(ctx, small, (_, response) => {
    response.setHeader('etag', '"1"').write(medium)
  })
  await assert.rejects(fetch(), /has changed/)
  assert.ok(readFileSync(path).length <= small.length)
})

t(
  'only temporary errors are retried, and the error message quotes only the HTTP status',
  async (ctx) => {
    const cases = [
      [404, 'gone', '404 Not Found', 1],
      [403, 'denied', '403 Forbidden', 1],
      [503, 'unavailable', '503 Service Unavailable', 3],
    ] as const
    for (const [status, ...expected] of cases) {
      const { fetch, requests } = await serve(ctx, small, (_, response) =>
        response.writeHead(status, 'private').end('private'),
      )
      const { code, message } = (await assert.rejects(fetch(), /./)) as DataError
      assert.equal([code, message, requests.length], expected)
    }
  },
)

t('a download credential that the server rejects is renewed once', async (ctx) => {
  const { fetch, origin, requests } = await serve(ctx, small, (request, response) =>
    request.headers.authorization === 'new'
      ? response.end(startRange(request, response, small))
      : response.writeHead(403).end(),
  )
  const ticketOf = (authorization: string) => ({ url: `${origin}/f`, headers: { authorization } })
  await fetch({}, { ticket: async ({ isRejected }) => ticketOf(isRejected ? 'new' : 'old') })
  await assert.rejects(fetch({}, { ticket: async () => ticketOf('old') }), /403/)
  assert.equal(requests.length, 4)
})
