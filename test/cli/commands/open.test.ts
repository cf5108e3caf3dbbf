// Tests `gridnode open`: what it signs and prints, and which connections its port accepts.

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { openBridge, peerUid } from '../../../cli/base/bridge.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { readLogin } from '../../../protocol/rules/jobs/users/login.ts'
import { skipIfRemote } from '../../e2e/remote/switch.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { fixtureNode, run, type RunOptions } from '../fixture-node.ts'

const t = suite('gridnode open')

async function open(ctx: Context, url: string, words: readonly string[], options?: RunOptions) {
  const { directory, asked } = await fixtureNode(ctx, {
    'GET /v1/info': { json: { site: 'a.example' } },
    'POST /v1/logins': { json: { site: 'a.example', url } },
  })
  const ran = await run(ctx, ['open', '--dir', directory, ...words], options)
  const login = readLogin(asked.at(-1)?.text ?? '')
  return { ran, directory, login: login.ok ? login.value : undefined }
}

t(
  'prints a web console login link, and sends the daemon only the hash of the login code',
  async (ctx) => {
    const { ran, login } = await open(ctx, 'https://grid.example/a/', ['--admin', 'jobs/3db7'])
    assert.equal(ran.code, 0, ran.err)
    const [, code = ''] =
      /https:\/\/grid\.example\/a\/#in=([0-9A-Z-]{19})&to=jobs\/3db7\n/.exec(ran.out) ?? []
    assert.equal([login?.user, login?.admin, login?.code], ['alice', 1, sha256Hex(code)])
  },
)

t('prints the port forwarding command when run in an ssh session', async (ctx) => {
  skipIfRemote(ctx, 'console.sock')
  const env = { SSH_CONNECTION: '192.0.2.1 5 192.0.2.2 22', USER: 'alice' }
  const { ran, directory } = await open(ctx, '', [], { env })
  const [, port] = /http:\/\/127\.0\.0\.1:(\d+)\/#in=/.exec(ran.out) ?? []
  assert.match(ran.out, `ssh -N -L ${port}:${join(directory, 'console.sock')} alice@`)
  assert.equal((await open(ctx, '', ['a b', 'c'])).ran.code, 2)
})

t('users link gives an unpublished console an address, but never blocks a script', async (ctx) => {
  skipIfRemote(ctx, 'console.sock')
  const issued = { id: '2dd9460e', link: '#in=abc', accessSeconds: 3_600, untilEpochMs: 0 }
  const { directory } = await fixtureNode(ctx, { 'POST /v1/links': { json: issued } })
  writeFileSync(join(directory, 'console.sock'), '')
  const link = async (options: RunOptions, ...more: string[]) =>
    (await run(ctx, ['users', 'link', 'eve', '--auditor', '--dir', directory, ...more], options))
      .out
  assert.match(
    await link({ columns: 80, stop: (press) => press() }),
    /^http:\/\/127\.0\.0\.1:\d+\/#in=abc\n.*auditor access for 1h[^]*Ctrl-C/,
  )
  assert.match(
    await link({ columns: 80, env: { SSH_CONNECTION: '192.0.2.1 5 192.0.2.2 22' } }),
    /ssh -N -L (\d+):.*console\.sock .*\n.*127\.0\.0\.1:\1\/#in=abc\n/,
  )
  assert.match(await link({}), /^#in=abc\n/)
  assert.equal(JSON.parse(await link({ columns: 80 }, '--json')), issued)
})

t(
  "the local proxy port forwards to the daemon only connections from the user's own Unix account",
  async (ctx) => {
    const path = join(ctx.tmp(), 'socket')
    const server = createServer((socket) => socket.end('hello')).listen(path)
    ctx.after(() => server.close())
    await once(server, 'listening')
    const said = async (isOwn?: () => boolean): Promise<string> => {
      const bridge = await openBridge(path, isOwn)
      ctx.after(() => bridge.close())
      const socket = connect(bridge.port, '127.0.0.1').setEncoding('utf8')
      let text = ''
      socket.on('data', (part: string) => (text += part)).on('error', () => {})
      await once(socket, 'close')
      return text
    }
    assert.equal(await said(), 'hello')
    assert.match(await said(() => false), /^HTTP\/1\.1 403 [^]*under the same account\.\n$/)
    const table = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid
   0: 0100007F:A3D1 0100007F:1E6E 01 00000000:00000000 00:00000000 00000000  1001        0 1
   1: 0100007F:1E6E 0100007F:A3D1 01 00000000:00000000 00:00000000 00000000  1000        0 2\n`
    assert.equal([peerUid(table, 0xa3d1, 0x1e6e), peerUid(table, 0xa3d1, 80)], [1_001, undefined])
  },
)
