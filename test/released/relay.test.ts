// A site that cannot dial a released site trades with it through a relay. The relay dials a site
// before version 3, which cannot call back [RELAY-2]. Later versions need no port, and can be relays.

import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { gridnodeAs } from '../e2e/command.ts'
import { waitForLinks } from '../e2e/federation.ts'
import { largeResultJob, peerOf, relayBetween } from '../e2e/remote/relays.ts'
import { program, type Site } from '../e2e/site.ts'
import { assert, eventually, suite } from '../harness.ts'
import { freePort } from '../real/free-ports.ts'
import { embedded } from './all-releases.ts'
import { addSite, openPair } from './pair.ts'
import { lastBefore, programOf, since, withEach } from './versions.ts'

const t = suite('relays with released gridnode versions')
const small = embedded(1)
const shared = ['--set', 'accounts.shared=true', '--set', 'market.window=15s']
const current = [...small, ...shared]

t(
  'version 2 and later versions exchange jobs through a relay of the current version',
  async (ctx) => {
    const pair = await openPair(ctx, lastBefore('3'), {
      earlier: small,
      today: [...current, '--set', 'network.relay=true'],
    })
    const { folder, earlier, today: hub } = pair

    // Only the relay knows the port on which the released site listens.
    const listening = JSON.stringify((await peerOf(hub, earlier))!.addresses)
    const unused = `/ip4/127.0.0.1/tcp/${await freePort()}`
    const peers = `\n[network.peers]\n"${earlier.name}" = ${listening}\n`
    appendFileSync(join(hub.directory, 'gridnode.toml'), peers)
    earlier.configure(ctx, { 'network.announce': JSON.stringify([unused]) })
    await Promise.all([earlier.stop(), hub.stop()])
    await Promise.all([earlier.start(), hub.start()])
    await eventually(async () => (await peerOf(hub, earlier))?.addresses.includes(unused))

    const closed = await addSite(ctx, folder, {
      name: 'closed',
      program,
      options: [...embedded(since('2').length), ...shared],
      sponsor: hub,
      listen: 'none',
    })
    const sites = new Map([[lastBefore('3'), earlier]])
    for (const version of since('3')) {
      const plan = { name: `v${version.name}`, program: programOf(ctx, version), options: current }
      sites.set(version, await addSite(ctx, folder, { ...plan, sponsor: hub, listen: 'none' }))
    }
    await withEach(since('2'), (version) =>
      tradeThrough(hub, [closed, sites.get(version)!], ctx.tmp()),
    )
  },
)

t('sites without a listening port exchange jobs through a relay of version 3 or later', (ctx) =>
  withEach(since('3'), async (version) => {
    const [folder, old] = [ctx.tmp(), programOf(ctx, version)]
    const hub = await addSite(ctx, folder, {
      name: 'hub',
      program: old,
      options: [...current, '--set', 'network.relay=true'],
    })
    const closed = { options: current, sponsor: hub, listen: 'none' } as const
    const earlier = await addSite(ctx, folder, { name: 'earlier', program: old, ...closed })
    const today = await addSite(ctx, folder, { name: 'today', program, ...closed })
    await tradeThrough(hub, [today, earlier], ctx.tmp())
  }),
)

/** Each of the two sites runs a job of the other, with a result that needs several connections. */
async function tradeThrough(
  hub: Site,
  [one, other]: readonly [Site, Site],
  folder: string,
): Promise<void> {
  await waitForLinks({ sites: [hub, one, other] })
  assert.equal(await relayBetween(one, other), hub.name)
  const user = other.name.replace('.example', '')
  for (const [home, host] of [
    [one, other],
    [other, one],
  ] as const) {
    const submit = ['submit', '--wait', '--walltime', '1m', '--sites', host.name]
    const ran = await gridnodeAs(home, [...submit, ...largeResultJob(12)], { user, folder })
    assert.equal(ran.code, 0, ran.out + ran.err)
  }
}
