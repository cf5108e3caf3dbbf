// Follows docs/admin/governance.md on real daemons: the founder's exit, a recovery and an expulsion.

import { join } from 'node:path'
import type { HealthResponse } from '../../protocol/api/health.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { auditExports } from '../verifiers/audit-exports.ts'
import { run } from './command.ts'
import { ended, waitForLinks } from './federation.ts'
import { addSite, allVerify } from './pair.ts'
import { type Site } from './site.ts'

const t = suite('governance')
const embedded = ['--scheduler', 'embedded', '--cores', '1', '--set', 'scheduler.sandbox="none"']

async function openSites(ctx: Context) {
  const [folder, cwd] = [ctx.tmp(), ctx.tmp()]
  const add = (name: string, sponsor?: Site, requireApproval = false): Promise<Site> =>
    addSite(ctx, folder, {
      name,
      options: [...embedded, `--set=credit.require_approval=${requireApproval}`],
      ...(sponsor && { sponsor }),
    })
  const a = await add('a')
  const other = await add('other', a)
  const b = await add('b', a)
  const c = await add('c', a, true)
  await waitForLinks({ sites: [a, b, c, other] })
  const attempt = (site: Site, command: string) => {
    const env = {
      GRIDNODE_DIR: site.directory,
      GRIDNODE_USER: 'ada',
      GRIDNODE_USER_KEY: join(folder, 'key'),
    }
    return run(site.program, command.split(' '), { env, cwd })
  }
  const at = async (site: Site, command: string): Promise<string> => {
    const { code, out, err } = await attempt(site, command)
    assert.equal(code, 0, err + out)
    return out.trim()
  }
  const shows = (site: Site, command: string, expected: RegExp) =>
    eventually(async () => expected.test(await at(site, command)))
  const reports = (site: Site, check: string, expected: RegExp) =>
    eventually(async () => {
      const { findings } = JSON.parse((await attempt(site, 'health --json')).out) as HealthResponse
      return findings.some((one) => one.check === check && expected.test(one.text))
    })
  const submit = (home: Site, host: Site, options = '') =>
    eventually(() => at(home, `submit -q -t 1m ${options}--sites ${host.name} -- true`))
  const trades = async (home: Site, host: Site, options = ''): Promise<void> =>
    assert.equal((await ended(home, await submit(home, host, options))).state, 'done')
  const audit = async (...sites: Site[]): Promise<string> =>
    (await auditExports(sites, ctx.tmp())).replaceAll(/\s+/g, ' ')
  return { folder, a, b, c, other, add, attempt, at, shows, reports, submit, trades, audit }
}

t(
  'the founder hands over, is expelled while connected, and cannot return under a new name',
  async (ctx) => {
    const { folder, a, b, c, other, add, attempt, at, shows, reports, trades, audit } =
      await openSites(ctx)
    await trades(a, c)
    await at(a, 'sites federation policy --governor b --governor c --witness c --authority c')
    await shows(other, 'sites federation', /authorities +c.example/)
    const [vote] = /sites federation vote \w+/.exec(await at(b, 'sites federation expel a'))!
    await reports(c, 'motions', /b.example/)
    await at(c, vote)
    await shows(c, 'sites peers --all', /a.example +retired/)
    await reports(a, 'governance', /expel(led)? this site/)

    // Every member refuses the connections of the expelled site, so none learns whom it admits.
    await shows(other, 'sites peers --all', /a.example +retired/)
    const a2 = await add('a2', a)
    for (const site of [a, a2]) {
      assert.match((await attempt(site, 'audit c.example --json')).err, 'peer_down')
      await site.stop()
    }

    await at(c, 'sites federation grant b physics 500')
    await trades(b, other, '--allocation physics ')
    await trades(other, c)
    await at(other, 'audit c.example')
    await allVerify(folder, [other, c])
    const report = await audit(b, c, other)
    assert.match(report, 'expelled a.example')
    assert.notMatch(await at(c, 'sites peers --all'), 'a2.example')
  },
)

t('members replace a founder that is gone, and a later member follows them', async (ctx) => {
  const { folder, a, b, c, other, add, at, shows, reports, submit, trades, audit } =
    await openSites(ctx)
  await at(a, 'sites federation policy --witness a --authority a')
  await at(a, 'sites federation grant b physics 500')
  for (const site of [b, c]) await shows(site, 'sites federation', /physics/)
  await a.stop()
  const waiting = await submit(b, c, '--allocation physics ')
  await shows(b, `status ${waiting}`, /waiting for witnesses.*unreachable:\s+a.example/s)
  assert.match(await at(b, `status ${waiting}`), 'unknown until the reason')

  const recover =
    'sites federation policy --recover --governor b --governor c --witness c --authority c'
  assert.match(await at(b, recover), 'needs 1 more vote')
  await reports(c, 'motions', /recovery/)
  assert.match(await at(c, recover), 'is adopted')
  assert.equal((await ended(b, waiting)).state, 'done')
  await trades(other, b)
  await trades(b, other)
  await allVerify(folder, [other, b])

  const grant = 'sites federation grant b optics 500'
  await at(c, 'sites federation retire other')
  await other.stop()
  await at(c, grant)
  const d = await add('d', b)
  await shows(d, 'sites federation', /governors +b.example, c.example.*optics.*physics/s)
  await trades(b, d, '--allocation optics ')
  await reports(b, 'new_members', /d.example \(admitted by b.example\)/)
  await reports(c, 'unapproved_members', /d.example/)
  await at(c, 'sites federation approve d')
  await trades(d, c)
  await at(d, 'audit b.example')
  assert.match(await audit(b, c, d), /recovery \w+, voted for by b.example, c.example: /)
})
