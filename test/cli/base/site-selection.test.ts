// Tests the order in which commands select a site, the file of a remote site, and the tools of
// macOS.

import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs'
import { connect, createServer, type AddressInfo } from 'node:net'
import { join } from 'node:path'
import { isOwnByLsof } from '../../../cli/base/bridge.ts'
import { openBrowser } from '../../../cli/base/open-browser.ts'
import { localSite, selectSite } from '../../../cli/base/site-selection.ts'
import { processTerminal } from '../../../cli/base/terminal.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import {
  formatRemoteSite,
  parseRemoteAddress,
  parseRemoteSite,
} from '../../../protocol/rules/jobs/users/remote-site.ts'
import { encodeToken } from '../../../protocol/rules/jobs/users/token.ts'
import { inheritedVariables } from '../../../protocol/scripts/job-environment.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { run } from '../fixture-node.ts'

const t = suite('site selection by commands')

const real = processTerminal()
const remote = { key: 'ab'.repeat(32), addresses: ['127.0.0.1:1'], user: 'ada' }
const tokenOf = (site: string): string =>
  encodeToken({ ...remote, site: site as SiteName, seed: new Uint8Array(32) })

t(
  'precedence is --dir, an access token, GRIDNODE_DIR, ~/.gridnode, then a saved remote site',
  async (ctx) => {
    const home = ctx.tmp()
    const env: Record<string, string> = { HOME: home }
    const selected = async (chosen?: string): Promise<string> => {
      const site = await selectSite(chosen, { ...real, env })
      return site.remote?.site ?? site.directory
    }
    const own = join(home, '.gridnode')
    assert.equal(await selected(), own)
    for (const [site, seconds] of [
      ['a.example', 1],
      ['b.example', 3],
      ['c.example', 2],
    ] as const) {
      const directory = join(home, '.config/gridnode/sites', site)
      mkdirSync(directory, { recursive: true })
      writeFileSync(join(directory, 'remote.toml'), formatRemoteSite({ ...remote, site }))
      utimesSync(join(directory, 'remote.toml'), seconds, seconds)
    }
    mkdirSync(own)
    assert.equal(await selected(), 'b.example')
    assert.equal(localSite(undefined, { ...real, env }, 'init').directory, own)
    writeFileSync(join(own, 'gridnode.toml'), '')
    assert.equal(await selected(), own)
    env['GRIDNODE_DIR'] = join(home, 'variable')
    assert.equal(await selected(), env['GRIDNODE_DIR'])
    writeFileSync(
      (env['GRIDNODE_TOKEN_FILE'] = join(home, 'token')),
      `${tokenOf('file.example')}\n`,
    )
    assert.equal(await selected(), 'file.example')
    env['GRIDNODE_TOKEN'] = tokenOf('token.example')
    assert.equal(await selected(), 'token.example')
    assert.equal(await selected(own), own)
  },
)

t('a token is never quoted in an error, nor inherited by a job', async (ctx) => {
  const token = tokenOf('a.example')
  for (const env of [{ GRIDNODE_TOKEN: token.slice(0, -3) }, { GRIDNODE_TOKEN_FILE: token }]) {
    const { err } = await run(ctx, ['status', '--json'], { env })
    assert.match(err, '"bad_token"')
    assert.ok(!err.includes(token.slice(5, 25)))
    assert.equal((await run(ctx, ['help'], { env })).code, 0)
  }
  const env = { GRIDNODE_TOKEN: token, GRIDNODE_TOKEN_FILE: '/token', COLOR: 'red' }
  const { sent } = inheritedVariables({ options: { wholeEnvironment: true }, env })
  assert.equal([...sent.keys()], ['COLOR'])
})

t('the remote site file allows comments, line breaks and unknown keys', () => {
  const text = `site = "a.example" # ours\nkey = "${remote.key}"\nnew = 1\naddresses = [\n  "a:1", # first\n  "ssh://a",\n]\n`
  const value = { site: 'a.example', key: remote.key, addresses: ['a:1', 'ssh://a'] }
  assert.equal(parseRemoteSite(text), { ok: true, value })
  for (const address of ['ssh://-oProxyCommand=x', 'ssh://a b', 'http://a/', 'a:0', 'a:65536']) {
    assert.equal(parseRemoteAddress(address), undefined, address)
  }
})

t(
  'the lsof check identifies a loopback connection that belongs to the current user',
  async (ctx) => {
    if (!['/usr/bin/lsof', '/usr/sbin/lsof'].some(existsSync)) ctx.skip('needs the program lsof')
    const server = createServer((socket) => socket.resume())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const { port } = server.address() as AddressInfo
    const socket = connect(port, '127.0.0.1')
    ctx.after(() => server.close() && socket.destroy())
    await once(socket, 'connect')
    assert.ok(await isOwnByLsof(socket.localPort!, port))
    assert.equal(await isOwnByLsof(socket.localPort!, port + 1), false)
  },
)

t('on macOS, the browser is launched with the open command', async (ctx) => {
  const bin = ctx.tmp()
  writeFileSync(join(bin, 'open'), `#!/bin/sh\n/bin/cp "$1" ${bin}/page\n`, { mode: 0o755 })
  ctx.after(openBrowser({ ...real, env: { PATH: bin } }, 'http://127.0.0.1:1/', 'darwin')!)
  await eventually(
    () => readFileSync(join(bin, 'page'), 'utf8').includes('url=http://127.0.0.1:1/'),
    { what: 'the page is opened' },
  )
})
