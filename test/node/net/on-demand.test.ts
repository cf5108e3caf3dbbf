// Tests links to members that are not neighbors. They are created on request, closed when idle, and
// limited in number.

import type { Member } from '../../../node/net/interface.ts'
import { keyPairFromSeed } from '../../../protocol/base/crypto.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { codeOfRejection, siteName, startSite, type Site } from './site.ts'

const t = suite('net: links on demand')

/** Starts sites that are all members of one federation, but not neighbors. */
async function strangers(
  ctx: Context,
  names: readonly string[],
  bounds: Parameters<typeof startSite>[2] = {},
): Promise<Site[]> {
  const sites: Site[] = []
  for (const name of names) sites.push(await startSite(ctx, `${name}.example`, bounds))
  const members = sites.map((site): Member => ({ ...site.member(), onDemand: true }))
  for (const site of sites) site.network.setMembers(members)
  return sites
}

t('a peer is dialed only on request, and messages then flow in both directions', async (ctx) => {
  const [a, b] = (await strangers(ctx, ['a', 'b'])) as [Site, Site]
  assert.equal(a.network.send(b.name, 'lost'), 'down')
  assert.equal([a.network.counters()['dials'] ?? 0, b.network.counters()['dials'] ?? 0], [0, 0])
  a.network.reach(b.name)
  a.network.reach(b.name)
  await eventually(() => a.network.isUp(b.name) && b.network.isUp(a.name))
  assert.equal(a.network.counters()['dials'], 1)
  a.network.send(b.name, 'there')
  b.network.send(a.name, 'and back')
  await eventually(() => a.messages.length === 1 && b.messages.length === 1)
})

t('if both sites request a link simultaneously, one link remains', async (ctx) => {
  const [a, b] = (await strangers(ctx, ['a', 'b'])) as [Site, Site]
  a.network.reach(b.name)
  b.network.reach(a.name)
  await eventually(() => a.network.isUp(b.name) && b.network.isUp(a.name))
  await eventually(() => a.network.counters()['connections'] === 1)
  assert.ok(![...a.peerEvents, ...b.peerEvents].some((event) => event.endsWith('away')))
})

t('an idle link is closed, and can be reopened', async (ctx) => {
  const bounds = { heartbeatMs: 400, linkIdleMs: 1_500, linkStableMs: 500 }
  const [a, b] = (await strangers(ctx, ['a', 'b'], { bounds })) as [Site, Site]
  a.network.reach(b.name)
  await eventually(() => a.peerEvents.length === 2 && !b.network.isUp(a.name))
  a.network.reach(b.name)
  await eventually(() => a.peerEvents.length > 2)
  assert.equal(a.peerEvents.slice(0, 3), ['b.example up', 'b.example down', 'b.example up'])
})

t('above the limit on links, the least recently used ones are closed', async (ctx) => {
  const bounds = { heartbeatMs: 400, linksOnDemandMax: 2, linkIdleMs: 30_000 }
  const [a, ...others] = (await strangers(ctx, ['a', 'b', 'c', 'd'], { bounds })) as [
    Site,
    Site,
    Site,
    Site,
  ]
  for (const other of others) {
    a.network.reach(other.name)
    await eventually(() => a.peerEvents.includes(`${other.name} up`))
  }
  const down = await eventually(() => a.peerEvents.find((event) => event.endsWith(' down')))
  assert.equal(down, 'b.example down')
})

t('an on-demand link carries gossip once its peer becomes a permanent neighbor', async (ctx) => {
  const [a, b] = (await strangers(ctx, ['a', 'b'])) as [Site, Site]
  a.network.reach(b.name)
  await eventually(() => a.network.isUp(b.name) && b.network.isUp(a.name))
  for (const site of [a, b]) site.network.setMembers([a.member(), b.member()])
  await eventually(() => {
    a.network.publish('offers', `offer ${Date.now()}`)
    return b.gossip.length > 0
  })
  assert.equal(b.peerEvents, ['a.example up'])
})

t('reports a member that cannot be dialed as unreachable, once per attempt', async (ctx) => {
  const [a] = (await strangers(ctx, ['a'])) as [Site]
  const networkKey = keyPairFromSeed(new Uint8Array(32).fill(7)).publicKey
  const gone = { networkKey, onDemand: true }
  const [closed, nowhere] = [siteName('closed.example'), siteName('nowhere.example')]
  a.network.setMembers([{ ...gone, site: closed, addresses: ['/ip4/127.0.0.1/tcp/9'] }])
  a.network.reach(closed)
  await eventually(() => a.peerEvents.length === 1)
  a.network.setMembers([{ ...gone, site: nowhere, addresses: [] }])
  a.network.reach(nowhere)
  await eventually(() => a.peerEvents.length === 2)
  assert.equal(a.peerEvents, ['closed.example away', 'nowhere.example away'])
  assert.equal(a.network.counters()['dials'], 1)
})

t('a peer that drops each link immediately is redialed only after a delay', async (ctx) => {
  const [a, b] = (await strangers(ctx, ['a', 'b'])) as [Site, Site]
  a.network.reach(b.name)
  await eventually(() => a.network.isUp(b.name) && b.network.isUp(a.name))
  b.network.setMembers([])
  await eventually(() => a.peerEvents.includes('b.example down'))
  a.network.reach(b.name)
  await eventually(() => a.peerEvents.length === 3)
  assert.equal(a.peerEvents, ['b.example up', 'b.example down', 'b.example away'])
  assert.equal(a.network.counters()['dials'], 1)
})

t('reports a non-member as unreachable', async (ctx) => {
  const [a] = (await strangers(ctx, ['a'])) as [Site]
  a.network.reach(siteName('nobody.example'))
  assert.equal(a.peerEvents, ['nobody.example away'])
})

t('a request to a peer succeeds without opening a message link', async (ctx) => {
  const [a, b] = (await strangers(ctx, ['a', 'b'])) as [Site, Site]
  const answer = await a.network.request(b.name, 'how are you', { timeoutMs: 600_000 })
  assert.equal(answer, 'a.example asked how are you')
  assert.ok(!a.network.isUp(b.name))
  await b.stop()
  const asked = a.network.request(b.name, 'still there', { timeoutMs: 600_000 })
  assert.match(await codeOfRejection(asked), /down|broken/)
})
