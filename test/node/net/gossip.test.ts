// Tests gossip on real sockets: a member's messages reach all sites, and all other messages are
// rejected.

import { gossipsub, StrictSign } from '@chainsafe/libp2p-gossipsub'
import { identify } from '@libp2p/identify'
import { createLibp2p } from 'libp2p'
import { stackOf } from '../../../node/net/assemble.ts'
import { topicName } from '../../../node/net/gossip.ts'
import { peerIdOfKey, privateKeyOfSeed } from '../../../node/net/keys.ts'
import { netBounds } from '../../../node/net/limits.ts'
import { addressOf } from '../../../node/net/members.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import {
  federate,
  federation,
  networkKeyOf,
  openProxy,
  seedOf,
  siteName,
  startSite,
  type Site,
} from './site.ts'

const t = suite('net: gossip')

const texts = (site: Site): string[] => site.gossip.map((entry) => entry.text)

/** Gossip is best-effort, so this publishes repeatedly, as sites do with offers. */
async function reaches(author: Site, others: readonly Site[], topic: 'offers' | 'announcements') {
  let round = 0
  await eventually(
    () => {
      round += 1
      if (round % 5 === 1) author.network.publish(topic, `${author.name} says ${round}`)
      return others.every((site) =>
        site.gossip.some((entry) => entry.topic === topic && entry.from === author.name),
      )
    },
    { what: `${topic} of ${author.name} reach all sites` },
  )
}

t(
  'offers and announcements reach all other sites, but are not delivered back to their author',
  async (ctx) => {
    const sites: Site[] = []
    for (const name of ['a.example', 'b.example', 'c.example'])
      sites.push(await startSite(ctx, name))
    await federate(sites)
    for (const author of sites) {
      const others = sites.filter((site) => site !== author)
      await reaches(author, others, 'offers')
      await reaches(author, others, 'announcements')
    }
    for (const site of sites) assert.ok(site.gossip.every((entry) => entry.from !== site.name))
  },
)

t(
  'a message is not relayed if the receiving site rejects it, ignores it or only stores it',
  async (ctx) => {
    // b is between a and c, which have no address for each other.
    const seen: string[] = []
    const a = await startSite(ctx, 'a.example')
    const b = await startSite(ctx, 'b.example', {
      onGossip: (_topic, _from, text) => {
        seen.push(text)
        return text === 'bad'
          ? 'reject'
          : text === 'late'
            ? 'ignore'
            : text === 'kept'
              ? 'keep'
              : 'accept'
      },
    })
    const c = await startSite(ctx, 'c.example')
    const cut = (site: Site) => ({ ...site.member(), addresses: [] })
    a.network.setMembers([b.member(), cut(c)])
    c.network.setMembers([b.member(), cut(a)])
    b.network.setMembers([cut(a), cut(c)])
    await eventually(() => b.network.peersUp().length === 2)
    // Publishes slowly enough not to count as a flood before the mesh has formed.
    let lastMs = -Infinity
    await eventually(() => {
      if (performance.now() - lastMs > 1_000) {
        lastMs = performance.now()
        a.network.publish('offers', `warm ${seen.length} ${lastMs}`)
      }
      return c.gossip.length > 0
    })
    a.network.publish('offers', 'bad')
    a.network.publish('offers', 'late')
    a.network.publish('offers', 'kept')
    a.network.publish('offers', 'good')
    await eventually(
      () => texts(c).includes('good') && seen.includes('bad') && seen.includes('late'),
    )
    assert.ok(['bad', 'late', 'kept'].every((text) => !texts(c).includes(text)))
    assert.ok(
      c.gossip.every((entry) => entry.from === a.name),
      'the author, not the relay',
    )
    assert.equal(b.network.counters()['gossip.reject'], 1)
  },
)

t('a site that joins late receives the messages published after it joined', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  const b = await startSite(ctx, 'b.example')
  await federate([a, b])
  await reaches(a, [b], 'offers')
  const late = await startSite(ctx, 'late.example')
  await federate([a, b, late])
  await reaches(a, [late], 'offers')
  await reaches(late, [a, b], 'offers')
})

t('gossip works again after a peer restarted', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  const first = await startSite(ctx, 'b.example')
  await federate([a, first])
  await reaches(a, [first], 'offers')
  await first.stop()
  const listen = first.member().addresses
  const second = await startSite(ctx, 'b.example', { listen, members: [a.member()] })
  await eventually(() => a.network.isUp(second.name))
  await reaches(a, [second], 'offers')
  await reaches(second, [a], 'offers')
})

t('a site that stopped reading for a while receives gossip again', async (ctx) => {
  // The send buffer is small, and neither site declares the other dead.
  const bounds = { gossipRpcBytes: 64 * 1024, heartbeatMs: 600_000, sweepMs: 300 }
  const a = await startSite(ctx, 'a.example', { bounds })
  const b = await startSite(ctx, 'b.example', { bounds })
  const proxy = await openProxy(ctx, b.member().addresses[0]!)
  a.network.setMembers([{ ...b.member(), addresses: [proxy.address] }])
  b.network.setMembers([{ ...a.member(), addresses: [] }])
  await reaches(a, [b], 'offers')
  proxy.freeze()
  const before = a.network.counters()['gossipStreamsMended'] ?? 0
  const filler = 'x'.repeat(limits.offerBytes - 20)
  let round = 0
  await eventually(
    () => {
      for (let at = 0; at < 100; at++) a.network.publish('offers', `${filler} ${round++}`)
      return a.network.counters()['gossipStreamsMended']! > before
    },
    { what: 'the stream has ended' },
  )
  proxy.thaw()
  await reaches(a, [b], 'announcements')
  assert.equal(a.peerEvents, ['b.example up'], 'the link stayed up')
})

t('gossip from a site above its rate limit is ignored, and a counter records it', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  const b = await startSite(ctx, 'b.example')
  await federate([a, b])
  await reaches(a, [b], 'offers')
  let count = 0
  await eventually(() => {
    for (let index = 0; index < 10; index += 1) {
      a.network.publish('offers', `text ${(count += 1)}`)
    }
    return (b.network.counters()['gossipRateLimited'] ?? 0) > 0
  })
  assert.ok(count > 2 * limits.callsPerMinutePerSite, 'offers have a higher limit than calls')
  assert.ok(b.gossip.length <= limits.offersPerMinutePerSite * 2)
})

t('publishing a message above the size limit throws', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  const large = 'x'.repeat(limits.offerBytes + 1)
  assert.throws(() => a.network.publish('offers', large), /offerBytes/)
})

/** Starts a member that runs other software and can publish arbitrary messages. */
async function startRogue(ctx: Context, keyName: string, target: Site) {
  const libp2p = await createLibp2p({
    ...stackOf(netBounds),
    privateKey: privateKeyOfSeed(seedOf(keyName)),
    services: {
      identify: identify(),
      pubsub: gossipsub({
        globalSignaturePolicy: StrictSign,
        fallbackToFloodsub: false,
        allowPublishToZeroTopicPeers: true,
      }),
    },
  })
  ctx.after(() => libp2p.stop())
  const topic = topicName(federation, 'offers')
  const { pubsub } = libp2p.services
  pubsub.subscribe(topic)
  const [address = ''] = target.member().addresses
  await libp2p.dial(addressOf(address, peerIdOfKey(target.member().networkKey)))
  return { pubsub, topic }
}

t('oversized and malformed messages from a misbehaving member are rejected', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  const rogue = siteName('rogue.example')
  a.network.setMembers([{ site: rogue, networkKey: networkKeyOf('rogue'), addresses: [] }])
  const { pubsub, topic } = await startRogue(ctx, 'rogue', a)
  await eventually(() => pubsub.getSubscribers(topic).length === 1)
  await pubsub.publish(topic, new Uint8Array(limits.offerBytes + 1).fill(65))
  await pubsub.publish(topic, new Uint8Array([0xff, 0xfe]))
  await pubsub.publish(topic, new TextEncoder().encode('fine'))
  await eventually(() => texts(a).includes('fine'))
  await eventually(() => a.network.counters()['gossip.reject'] === 2)
  assert.equal(a.network.counters()['gossipTooLarge'], 1)
  assert.equal(
    a.gossip.map((entry) => entry.from),
    [rogue],
  )
})

t('a member that floods is disconnected', async (ctx) => {
  const bounds = { gossipBytesPerMinutePerPeer: 200_000 }
  const a = await startSite(ctx, 'a.example', { bounds })
  const rogue = siteName('rogue.example')
  a.network.setMembers([{ site: rogue, networkKey: networkKeyOf('rogue'), addresses: [] }])
  const { pubsub, topic } = await startRogue(ctx, 'rogue', a)
  await eventually(() => pubsub.getSubscribers(topic).length === 1)
  for (let index = 0; index < 20; index += 1) {
    await pubsub.publish(topic, new Uint8Array(limits.offerBytes).fill(65 + index))
  }
  await eventually(() => (a.network.counters()['gossipFloods'] ?? 0) > 0)
  await eventually(() => a.network.counters()['connections'] === 0)
})

t("a message under another author's name is rejected", async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  const rogue = siteName('rogue.example')
  const victim = siteName('victim.example')
  a.network.setMembers([
    { site: rogue, networkKey: networkKeyOf('rogue'), addresses: [] },
    { site: victim, networkKey: networkKeyOf('victim'), addresses: [] },
  ])
  const { pubsub, topic } = await startRogue(ctx, 'rogue', a)
  await eventually(() => pubsub.getSubscribers(topic).length === 1)
  await pubsub.publish(topic, new TextEncoder().encode('as myself'))
  await eventually(() => texts(a).includes('as myself'))
  // The library signs with its own key, but names the author that is configured.
  const config = (pubsub as unknown as { publishConfig: { author: unknown } }).publishConfig
  const author = config.author
  config.author = peerIdOfKey(networkKeyOf('victim'))
  await pubsub.publish(topic, new TextEncoder().encode('as the victim'))
  config.author = author
  await pubsub.publish(topic, new TextEncoder().encode('as myself again'))
  await eventually(() => texts(a).includes('as myself again'))
  assert.equal(texts(a), ['as myself', 'as myself again'])
})

t('a message from a non-member is ignored, even if a member relays it', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  const b = await startSite(ctx, 'b.example')
  const c = await startSite(ctx, 'c.example')
  const cut = (site: Site) => ({ ...site.member(), addresses: [] })
  a.network.setMembers([b.member()])
  b.network.setMembers([cut(a), cut(c)])
  c.network.setMembers([b.member()])
  await eventually(() => b.network.peersUp().length === 2)
  let count = 0
  await eventually(() => {
    a.network.publish('offers', `text ${(count += 1)}`)
    return (c.network.counters()['gossipFromStrangers'] ?? 0) > 0
  })
  assert.equal(c.gossip, [])
})

t('gossip reaches all of twelve sites that share one IP address', async (ctx) => {
  const sites: Site[] = []
  for (let index = 0; index < 12; index += 1) sites.push(await startSite(ctx, `s${index}.example`))
  await federate(sites)
  for (const author of sites) {
    await reaches(
      author,
      sites.filter((site) => site !== author),
      'offers',
    )
  }
  // [GOSSIP-3] The mesh has fewer peers than there are sites, so only flooding reaches them all.
  const [author, ...others] = sites as [Site, ...Site[]]
  const sent = (): number => author.network.counters()['gossipSent'] ?? 0
  await eventually(async () => {
    const before = sent()
    author.network.publish('offers', `flooded ${before}`, { isFlooded: true })
    await eventually(() => sent() > before)
    return sent() - before === others.length
  })
})
