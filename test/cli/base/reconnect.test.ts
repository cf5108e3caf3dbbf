// Tests how a command that waits for a job repeats its requests on the local socket [GATE-4].

import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { siteClient } from '../../../cli/base/client.ts'
import { unreachable } from '../../../cli/base/failure.ts'
import { processTerminal } from '../../../cli/base/terminal.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { asDaemon } from '../fixture-node.ts'

const t = suite('reconnection of commands to the daemon')
const limitMs = 30 * 60_000

/** The daemon is down until `serve` is called. Time is simulated. */
function openSite(ctx: Context, onSleep: () => unknown = () => {}) {
  const directory = ctx.tmp()
  const seen = { nowMs: 0, printed: '' }
  const real = processTerminal()
  const write = async (text: unknown) => void (seen.printed += String(text))
  const terminal = {
    ...real,
    env: { HOME: directory },
    err: { ...real.err, tty: false, write },
    nowEpochMs: () => seen.nowMs,
    async sleep(milliseconds: number) {
      seen.nowMs += milliseconds
      await onSleep()
    },
  }
  /** Each response is an error code, `cut` for a broken connection, or `ok`. */
  const serve = async (...responses: string[]): Promise<void> => {
    const server = createServer((_, response) => {
      const code = responses.shift()
      if (code === 'cut') response.destroy()
      else if (code === 'ok') asDaemon(response).end('"ok"')
      else response.writeHead(503).end(JSON.stringify({ error: { code, message: code } }))
    })
    ctx.after(() => server.close())
    await once(server.listen(join(directory, 'node.sock')), 'listening')
  }
  return { directory, seen, serve, client: siteClient({ directory, terminal, isLocal: true }) }
}

t(
  'only a command that is waiting for a job waits up to 30 minutes for a stopped local daemon',
  async (ctx) => {
    const { client, seen } = openSite(ctx)
    await assert.rejects(client.call('GET /v1/info'), /no site found/)
    assert.equal(seen, { nowMs: 0, printed: '' })
    client.awaitJob()
    await assert.rejects(client.call('GET /v1/info'), /The job is not affected/)
    assert.ok(seen.nowMs >= limitMs && seen.nowMs <= limitMs + 2_000)
    assert.match(seen.printed, /^waiting up to 30 minutes for the daemon \(.*\)\n$/)
  },
)

t('temporary failures are retried, unless the request may have taken effect', async (ctx) => {
  const { client, seen, serve } = openSite(ctx)
  await serve('cut', 'stopping', 'peer_down', 'busy', 'timeout', 'ok', 'not_found', 'cut')
  client.awaitJob()
  assert.equal(await client.call('POST /v1/ask', { body: { site: '', note: '', args: {} } }), 'ok')
  assert.match(seen.printed, /connected to the daemon\n$/)
  await assert.rejects(client.call('GET /v1/jobs/:id', { id: '1' }), /not_found/)
  await assert.rejects(
    client.call('POST /v1/trees', { body: { files: [] } }),
    /may have taken effect/,
  )
})

t(
  'an interrupt or the deletion of the site directory stops the wait for the daemon',
  async (ctx) => {
    const stop = new AbortController()
    const interrupted = openSite(ctx, () => stop.abort())
    const deleted = openSite(ctx, () => rmSync(deleted.directory, { recursive: true }))
    interrupted.client.awaitJob(stop.signal)
    deleted.client.awaitJob()
    for (const { client, seen } of [interrupted, deleted]) {
      await assert.rejects(client.call('GET /v1/info'), /no site found/)
      assert.equal(seen.nowMs, 250)
    }
  },
)

t(
  "a polling command tolerates an outage for 30 minutes since the daemon's last response",
  async (ctx) => {
    const { client, seen, serve } = openSite(ctx)
    const down = unreachable('down')
    assert.equal([await client.tolerates(down), await client.tolerates(new Error())], [true, false])
    seen.nowMs += limitMs
    assert.equal(await client.tolerates(down), false)
    await serve('not_found')
    await assert.rejects(client.call('GET /v1/jobs/:id', { id: '1' }), /not_found/)
    assert.equal(await client.tolerates(down), true)
  },
)
