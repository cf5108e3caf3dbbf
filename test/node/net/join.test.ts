// Tests that a non-member may request to join, within limits, and may do nothing else.

import { connect } from 'node:net'
import { frameKind, frameOf } from '../../../node/net/frames.ts'
import type { JoinOptions } from '../../../node/net/interface.ts'
import { netBounds } from '../../../node/net/limits.ts'
import { joinVia } from '../../../node/net/network.ts'
import { protocolsOf } from '../../../node/net/serve.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { startRaw, streamOver } from './raw.ts'
import {
  codeOfRejection,
  federate,
  federation,
  networkKeyOf,
  openProxy,
  seedOf,
  siteName,
  startSite,
  type Site,
} from './site.ts'

const t = suite('net: non-members and joining')
const open = async (ctx: Context): Promise<Site> =>
  startSite(ctx, 'a.example', { onJoin: async (request) => `welcome, ${request}` })
const joining = (sponsor: Site, more: Partial<JoinOptions> = {}): JoinOptions => ({
  networkSecret: seedOf('joiner'),
  addresses: sponsor.member().addresses,
  sponsorKey: networkKeyOf(sponsor.name),
  federation,
  request: 'token',
  timeoutMs: 600_000,
  ...more,
})

t('a non-member requests to join and receives the response', async (ctx) => {
  const asked: string[] = []
  const a = await startSite(ctx, 'a.example', {
    onJoin: async (request, remoteAddress) => {
      asked.push(remoteAddress)
      return `welcome, ${request}`
    },
  })
  assert.equal(await joinVia(joining(a)), 'welcome, token')
  assert.match(asked[0] ?? '', /^\/ip4\/127\.0\.0\.1\/tcp\/[0-9]+/)
  await eventually(() => a.network.counters()['connections'] === 0)
})

t('a join succeeds if any address of the sponsoring site responds', async (ctx) => {
  const a = await open(ctx)
  const addresses = ['/ip4/127.0.0.1/tcp/1', ...a.member().addresses]
  assert.equal(await joinVia(joining(a, { addresses })), 'welcome, token')
})

t('a refusal to join carries its code and text', async (ctx) => {
  const a = await startSite(ctx, 'a.example', {
    onJoin: async () => {
      throw Object.assign(new Error('the token was used before'), { code: 'token-spent' })
    },
  })
  assert.equal(await codeOfRejection(joinVia(joining(a))), 'refused:token-spent')
  await assert.rejects(joinVia(joining(a)), /the token was used before/)
})

t('an internal error in the join handler is not disclosed to the non-member', async (ctx) => {
  const faults: unknown[] = []
  const a = await startSite(ctx, 'a.example', {
    onJoin: async () => {
      throw new Error('secret detail')
    },
    log: (level, _text, fields) => {
      if (level === 'error') faults.push(fields['reason'])
    },
  })
  assert.equal(await codeOfRejection(joinVia(joining(a))), 'refused:internal')
  assert.equal(faults, ['secret detail'])
})

t(
  "no join request is sent if the peer at the sponsoring site's address has an unexpected key",
  async (ctx) => {
    const a = await open(ctx)
    const sponsorKey = networkKeyOf('another site')
    assert.equal(await codeOfRejection(joinVia(joining(a, { sponsorKey }))), 'down')
    assert.equal(a.network.counters()['joinsReceived'] ?? 0, 0)
  },
)

t('an unreachable sponsor fails with "down", and a silent one with "timeout"', async (ctx) => {
  const a = await startSite(ctx, 'a.example', { onJoin: () => new Promise<string>(() => {}) })
  const addresses = ['/ip4/127.0.0.1/tcp/1']
  assert.equal(await codeOfRejection(joinVia(joining(a, { addresses }))), 'down')
  assert.equal(await codeOfRejection(joinVia(joining(a, { timeoutMs: 1_000 }))), 'timeout')
  const proxy = await openProxy(ctx, a.member().addresses[0] ?? '')
  proxy.freeze()
  const frozen = joining(a, { addresses: [proxy.address], timeoutMs: 1_000 })
  assert.equal(await codeOfRejection(joinVia(frozen)), 'timeout')
})

t('a join request for another federation is refused', async (ctx) => {
  const a = await open(ctx)
  const other = joining(a, { federation: 'e1'.repeat(32) })
  assert.equal(await codeOfRejection(joinVia(other)), 'broken')
})

t('a non-member is refused every protocol except joining', async (ctx) => {
  const a = await open(ctx)
  const raw = await startRaw(ctx, 'raw')
  const protocols = protocolsOf(federation)
  const hello = JSON.stringify({
    incarnation: '0123456789abcdef',
    opens: 1,
    clockMs: Date.now(),
    version: '1.0.0',
  })
  for (const [protocol, frame] of [
    [protocols.message, frameOf(frameKind.hello, hello)],
    [protocols.request, frameOf(frameKind.text, 'x')],
    [protocols.fetch, frameOf(frameKind.text, 'x')],
    ['/meshsub/1.2.0', frameOf(frameKind.text, 'x')],
  ] as const) {
    const { pipe } = await raw.open(a.member(), protocol)
    await pipe.write(frame).catch(() => undefined)
    await streamOver(pipe)
  }
  assert.equal(a.network.counters()['streamsRefused'], 4)
  assert.equal(a.peerEvents, [])
})

t('a site that accepts no join requests refuses connections from non-members', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  // The sponsor closes after the handshake, which the joiner may see during its dial or just after.
  assert.match(await codeOfRejection(joinVia(joining(a))), /^(down|broken)$/)
  await eventually(() => a.network.counters()['strangersRefused'] === 1)
})

t(
  'non-member connections above the limit are refused, and members can still connect',
  async (ctx) => {
    const bounds = { strangersMax: 2 }
    const a = await startSite(ctx, 'a.example', { bounds, onJoin: async () => 'welcome' })
    for (const name of ['first', 'second', 'third']) {
      const raw = await startRaw(ctx, name)
      await raw.dial(a.member()).catch(() => undefined)
    }
    await eventually(() => a.network.counters()['strangersRefused'] === 1)
    const b = await startSite(ctx, 'b.example')
    await federate([a, b])
    await eventually(() => a.network.counters()['connections'] === 3)
    assert.ok(a.network.isUp(b.name))
  },
)

t('a non-member is disconnected after a time limit', async (ctx) => {
  const bounds = { strangerMs: 500 }
  const a = await startSite(ctx, 'a.example', { bounds, onJoin: async () => 'welcome' })
  const raw = await startRaw(ctx, 'first')
  const connection = await raw.dial(a.member())
  await eventually(() => connection.status !== 'open')
  await eventually(() => a.network.counters()['connections'] === 0)
})

t('join requests above the size limit or the rate limit are rejected', async (ctx) => {
  const a = await startSite(ctx, 'a.example', {
    bounds: { joinsPerMinute: 3 },
    onJoin: async () => 'welcome',
  })
  const raw = await startRaw(ctx, 'raw')
  const { pipe } = await raw.open(a.member(), protocolsOf(federation).join)
  const large = frameOf(frameKind.text, 'x'.repeat(netBounds.joinRequestBytes + 1))
  await pipe.write(large).catch(() => undefined)
  await streamOver(pipe)
  assert.equal(a.network.counters()['framesMalformed'], 1)
  assert.equal(await codeOfRejection(joinVia(joining(a))), 'no error')
  // The requests are concurrent, because the limit allows one more every 20 seconds.
  const codes = await Promise.all(
    Array.from({ length: 12 }, () => codeOfRejection(joinVia(joining(a)))),
  )
  assert.equal(new Set(codes), new Set(['no error', 'broken']))
  assert.ok((a.network.counters()['joinsRateLimited'] ?? 0) >= 1)
})

t(
  'a joining site can exchange messages only after the sponsoring site lists it as a member',
  async (ctx) => {
    const a = await open(ctx)
    const b = await startSite(ctx, 'joiner.example', { networkSecret: seedOf('joiner') })
    assert.equal(await joinVia(joining(a)), 'welcome, token')
    b.network.setMembers([a.member()])
    await eventually(() => (b.network.counters()['dialsFailed'] ?? 0) >= 1)
    a.network.setMembers([{ ...b.member(), site: b.name, networkKey: networkKeyOf('joiner') }])
    await eventually(() => a.network.isUp(siteName('joiner.example')) && b.network.isUp(a.name))
  },
)

t('stalled handshakes from one address do not keep members out', async (ctx) => {
  const a = await startSite(ctx, 'a.example', { bounds: { connectionsPending: 4 } })
  const port = Number(a.member().addresses[0]!.split('/').pop())
  const stalled = Array.from({ length: 6 }, () => {
    const socket = connect({ host: '127.0.0.1', port, localAddress: '127.0.0.2' })
    ctx.after(() => socket.destroy())
    socket.on('error', () => undefined).write(Buffer.of(19))
    return socket.resume()
  })
  const open = (): number => stalled.filter(({ destroyed }) => !destroyed).length
  await eventually(() => open() === 4)
  await federate([a, await startSite(ctx, 'b.example', { listen: [] })])
  await eventually(() => open() === 3)
})
