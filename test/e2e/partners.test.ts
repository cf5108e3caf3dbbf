// Tests the default choice of partners on real daemons: a invites b, and b invites the cheaper c.

import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { recover } from '../../node/site/repair.ts'
import { openStore } from '../../node/store/level.ts'
import { all } from '../../node/store/stored-records.ts'
import type { HealthResponse } from '../../protocol/api/health.ts'
import type { PeerRow } from '../../protocol/api/jobs.ts'
import { openChromium } from '../browser/rig/browser.ts'
import { hasNoFaults, openConsole } from '../browser/rig/open-console.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { releaseProgram } from '../released/release.ts'
import { run } from './command.ts'
import { ended, jobOf, untilJob, waitForLinks } from './federation.ts'
import { addSite, allVerify } from './pair.ts'
import { program, siteAt, type Site } from './site.ts'

const t = suite('each site chooses its partners')
const embedded = ['--scheduler=embedded', '--cores=2', '--set=scheduler.sandbox="none"']

async function openSites(
  ctx: Context,
  { release = program, set = {} }: { release?: string; set?: Record<string, string[]> } = {},
) {
  const folder = ctx.tmp()
  const add = (name: string, price: number, sponsor?: Site): Promise<Site> =>
    addSite(ctx, folder, {
      name,
      program: release,
      choosesPartners: true,
      options: [
        ...embedded,
        '--set=market.window=15s',
        `--set=tariff.core_hour=${price} cr`,
        ...(set[name] ?? []).map((one) => `--set=${one}`),
      ],
      ...(sponsor && { sponsor }),
    })
  const a = await add('a', 100)
  const b = await add('b', 100, a)
  const c = await add('c', 1, b)
  await waitForLinks({ sites: [a, b, c] })
  return { folder, a, b, c }
}

async function creditAt(site: Site, debtor: Site): Promise<bigint> {
  const peers = await site.client.get<PeerRow[]>('/v1/peers')
  return BigInt(peers.find((row) => row.site === debtor.name)!.creditGiven)
}

async function waiting(site: Site) {
  const { findings } = await site.client.get<HealthResponse>('/v1/health')
  return findings.find(({ check }) => check === 'unapproved_members')
}

/** Returns the members that would wait if the site lost its database and used its own export. */
async function waitingAfterLoss(ctx: Context, site: Site): Promise<string[]> {
  const [directory, from] = [join(ctx.tmp(), 'site'), join(ctx.tmp(), 'export')]
  await site.client.post('/v1/ledger/export', { directory: from })
  for (const name of ['keys', 'gridnode.toml', 'init-defaults.toml'])
    cpSync(join(site.directory, name), join(directory, name), { recursive: true })
  await recover({ directory, from })
  const store = await openStore(join(directory, 'db'))
  ctx.after(() => store.close())
  return Array.fromAsync(all(store, 'arrivals'), ([name, { state }]) => `${name} ${state}`)
}

t('[STANDING-1] a site trades with the guest of its guest only after approving it', async (ctx) => {
  const { folder, a, b, c } = await openSites(ctx)
  const cwd = ctx.tmp()
  const at = async (site: Site, command: string): Promise<string> => {
    const env = {
      GRIDNODE_DIR: site.directory,
      GRIDNODE_USER: 'ada',
      GRIDNODE_USER_KEY: join(folder, 'key'),
    }
    const { code, out, err } = await run(site.program, command.split(' '), { env, cwd })
    assert.equal(code, 0, err + out)
    return out.trim()
  }
  const submit = (home: Site, sites: string) =>
    at(home, `submit -q -t 1m --no-share --policy cheapest --sites ${sites} -- true`)
  const hostsOf = async (home: Site, job: string) => {
    const { state, sites } = await ended(home, job)
    assert.equal(state, 'done')
    return sites
  }

  // Inviting and joining have approved every direction but one.
  const sites = [a, b, c]
  for (const site of sites) {
    for (const debtor of sites.filter((one) => one !== site && (site !== a || one !== c)))
      await eventually(async () => (await creditAt(site, debtor)) > 0n)
  }
  await waitForLinks({ sites })
  assert.equal([await waiting(b), await waiting(c)], [undefined, undefined])
  const { text, todo } = (await waiting(a))!
  assert.match(text, 'c.example (admitted by b.example)')
  assert.equal(await waitingAfterLoss(ctx, a), ['c.example unapproved'])

  assert.equal(await hostsOf(a, await submit(a, 'remote')), [b.name])
  const [outgoing, incoming] = [await submit(a, c.name), await submit(c, a.name)]
  await untilJob(a, outgoing, ({ wait }) => wait?.reason === 'unapproved')
  assert.match(await at(a, `status ${outgoing}`), /has\s+not\s+approved/)
  await untilJob(c, incoming, ({ wait }) => wait?.obstacle !== undefined)
  assert.match(await at(c, `status ${incoming}`), /a.example\s+must\s+approve\s+this\s+site/)

  await a.stop()
  await a.start()
  await waitForLinks({ sites })
  assert.equal(await creditAt(a, c), 0n)
  assert.equal([(await jobOf(a, outgoing)).sites, (await jobOf(c, incoming)).sites], [[], []])

  await at(a, /^gridnode (sites federation approve c.example)\b/.exec(todo)![1]!)
  assert.equal([await hostsOf(a, outgoing), await hostsOf(c, incoming)], [[c.name], [a.name]])
  assert.equal(await hostsOf(a, await submit(a, 'remote')), [c.name])
  assert.equal(await waiting(a), undefined)
  await allVerify(folder, sites)
})

t('an administrator approves a waiting member in the console', async (ctx) => {
  const browser = await openChromium(ctx)
  const { folder, a, c } = await openSites(ctx)
  const page = await browser.newPage()
  await page.goto(await openConsole(ctx, a, folder, ['--admin']))
  await page.getByRole('link', { name: 'Review new members' }).click()
  await page.getByText('Waiting for approval').waitFor()
  await page.setViewportSize({ width: 360, height: 800 })
  await hasNoFaults(page)
  await page.getByRole('button', { name: /^Approve.*c.example/ }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Approve site' }).click()
  await page.getByText('Waiting for approval').waitFor({ state: 'detached' })
  await eventually(async () => (await creditAt(a, c)) > 0n)
})

t('the upgrade keeps present partners, and approves no member that waits', async (ctx) => {
  const set = { b: ['credit.require_approval=true'] }
  const old = await openSites(ctx, { release: releaseProgram(ctx), set })
  await eventually(async () => (await creditAt(old.a, old.c)) > 0n)
  const sites: Site[] = []
  for (const site of [old.a, old.b, old.c]) {
    await site.stop()
    sites.push(siteAt(ctx, site.name, site.directory))
    await sites.at(-1)!.start()
  }
  const [a, b, c] = sites as [Site, Site, Site]
  const d = await addSite(ctx, old.folder, {
    name: 'd',
    options: embedded,
    sponsor: c,
    choosesPartners: true,
  })
  await waitForLinks({ sites: [...sites, d] })
  const names = async (site: Site) => (await waiting(site))?.text.match(/\w+(?=\.example \()/g)
  assert.equal([await names(a), await names(b), await names(c)], [['d'], ['d', 'c'], undefined])
  const isGiven = async (site: Site, debtor: Site) => (await creditAt(site, debtor)) > 0n
  assert.equal(
    [await isGiven(a, c), await isGiven(a, d), await isGiven(b, c)],
    [true, false, false],
  )
})
