// Tests message links on real sockets: ordering, one stream per pair, broken and silent peers, and
// hostile frames.

import { frameKind, frameOf, headerOf } from '../../../node/net/frames.ts'
import { protocolsOf } from '../../../node/net/serve.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { startRaw, streamOver } from './raw.ts'
import {
  federate,
  federation,
  networkKeyOf,
  openProxy,
  openSilentPort,
  seedOf,
  siteName,
  startSite,
  type Site,
} from './site.ts'

const t = suite('net: message links')
const nowhere = { site: siteName('nowhere.example'), networkKey: networkKeyOf('nowhere') }

t('two sites link and exchange messages in order', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  const b = await startSite(ctx, 'b.example')
  await federate([a, b])
  const texts = Array.from({ length: 2_000 }, (_, index) => `message ${index} äöü`)
  for (const text of texts) {
    assert.equal(a.network.send(b.name, text), 'queued')
    assert.equal(b.network.send(a.name, text), 'queued')
  }
  await eventually(() => a.messages.length === texts.length && b.messages.length === texts.length)
  assert.equal(
    b.messages.map((message) => message.text),
    texts,
  )
  assert.equal(
    a.messages.map((message) => message.text),
    texts,
  )
  assert.ok(b.messages.every((message) => message.from === a.name))
})

t('a message of the maximum size arrives intact', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  const b = await startSite(ctx, 'b.example')
  await federate([a, b])
  const text = 'x'.repeat(limits.messageBytes)
  assert.equal(a.network.send(b.name, text), 'queued')
  await eventually(() => b.messages.length === 1)
  assert.ok(b.messages[0]?.text === text)
  assert.throws(() => a.network.send(b.name, `${text}x`), /messageBytes/)
})

t('three sites have one link per pair, regardless of which site dialed', async (ctx) => {
  const sites: Site[] = []
  for (const name of ['a.example', 'b.example', 'c.example']) sites.push(await startSite(ctx, name))
  await federate(sites)
  for (const site of sites) {
    for (const other of sites) {
      if (other !== site) assert.equal(site.network.send(other.name, 'hello'), 'queued')
    }
  }
  await eventually(() => sites.every((site) => site.messages.length === 2))
})

t('if both sites dial simultaneously, one stream remains and no message is lost', async (ctx) => {
  const atOnce = { redialFirstMs: 1, redialSecondMs: 1, redialBaseMs: 50 }
  for (let round = 0; round < 8; round += 1) {
    const a = await startSite(ctx, `a${round}.example`, { bounds: atOnce })
    const b = await startSite(ctx, `b${round}.example`, { bounds: atOnce })
    await federate([a, b])
    await eventually(
      () => {
        const { connections } = a.network.counters()
        return connections === 1 && b.network.counters()['connections'] === 1
      },
      { what: 'one connection is left' },
    )
    assert.ok(a.network.isUp(b.name) && b.network.isUp(a.name), 'the remaining link is up')
    a.network.send(b.name, 'one')
    b.network.send(a.name, 'two')
    await eventually(() => a.messages.length === 1 && b.messages.length === 1)
    await Promise.all([a.stop(), b.stop()])
  }
})

t('a peer that restarts is linked again, and both ends are notified', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  const first = await startSite(ctx, 'b.example')
  await federate([a, first])
  await first.stop()
  await eventually(() => !a.network.isUp(first.name))
  assert.equal(a.network.send(first.name, 'lost'), 'down')
  const [address = ''] = first.member().addresses
  const second = await startSite(ctx, 'b.example', { listen: [address], members: [] })
  second.network.setMembers([{ ...a.member(), addresses: [] }])
  await eventually(() => a.network.isUp(first.name) && second.network.isUp(a.name))
  assert.equal(a.peerEvents, ['b.example up', 'b.example down', 'b.example up'])
  a.network.send(second.name, 'after')
  await eventually(() => second.messages.length === 1)
  assert.equal(second.messages[0]?.text, 'after')
})

t('warns if two daemons connect alternately with the key of one site', async (ctx) => {
  const warnings: string[] = []
  const a = await startSite(ctx, 'a.example', {
    log(level, text, { site }) {
      if (level === 'warn') warnings.push(`${String(site)}: ${text}`)
    },
  })
  const [first, copy] = [await startSite(ctx, 'b.example'), await startSite(ctx, 'b.example')]
  a.network.setMembers([{ ...first.member(), addresses: [] }])
  for (const one of [first, copy]) {
    one.network.setMembers([a.member()])
    await eventually(() => one.network.isUp(a.name))
  }
  await eventually(() => warnings.length > 0)
  assert.match(
    warnings[0]!,
    /^b\.example: two processes are connecting alternately with the key of one/,
  )
})

t(
  "a restarted daemon's connection replaces the stale link that its peer still considers up",
  async (ctx) => {
    const a = await startSite(ctx, 'a.example')
    const first = await startSite(ctx, 'b.example')
    const proxy = await openProxy(ctx, a.member().addresses[0] ?? '')
    a.network.setMembers([{ ...first.member(), addresses: [] }])
    first.network.setMembers([{ ...a.member(), addresses: [proxy.address] }])
    await eventually(() => a.network.isUp(first.name) && first.network.isUp(a.name))
    // Site a is not notified that b has stopped: the connection through the proxy only becomes
    // silent.
    proxy.freeze()
    const second = await startSite(ctx, 'b.example', { members: [a.member()] })
    await eventually(() => second.network.isUp(a.name))
    a.network.send(first.name, 'for the new one')
    await eventually(() => second.messages.length === 1)
    assert.equal(a.peerEvents, ['b.example up', 'b.example down', 'b.example up'])
  },
)

t(
  'a silent connection is declared dead, and the link returns when traffic resumes',
  async (ctx) => {
    const bounds = { heartbeatMs: 200, heartbeatsMissedMax: 4, redialBaseMs: 100 }
    const a = await startSite(ctx, 'a.example', { bounds })
    const b = await startSite(ctx, 'b.example', { bounds })
    const proxy = await openProxy(ctx, b.member().addresses[0] ?? '')
    b.network.setMembers([{ ...a.member(), addresses: [] }])
    a.network.setMembers([{ ...b.member(), addresses: [proxy.address] }])
    await eventually(() => a.network.isUp(b.name) && b.network.isUp(a.name))
    proxy.freeze()
    await eventually(() => !a.network.isUp(b.name) && !b.network.isUp(a.name))
    // The first site to detect the silence closes the connection, possibly before the other site
    // detects it.
    const found = [a, b].map((site) => site.network.counters()['peersFoundDead'] ?? 0)
    assert.ok(found.some((count) => count >= 1))
    proxy.thaw()
    await eventually(() => a.network.isUp(b.name) && b.network.isUp(a.name))
  },
)

t('an idle link is not declared dead', async (ctx) => {
  const bounds = { heartbeatMs: 100 }
  const a = await startSite(ctx, 'a.example', { bounds })
  const b = await startSite(ctx, 'b.example', { bounds: { heartbeatMs: 3_600_000 } })
  await federate([a, b])
  const before = a.network.counters()['linksMade']
  await eventually(() => (a.network.counters()['heartbeatsSent'] ?? 0) >= 5)
  assert.equal(a.network.counters()['linksMade'], before)
  assert.ok(a.network.isUp(b.name))
})

t('[LINK-5] an idle link sends no pings until a message on it gets no response', async (ctx) => {
  const quiet = { heartbeatMs: 20, quietMsPerLink: 3_600_000, quietMsMax: 3_600_000 }
  const passive = { heartbeatMs: 3_600_000 }
  const a = await startSite(ctx, 'a.example', { bounds: quiet })
  const b = await startSite(ctx, 'b.example', { bounds: passive })
  // Its pings show that rounds are passing.
  const c = await startSite(ctx, 'c.example', { bounds: { heartbeatMs: 20 } })
  await federate([a, b])
  await federate([c, await startSite(ctx, 'd.example', { bounds: passive })])
  const pings = (site: Site): number => site.network.counters()['heartbeatsSent'] ?? 0
  await eventually(() => pings(c) >= 10)
  assert.equal(pings(a), 0)
  await eventually(() => a.network.send(b.name, 'hello') === 'queued' && pings(a) > 0)
})

t('the heartbeat interval grows with the number of links', async (ctx) => {
  const [few, many] = [{ heartbeatMs: 100 }, { heartbeatMs: 100, heartbeatMsPerLink: 3_600_000 }]
  const a = await startSite(ctx, 'a.example', { bounds: many })
  const b = await startSite(ctx, 'b.example', { bounds: { heartbeatMs: 3_600_000 } })
  const c = await startSite(ctx, 'c.example', { bounds: few })
  const d = await startSite(ctx, 'd.example', { bounds: { heartbeatMs: 3_600_000 } })
  await federate([a, b])
  await federate([c, d])
  const sent = (site: Site): number => site.network.counters()['heartbeatsSent'] ?? 0
  await eventually(() => sent(c) >= 6)
  // Its first rounds ran before it had counted its links.
  assert.ok(sent(a) <= 2, `${sent(a)} pings`)
})

t(
  'a send queue that does not drain rejects messages at its limit on count or bytes',
  async (ctx) => {
    const bounds = { sendQueueFrames: 100, sendQueueBytes: 4 * 1024 * 1024 }
    const a = await startSite(ctx, 'a.example', { bounds })
    const b = await startSite(ctx, 'b.example')
    const proxy = await openProxy(ctx, b.member().addresses[0] ?? '')
    b.network.setMembers([{ ...a.member(), addresses: [] }])
    a.network.setMembers([{ ...b.member(), addresses: [proxy.address] }])
    await eventually(() => a.network.isUp(b.name) && b.network.isUp(a.name))
    // Nothing is sent within one turn of the event loop, so the limit is reached exactly.
    const answers = Array.from({ length: 101 }, () => a.network.send(b.name, 'small'))
    assert.equal(answers.filter((answer) => answer === 'queued').length, 100)
    assert.equal(answers.at(-1), 'full')
    await eventually(() => b.messages.length === 100)
    proxy.freeze()
    const text = 'x'.repeat(1024 * 1024)
    await eventually(() => {
      const answer = a.network.send(b.name, text)
      return answer === 'full'
    })
    assert.ok((a.network.counters()['messagesRefusedFull'] ?? 0) >= 2)
  },
)

t('a former member is disconnected and cannot reconnect', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  const b = await startSite(ctx, 'b.example')
  const c = await startSite(ctx, 'c.example')
  await federate([a, b, c])
  a.network.setMembers([a.member(), c.member()])
  assert.ok(!a.network.isUp(b.name))
  assert.equal(a.network.send(b.name, 'x'), 'down')
  await eventually(() => !b.network.isUp(a.name))
  await eventually(() => (a.network.counters()['strangersRefused'] ?? 0) >= 1)
  assert.ok(!b.network.isUp(a.name) && a.network.isUp(c.name))
  const events = a.peerEvents.filter((event) => event.startsWith('b.'))
  assert.equal(events, ['b.example up', 'b.example down'])
})

t('a member whose key changes is disconnected, and links with the new key', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  const b = await startSite(ctx, 'b.example')
  await federate([a, b])
  const next = await startSite(ctx, 'b.example', { networkSecret: seedOf('b, second key') })
  const networkKey = networkKeyOf('b, second key')
  a.network.setMembers([{ ...next.member(), networkKey }])
  assert.ok(!a.network.isUp(b.name))
  next.network.setMembers([a.member()])
  await eventually(() => a.network.isUp(b.name) && next.network.isUp(a.name))
  a.network.send(b.name, 'to the new key')
  await eventually(() => next.messages.length === 1)
  assert.equal(b.messages, [])
})

t('a member with an invalid key or address does not affect the others', async (ctx) => {
  const warnings: string[] = []
  const log = (level: string, text: string): void => {
    if (level === 'warn') warnings.push(text)
  }
  const a = await startSite(ctx, 'a.example', { log })
  const b = await startSite(ctx, 'b.example')
  b.network.setMembers([a.member()])
  a.network.setMembers([
    { ...nowhere, networkKey: new Uint8Array(5), addresses: [] },
    { ...b.member(), addresses: ['not an address', ...b.member().addresses] },
  ])
  await eventually(() => a.network.isUp(b.name))
  assert.equal(warnings.length, 2)
})

t('if the connection to an address times out, the next address is tried', async (ctx) => {
  // Only the timeout under test may end the attempt.
  const never = 3_600_000
  const bounds = { connectMs: 200, handshakeMs: never, dialMs: never }
  const a = await startSite(ctx, 'a.example')
  const b = await startSite(ctx, 'b.example', { bounds })
  const silent = await openSilentPort(ctx)
  b.network.setMembers([{ ...a.member(), addresses: [silent, ...a.member().addresses] }])
  a.network.setMembers([{ ...b.member(), addresses: [] }])
  await eventually(() => b.network.isUp(a.name) && a.network.isUp(b.name))
})

for (const [what, frame] of [
  ['an oversize frame', headerOf(frameKind.text, limits.messageBytes + 1)],
  ['a frame of an unknown kind', frameOf(77, 'x')],
  ['a frame that is not UTF-8', frameOf(frameKind.text, new Uint8Array([0xff, 0xfe]))],
] as const) {
  t(`${what} closes the stream, is counted as malformed, and is not delivered`, async (ctx) => {
    const a = await startSite(ctx, 'a.example')
    const raw = await startRaw(ctx, 'raw')
    a.network.setMembers([{ ...nowhere, networkKey: networkKeyOf('raw'), addresses: [] }])
    const { pipe } = await raw.open(a.member(), protocolsOf(federation).message)
    const hello = JSON.stringify({
      incarnation: '0123456789abcdef',
      opens: 1,
      clockMs: Date.now(),
      version: '1.0.0',
    })
    await pipe.write(frameOf(frameKind.hello, hello))
    await eventually(() => a.network.isUp(nowhere.site))
    await pipe.write(frameOf(frameKind.text, 'good'))
    await pipe.write(frame)
    await streamOver(pipe)
    await eventually(() => !a.network.isUp(nowhere.site))
    assert.equal(
      a.messages.map((message) => message.text),
      ['good'],
    )
    assert.equal(a.network.counters()['framesMalformed'], 1)
  })
}

t('[ATTACH-1] attachments arrive in order with messages', async (ctx) => {
  const received: string[] = []
  const a = await startSite(ctx, 'a.example')
  const b = await startSite(ctx, 'b.example', {
    onMessage: (_, text) => void received.push(text),
    onAttachment: (from, body) => void received.push(`${from} ${body.join()}`),
  })
  await federate([a, b])
  assert.equal(a.network.acceptsAttachments(b.name), true)
  assert.equal(a.network.acceptsAttachments(nowhere.site), false)
  a.network.attach(b.name, Uint8Array.of(1, 2))
  a.network.send(b.name, 'report')
  await eventually(() => received.length === 2)
  assert.equal(received, ['a.example 1,2', 'report'])
  assert.equal(a.network.counters()['attachmentsSent'], 1)
})

t('an invalid hello is rejected and counted', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  a.network.setMembers([{ ...nowhere, networkKey: networkKeyOf('raw'), addresses: [] }])
  const raw = await startRaw(ctx, 'raw')
  for (const hello of ['no json', '{}', '{"incarnation":"x","opens":1}', 'null', '{"opens":-1}']) {
    const { pipe } = await raw.open(a.member(), protocolsOf(federation).message)
    await pipe.write(frameOf(frameKind.hello, hello))
    await streamOver(pipe)
  }
  await eventually(() => a.network.counters()['framesMalformed'] === 5)
  assert.equal(a.peerEvents, [])
})

t('reports an error if the listen address is in use', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  const { addresses } = a.member()
  await assert.rejects(startSite(ctx, 'b.example', { listen: addresses }), /cannot listen on/)
})
