// Tokens and released versions. The last version without tokens admits only the job's own key as a
// host, and refuses a token's key after a downgrade. Tokens of later releases keep working.
// group: all-releases

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { toHex } from '../../protocol/base/crypto.ts'
import { decodeToken } from '../../protocol/rules/jobs/users/token.ts'
import { run } from '../e2e/command.ts'
import { untilJob } from '../e2e/federation.ts'
import { siteAt, type Site } from '../e2e/site.ts'
import { assert, suite, type Context } from '../harness.ts'
import { freePort } from '../real/free-ports.ts'
import { allReleases } from './all-releases.ts'
import { bothWays, type Pair } from './pair.ts'
import { lastBefore, named, programOf, since, type Released } from './versions.ts'

const t = suite('tokens with released gridnode versions')
const embedded = ['--scheduler', 'embedded', '--cores', '1', '--set', 'scheduler.sandbox="none"']

/** Adds a token, and returns a function that runs commands with its key or the user's. */
async function withToken(folder: string, home: Site, { scope = 'all', user = 'ada' } = {}) {
  const as = (key: 'own' | 'token', site: Site, command: string, ...args: string[]) =>
    run(site.program, [command, '--dir', site.directory, ...args], {
      env: { GRIDNODE_USER: user, GRIDNODE_USER_KEY: join(folder, key) },
      cwd: folder,
    })
  const budget = scope === 'all' ? ['--budget', '1000'] : []
  const added = await as('own', home, 'token', 'add', 'portal', '--may', scope, ...budget)
  const { seed } = assert.accepted(decodeToken(added.out.trim()))
  writeFileSync(join(folder, 'token'), toHex(seed), { mode: 0o600 })
  return as
}

/** Returns one site, created by `version`, as each of the two programs runs it. It is stopped. */
async function oneSite(ctx: Context, version: Released): Promise<Pair> {
  const [folder, name, old] = [ctx.tmp(), 'a.example', programOf(ctx, version)]
  const directory = join(folder, name)
  const options = ['--dir', directory, '--listen', `/ip4/127.0.0.1/tcp/${await freePort()}`]
  await run(old, ['init', ...options, ...embedded, '--found', 'testers', name])
  return {
    folder,
    earlier: siteAt(ctx, name, directory, [], old),
    today: siteAt(ctx, name, directory),
  }
}

t(
  '[LOGIN-4] a host of version 2 allows exec only with the key that submitted the job',
  async () => {
    const { withEach } = await allReleases()
    await withEach([lastBefore('3')], async ({ user, folder, earlier, today }) => {
      const as = await withToken(folder, today, { user })
      const options = ['-q', '-t', '5m', '--budget', '500', '--sites', earlier.name]
      const job = (await as('token', today, 'submit', ...options, '--', 'sleep', '300')).out.trim()
      await untilJob(today, job, ({ taskRows }) => taskRows[0]?.state === 'running')
      assert.equal((await as('token', today, 'exec', job, '--', 'echo', 'inside')).out, 'inside\n')
      assert.match((await as('own', today, 'exec', job, '--', 'true')).err, 'older version')
      await as('own', today, 'cancel', job)
    })
  },
)

t(
  '[TOKEN-4] after a downgrade to version 2, a token of the current version is refused',
  async (ctx) => {
    const { folder, earlier, today } = await oneSite(ctx, lastBefore('3'))
    await today.start()
    const as = await withToken(folder, today)
    const job = (await as('token', today, 'submit', '-q', '--hold', '--', 'true')).out.trim()
    await today.stop()
    await earlier.start()
    assert.match((await as('token', earlier, 'submit', '--', 'true')).err, /taken back/)
    assert.ok((await as('token', earlier, 'cancel', job)).code !== 0)
    assert.equal((await as('own', earlier, 'cancel', job)).code, 0)
    await earlier.stop()
    await today.start()
    assert.equal((await as('token', today, 'submit', '--hold', '--', 'true')).code, 0)
  },
)

t(
  "[LOGIN-4] a token's owner can exec in its job, with version 3 or later as home or host",
  async (ctx) => {
    const { withEach } = await allReleases()
    await withEach(since('3'), async (one) => {
      for (const [home, host] of bothWays(one)) {
        const as = await withToken(ctx.tmp(), home, one)
        const options = ['-q', '-t', '5m', '--budget', '500', '--sites', host.name]
        const job = (await as('token', home, 'submit', ...options, '--', 'sleep', '300')).out.trim()
        await untilJob(home, job, ({ taskRows }) => taskRows[0]?.state === 'running')
        for (const key of ['token', 'own'] as const) {
          const { out, err } = await as(key, home, 'exec', job, '--', 'echo', 'inside')
          assert.equal(out, 'inside\n', err)
        }
        await as('own', home, 'cancel', job)
      }
    })
  },
)

t('version 3 refuses a token of scope allocations after a downgrade', async (ctx) => {
  const { folder, earlier, today } = await oneSite(ctx, lastBefore('4'))
  await today.start()
  const as = await withToken(folder, today, { scope: 'allocations' })
  const job = (await as('own', today, 'submit', '-q', '--hold', '--', 'true')).out.trim()
  await today.stop()
  assert.equal((await as('own', today, 'downgrade')).code, 0)
  const words = ['downgrade', '--dir', today.directory]
  for (const name of ['6', '5'])
    assert.equal((await run(programOf(ctx, named(name)), words)).code, 0)
  const { out } = await run(programOf(ctx, named('4')), words)
  assert.match(out, 'token portal of ada')
  await earlier.start()
  assert.match((await as('token', earlier, 'submit', '--', 'true')).err, /revoked/)
  assert.ok((await as('token', earlier, 'cancel', job)).code !== 0)
  assert.equal((await as('own', earlier, 'cancel', job)).code, 0)
})

for (const version of since('3')) {
  t(
    `a token of version ${version.name} works after an upgrade, until it is revoked`,
    async (ctx) => {
      const { folder, earlier, today } = await oneSite(ctx, version)
      await earlier.start()
      const as = await withToken(folder, earlier)
      const job = (await as('token', earlier, 'submit', '-q', '--hold', '--', 'true')).out.trim()
      await earlier.stop()
      await today.start()
      assert.equal((await as('token', today, 'cancel', job)).code, 0)
      assert.equal((await as('token', today, 'submit', '--hold', '--', 'true')).code, 0)
      assert.equal((await as('own', today, 'token', 'remove', 'portal')).code, 0)
      assert.match((await as('token', today, 'submit', '--', 'true')).err, /revoked/)
    },
  )
}
