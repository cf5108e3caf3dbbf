// Tests that a daemon and gridnode's programs work together only with the same version [VERSION-1].

import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { join } from 'node:path'
import { runDuties } from '../../../cli/agent/loop.ts'
import { infoIfRunning, siteClient } from '../../../cli/base/client.ts'
import type { Context as CommandContext } from '../../../cli/base/command.ts'
import { isUnreachable, OtherVersion } from '../../../cli/base/failure.ts'
import { processTerminal } from '../../../cli/base/terminal.ts'
import { streamErrorHeader, versionHeader } from '../../../protocol/api/route-request.ts'
import { versionRefusal } from '../../../protocol/api/version-check.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { run } from '../fixture-node.ts'

const t = suite('versions of programs and the daemon')

async function openSite(ctx: Context, listener: RequestListener) {
  const directory = ctx.tmp()
  const server = createServer(listener)
  ctx.after(() => server.close().closeAllConnections())
  await once(server.listen(join(directory, 'node.sock')), 'listening')
  const terminal = { ...processTerminal(), env: { HOME: directory, USER: 'ada' } }
  return { directory, terminal, client: siteClient({ directory, terminal, isLocal: true }) }
}

const laterDaemon: RequestListener = (request, response) => {
  const refusal = versionRefusal(request, '99.0.0')
  const error = refusal && { code: refusal.reason, message: refusal.detail }
  response.writeHead(error ? 409 : 200, { [versionHeader]: '99.0.0' })
  response.end(JSON.stringify(error ? { error } : { version: '99.0.0' }))
}

t('[VERSION-1] the daemon serves its own series and other clients', () => {
  const reasonFor = (headers: Record<string, string>, url = '/v1/jobs') =>
    versionRefusal({ url, headers }, '1.2.3')?.reason
  const stating = (version: string) => reasonFor({ [versionHeader]: version })
  assert.equal(['1.2.3', '1.2.0', '*'].map(stating).filter(Boolean), [])
  assert.equal(new Set(['1.3.3', '2.2.3', '1.2', ''].map(stating)), new Set(['other_version']))
  assert.equal(reasonFor({ 'x-gridnode-caller': 'signed', authorization: 'token' }), undefined)
  for (const headers of [{ [streamErrorHeader]: '1' }, { 'x-gridnode-user': 'ada' }]) {
    assert.equal(reasonFor(headers), 'stopping')
    for (const url of ['/v1/batch/changes?wait=25', '/v1/jobs/3f2a/events'])
      assert.equal(reasonFor(headers, url), 'other_version')
  }
})

t(
  '[VERSION-1] a refused program keeps its work as in an outage, but does not wait',
  async (ctx) => {
    const { directory, client } = await openSite(ctx, laterDaemon)
    client.awaitJob()
    const error = await client.call('GET /v1/info').catch((thrown: unknown) => thrown)
    assert.equal([error instanceof OtherVersion, isUnreachable(error)], [true, true])
    assert.equal(await client.tolerates(error), false)
    assert.equal((await infoIfRunning(client))?.version, '99.0.0')
    const { code, err } = await run(ctx, ['status', '--dir', directory])
    assert.equal(code, 3)
    assert.match(
      err,
      /^gridnode: a program with version \S+ of gridnode cannot use a daemon with version 99.0.0; [^\n]+\n$/,
    )
    assert.match((await run(ctx, ['version', '--dir', directory])).out, 'daemon 99.0.0')
  },
)

t('[VERSION-1] no response of a daemon that states no version is used', async (ctx) => {
  for (const [status, body] of [
    [200, {}],
    [404, { error: { code: 'not_found', message: 'no such route' } }],
  ] as const) {
    const { client } = await openSite(ctx, (_, response) =>
      response.writeHead(status).end(JSON.stringify(body)),
    )
    await assert.rejects(client.call('GET /v1/info'), /a daemon with an older version/)
  }
})

t("[VERSION-1] the agent's loop ends at the first refusal", async (ctx) => {
  const { directory, terminal, client } = await openSite(ctx, laterDaemon)
  const context = { directory, terminal, client: () => client } as unknown as CommandContext
  const duty = { name: 'idle', isNeeded: () => true, jobs: () => [], round: async () => Infinity }
  const failures: unknown[] = []
  const reporter = {
    note() {},
    succeeded() {},
    failed: (subject: string) => failures.push(subject),
  }
  await assert.rejects(runDuties(context, [duty], { reporter }), /a daemon with version 99/)
  assert.equal(failures, [])
})
