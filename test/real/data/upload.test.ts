// Tests uploads of outputs to a real nginx, and to servers that fail on request [PLACE-4].

import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { rename, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { openHttpClient } from '../../../node/data/client.ts'
import { uploadFile, type Upload } from '../../../node/data/upload.ts'
import type { SendFiles } from '../../../node/staging/collect.ts'
import { openWorkspace } from '../../../node/staging/workspace.ts'
import type { TrancheId } from '../../../protocol/base/ids.ts'
import { parseOutputPatterns } from '../../../protocol/rules/jobs/output-patterns.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { startScriptedServer } from '../../node/data/scripted-server.ts'
import { openSpool } from '../../node/staging/sites.ts'
import { startFileServer } from './file-server.ts'

const t = suite('upload of outputs to remote storage')
const limits = { singleBytesMax: 4, partBytesMin: 4, retryMs: 1 }

/** Returns the error message, or '' on success. */
function upload(ctx: Context, url: string, text: string, more: Partial<Upload> = {}) {
  const client = openHttpClient({ policy: () => ({ from: [new URL(url).origin], never: [] }) })
  ctx.after(() => client.close())
  const content = Buffer.from(text)
  return uploadFile({
    client,
    origin: new URL(url).origin,
    sizeBytes: content.length,
    async *read({ offset, sizeBytes }) {
      yield content.subarray(offset, offset + sizeBytes)
    },
    ticketFor: () => async () => ({ url, headers: {} }),
    limits,
    signal: ctx.signal,
    ...more,
  }).then(
    () => '',
    (error: Error) => error.message,
  )
}

t(
  'a WebDAV upload creates or replaces the file, and creates missing parent directories',
  async (ctx) => {
    const { origin, root } = await startFileServer(ctx, {
      directives: [
        'location /strict/ { dav_methods PUT MKCOL; create_full_put_path off; }',
        'location /token/ { if ($http_authorization != "Bearer new") { return 401; } }',
        'location /closed/ { dav_methods off; }',
      ],
    })
    for (const path of ['a/b/file', 'strict/a/b/c/file']) {
      for (const text of ['larger than a part', '']) {
        assert.equal(await upload(ctx, `${origin}/${path}`, text), '')
        assert.equal(readFileSync(join(root, path), 'utf8'), text)
      }
    }
    const url = `${origin}/token/file`
    const ticketFor: Upload['ticketFor'] =
      () =>
      async ({ isRejected }) => ({
        url,
        headers: { authorization: `Bearer ${isRejected ? 'new' : 'old'}` },
      })
    assert.equal(await upload(ctx, url, 'x', { ticketFor }), '')
    assert.equal(await upload(ctx, url, 'x'), '401 Unauthorized')
    assert.equal(await upload(ctx, `${origin}/closed/file`, 'x'), '405 Method Not Allowed')
  },
)

t('[DATA-15] an upload reports a limit that lasts too long', async (ctx) => {
  const { origin, requests } = await startScriptedServer(ctx, (_, response) =>
    response.writeHead(429, { 'retry-after': '7200' }).end(),
  )
  assert.match(await upload(ctx, `${origin}/a/file`, 'x'), /^429 .* try again in 2h$/)
  assert.equal(requests.length, 1)
})

t('temporary errors are retried a limited number of times', async (ctx) => {
  const { origin, requests } = await startScriptedServer(ctx, (request, response, index) => {
    if (index === 0) request.socket.destroy()
    else response.writeHead(index === 2 ? 201 : 503).end()
  })
  assert.equal(await upload(ctx, `${origin}/file`, 'x'), '')
  assert.equal(await upload(ctx, `${origin}/file`, 'x'), '503 Service Unavailable')
  assert.equal(requests.length, 3 + 8)
})

t('an error in the body of the final response aborts a multipart upload', async (ctx) => {
  const { origin, requests } = await startScriptedServer(ctx, ({ url = '' }, response) => {
    const body = url.includes('create') ? '<UploadId>7</UploadId>' : '<Error></Error>'
    response.writeHead(200, { etag: '"1"' }).end(body)
  })
  const ticketFor: Upload['ticketFor'] =
    ({ operation }) =>
    async () => ({ url: `${origin}/${operation}?X-Amz-Signature=1`, headers: {} })
  const error = await upload(ctx, origin, '0123456789', { ticketFor })
  assert.equal(error, 'the server did not join the parts')
  assert.equal(requests.filter(({ method }) => method === 'PUT').length, 3)
  assert.equal(requests.at(-1)?.method, 'DELETE')
})

t(
  'uploaded outputs bypass the spool and its limit, and no symlink escapes the task directory',
  async (ctx) => {
    const [outside, top] = [ctx.tmp(), ctx.tmp()]
    const store = await openSpool(ctx, { directory: join(top, 'chunks'), bytesMax: 2 ** 20 })
    const workspace = await openWorkspace({ spool: join(top, 'jobs'), store })
    ctx.after(() => workspace.close())
    const directory = workspace.directory('t' as TrancheId, 0)
    mkdirSync(join(directory, 'out'), { recursive: true })
    for (const parent of [outside, join(directory, 'out')])
      writeFileSync(join(parent, 'file'), parent)
    symlinkSync('out/file', join(directory, 'inner'))
    symlinkSync(join(outside, 'file'), join(directory, 'outer'))
    const patterns = parseOutputPatterns(['**', 'absent'])
    assert.ok(patterns.ok)
    const contents: Record<string, string> = {}
    const send: SendFiles = async (files) => {
      for (const file of files) {
        await using handle = await file.open()
        contents[file.path] = await handle.readFile('utf8')
      }
      await rename(join(directory, 'out'), join(directory, 'moved'))
      await symlink(outside, join(directory, 'out'))
      for (const file of files) assert.equal(await file.open().catch(() => 'failed'), 'failed')
    }
    const { manifest, missing, problems } = await workspace.collect(directory, patterns.value, {
      owner: 'test',
      bytesMax: 1,
      streams: true,
      external: send,
    })
    assert.equal(contents, { inner: join(directory, 'out'), 'out/file': join(directory, 'out') })
    assert.equal([manifest.files, missing, readdirSync(outside)], [[], ['absent'], ['file']])
    assert.equal(
      problems.map(({ path, reason }) => [path, reason]),
      [['outer', 'link']],
    )
  },
)
