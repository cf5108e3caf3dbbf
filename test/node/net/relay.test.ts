// Relays, callbacks and tunnels between sites that accept no connections: links, parallel transfers,
// tickets, bounds and recovery.

import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect, type AddressInfo, type Socket } from 'node:net'
import { PassThrough } from 'node:stream'
import { connect as connectTls } from 'node:tls'
import type { Member, NetworkOptions } from '../../../node/net/interface.ts'
import type { Known } from '../../../node/net/members.ts'
import { ticketPreamble } from '../../../node/net/routes/preamble.ts'
import { openRelay, type RelayOptions } from '../../../node/net/routes/relay.ts'
import { openFairRate } from '../../../node/net/routes/splice.ts'
import { openTickets } from '../../../node/net/routes/tickets.ts'
import { openCounters } from '../../../node/system/counters.ts'
import { acceptWebSocket } from '../../../node/web/websocket.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import {
  codeOfRejection,
  federate,
  openSilentPort,
  patientBounds,
  siteName,
  startSite,
  type Site,
} from './site.ts'

const t = suite('net: relays')
const never = new AbortController().signal
const piece = Buffer.from(Array.from({ length: 2 ** 20 }, (_, at) => (at * 31 + (at >> 9)) % 251))
const quick = { redialSecondMs: 100, redialBaseMs: 20, redialRelayMaxMs: 50, redialFirstMs: 10 }

/** Starts a site that serves the number of MiB given in the header. */
function start(ctx: Context, name: string, more: Partial<NetworkOptions> = {}): Promise<Site> {
  return startSite(ctx, name, {
    async *onFetch(_from, header) {
      for (let left = Number(header); left > 0; left--) yield piece
    },
    ...more,
    bounds: { ...quick, ...more.bounds },
  })
}

const closed = { listen: [] }
const asRelay = (site: Site): Member => ({ ...site.member(), relay: true })
const count = (site: Site, name: string): number => site.network.counters()[name] ?? 0
const viaOf = (from: Site, to: Site): string | undefined => from.network.routeTo(to.name).via
const linked = (a: Site, b: Site): Promise<unknown> =>
  eventually(() => a.network.isUp(b.name) && b.network.isUp(a.name), { what: 'they are linked' })

async function startTrio(ctx: Context, hubOptions: Partial<NetworkOptions> = {}) {
  const hub = await start(ctx, 'hub.example', { relay: {}, ...hubOptions })
  const [a, b] = [await start(ctx, 'a.example', closed), await start(ctx, 'b.example', closed)]
  const members = [asRelay(hub), a.member(), b.member()]
  for (const site of [hub, a, b]) site.network.setMembers(members)
  await linked(a, b)
  return { hub, a, b, members }
}

async function assertStriped(reader: Site, server: Site): Promise<void> {
  const [actual, expected] = [createHash('sha1'), createHash('sha1')]
  for await (const part of reader.network.fetch(server.name, '9', never, Infinity))
    actual.update(part)
  for (let left = 9; left > 0; left--) expected.update(piece)
  assert.equal(actual.digest('hex'), expected.digest('hex'))
  assert.equal(reader.network.transfersWith(server.name).received?.transport, 'striped')
}

function present(site: Site, ticket: string): Socket {
  const socket = connect(Number(site.member().addresses[0]!.split('/').pop()), '127.0.0.1')
  socket.on('error', () => undefined).write(ticketPreamble(ticket))
  return socket
}

const closing = (socket: Socket): Promise<unknown> =>
  new Promise((resolve) => socket.once('close', resolve).resume())

t(
  '[RELAY-2] sites without a listening port exchange messages and parallel transfers through a relay',
  async (ctx) => {
    const { hub, a, b } = await startTrio(ctx)
    assert.equal([viaOf(a, b), viaOf(b, a), viaOf(a, hub)], [hub.name, hub.name, undefined])
    assert.equal(
      [b, hub].map(({ name }) => a.network.routeTo(name).kind),
      ['relay', 'direct'],
    )
    assert.equal(
      hub.network.relayed().map(({ sites }) => sites),
      [[a.name, b.name]],
    )
    assert.equal(await a.network.request(b.name, 'x', { timeoutMs: 60_000 }), 'a.example asked x')
    await assertStriped(a, b)
    await assertStriped(b, a)
    assert.ok(count(hub, 'relayBytes') > 18 * 2 ** 20)
    assert.equal(count(hub, 'fetchesReceived') + count(hub, 'requestsReceived'), 0)
  },
)

t(
  'a listening site fetches from a site without a port by asking it to connect back',
  async (ctx) => {
    const [a, b] = [await start(ctx, 'a.example'), await start(ctx, 'b.example', closed)]
    for (const site of [a, b]) site.network.setMembers([a.member(), b.member()])
    await linked(a, b)
    for await (const part of a.network.fetch(b.name, '1', never)) assert.ok(part.length > 0)
    await assertStriped(a, b)
    await assertStriped(b, a)
    assert.ok(count(b, 'relayCallbacks') >= 2)
    assert.equal(count(a, 'fetchesOnMessageConnection'), 0)
  },
)

t('addresses that drop packets do not prevent relayed or reverse connections', async (ctx) => {
  const addresses = [await openSilentPort(ctx)]
  const options = { ...closed, bounds: { relayAfterMs: 20, nextAddressMs: 10 } }
  const hub = await start(ctx, 'hub.example', { relay: {} })
  const [a, b] = [await start(ctx, 'a.example', options), await start(ctx, 'b.example', options)]
  const members = [asRelay(hub), { ...a.member(), addresses }, { ...b.member(), addresses }]
  for (const site of [hub, a, b]) site.network.setMembers(members)
  await linked(a, b)
  await assertStriped(a, b)
  await assertStriped(hub, a)
})

t(
  'a relay that is reachable only by WebSocket tunnel connects two sites without a port',
  async (ctx) => {
    const hub = await start(ctx, 'hub.example', { ...closed, relay: {} })
    const web = createServer().on('upgrade', (request, socket, head) =>
      acceptWebSocket(request, socket, head, (stream) => hub.network.accept(stream, '127.0.0.1')),
    )
    await once(web.listen(0, '127.0.0.1'), 'listening')
    ctx.after(() => void web.close())
    const url = `http://127.0.0.1:${(web.address() as AddressInfo).port}/`
    const [a, b] = [await start(ctx, 'a.example', closed), await start(ctx, 'b.example', closed)]
    const members = [{ ...asRelay(hub), url }, a.member(), b.member()]
    for (const site of [hub, a, b]) site.network.setMembers(members)
    await linked(a, b)
    await assertStriped(a, b)
    await assertStriped(hub, a)
    await assertStriped(a, hub)
  },
)

t('after its relay stops, a transfer fails and the next one uses the other relay', async (ctx) => {
  const { hub, a, b, members } = await startTrio(ctx)
  const spare = await start(ctx, 'spare.example', { relay: {} })
  for (const site of [spare, a, b]) site.network.setMembers([...members, asRelay(spare)])
  const read = async (): Promise<void> => {
    for await (const _ of a.network.fetch(b.name, '100000', never, Infinity)) await hub.stop()
  }
  assert.equal(await codeOfRejection(read()), 'broken')
  await eventually(() => viaOf(a, b) === spare.name && viaOf(b, a) === spare.name)
  await assertStriped(a, b)

  await spare.stop()
  await eventually(() => !a.network.isUp(b.name) && !b.network.isUp(a.name))
  const listen = hub.member().addresses
  await start(ctx, 'hub.example', { relay: {}, listen, members })
  await eventually(() => viaOf(a, b) === hub.name && viaOf(b, a) === hub.name)
  await assertStriped(b, a)
})

t('a relayed link moves to a direct route, but not during a transfer', async (ctx) => {
  const hub = await start(ctx, 'hub.example', { relay: {} })
  const bounds = { directFirstMs: 5, directRetryMs: 5, sweepMs: 5, stripedIdleMs: 5 }
  const [a, b] = [
    await start(ctx, 'a.example', { ...closed, bounds }),
    await start(ctx, 'b.example'),
  ]
  const members = [asRelay(hub), a.member()]
  for (const site of [hub, a, b])
    site.network.setMembers([...members, { ...b.member(), addresses: [] }])
  await linked(a, b)
  let isFirst = true
  for await (const _ of a.network.fetch(b.name, '64', never, Infinity)) {
    if (isFirst) a.network.setMembers([...members, b.member()])
    isFirst = false
    assert.equal(viaOf(a, b), hub.name)
  }
  await eventually(() => a.network.isUp(b.name) && viaOf(a, b) === undefined)
  await eventually(() => count(hub, 'relayConnections') === 0)
})

t(
  'a site relays only with network.relay set, and only for members whose network.via allows it',
  async (ctx) => {
    const [hub, plain] = [
      await start(ctx, 'hub.example', { relay: {} }),
      await start(ctx, 'plain.example'),
    ]
    const a = await start(ctx, 'a.example', closed)
    const b = await start(ctx, 'b.example', { ...closed, via: [] })
    const reason = (): string => a.network.routeTo(b.name).failure?.message ?? ''
    for (const [relay, expected] of [
      [plain, 'plain.example has not set network.relay'],
      [hub, 'network.via at b.example excludes hub.example'],
    ] as const) {
      for (const site of [relay, a, b])
        site.network.setMembers([asRelay(relay), a.member(), b.member()])
      await eventually(() => reason().endsWith(expected))
    }
    assert.equal([count(a, 'linksRelayed'), count(b, 'relayRequestsSent')], [0, 0])
  },
)

t(
  'a relay limits the connections between two sites, and disconnects a former member',
  async (ctx) => {
    const { hub, a, b, members } = await startTrio(ctx, { bounds: { relayConnectionsPerPair: 2 } })
    await eventually(() => count(hub, 'relayConnections') === 1)
    for await (const part of a.network.fetch(b.name, '1', never)) assert.ok(part.length > 0)
    // The link and the transfer connection leave no capacity for a channel.
    let bytes = 0
    for await (const part of a.network.fetch(b.name, '9', never, Infinity)) bytes += part.length
    assert.equal([bytes, count(hub, 'relayConnections')], [9 * 2 ** 20, 2])
    assert.ok(count(hub, 'relayRefusedFull') > 0)
    hub.network.setMembers(members.slice(0, 2))
    assert.equal(count(hub, 'relayConnections'), 0)
    await eventually(() => !a.network.isUp(b.name))
  },
)

t(
  "a reusable relay ticket forwards connections to one member's port until it is revoked",
  async (ctx) => {
    const { hub, a, b } = await startTrio(ctx, { bounds: { forwardedConnectionsPerTicket: 2 } })
    const seen: string[] = []
    for (const site of [hub, a, b]) site.network.onGateway(() => void seen.push(site.name))
    const open = (ticket: string): Socket =>
      connectTls({ socket: present(hub, ticket) }).on('error', () => undefined)
    const [toB, toSelf] = ['0b'.repeat(16), '0c'.repeat(16)]
    const end = hub.network.forwardTicket(Buffer.from(toB, 'hex'), b.name)
    hub.network.forwardTicket(Buffer.from(toSelf, 'hex'), siteName('hub.example'))
    const closes = [open(toB), open(toB)].map(closing)
    await eventually(() => seen.length === 2)
    await closing(open(toB))
    open(toSelf)
    await eventually(() => seen.length === 3)
    // The counter also covers the tickets with which the sites connect to each other.
    const refused = count(hub, 'relayTicketsRefused')
    end()
    await Promise.all([...closes, closing(open(toB))])
    assert.equal(seen, ['b.example', 'b.example', 'hub.example'])
    assert.equal(
      [count(hub, 'relayRefusedFull'), count(hub, 'relayTicketsRefused')],
      [1, refused + 1],
    )
  },
)

t("the tasks of one home can use at most half of a relay's connections", async (ctx) => {
  const hub = await start(ctx, 'hub.example', { relay: {}, bounds: { relayConnectionsMax: 6 } })
  const [a, b] = [await start(ctx, 'a.example'), await start(ctx, 'b.example')]
  await federate([hub, a, b])
  let tickets = 0
  const forward = async (home: Site): Promise<boolean> => {
    const ticket = String(++tickets).padStart(32, '0')
    hub.network.forwardTicket(Buffer.from(ticket, 'hex'), home.name)
    const before = count(hub, 'relayRefusedFull')
    const socket = present(hub, ticket)
    ctx.after(() => socket.destroy())
    await eventually(
      () => count(hub, 'relayConnectionsForwarded') + count(hub, 'relayRefusedFull') === tickets,
    )
    return count(hub, 'relayRefusedFull') === before
  }
  let held = 0
  while (await forward(a)) held++
  assert.equal([held, await forward(b)], [3, true])
})

t("one member can use at most half of a relay's connections", async () => {
  const known = (site: string) => ({ site: siteName(`${site}.example`), id: site }) as Known
  const relay = openRelay({
    site: siteName('hub.example'),
    config: {},
    members: { bySite: (site: string) => known(site.split('.')[0]!) },
    tickets: openTickets(patientBounds.handshakeMs),
    client: {
      directLink: async () => ({}),
      requestCallback: async () => new PassThrough(),
    },
    bounds: { ...patientBounds, relayConnectionsMax: 6 },
    counters: openCounters(),
  } as unknown as RelayOptions)
  const join = (from: string, to: string): Promise<string> =>
    relay.handle(known(from), JSON.stringify({ kind: 'connect', to: `${to}.example` }), never)
  try {
    for (const to of ['b', 'c', 'd']) await join('a', to)
    assert.equal(await codeOfRejection(join('a', 'e')), 'busy')
    await join('e', 'a')
  } finally {
    relay.stop()
  }
})

t('a relay ticket is valid once, and not after it has expired or was cancelled', async () => {
  const tickets = openTickets(1)
  const [used, expired, canceled] = [tickets.issue(), tickets.issue(), tickets.issue()]
  const stream = new PassThrough()
  canceled.cancel()
  assert.equal(tickets.present(used.ticket, stream), true)
  assert.ok((await used.presented) === stream)
  await eventually(async () => (await codeOfRejection(expired.presented)) === 'timeout')
  for (const { ticket } of [used, expired, canceled]) {
    assert.equal(tickets.present(ticket, new PassThrough()), false)
  }
  assert.equal(stream.destroyed, false)
})

t('relay bandwidth is shared evenly among members, whatever their number of connections', () => {
  const meterOf = openFairRate(1_000_000)
  const flows = ['a', 'a', 'a', 'a', 'b'].map((member) => ({
    member,
    meter: meterOf(member),
    dueMs: 0,
  }))
  const message = meterOf('a')
  const sent = new Map<string, number>()
  for (let nowMs = 0; nowMs < 60_000; nowMs++) {
    for (const flow of flows.filter(({ dueMs }) => dueMs <= nowMs)) {
      flow.dueMs = nowMs + flow.meter.charge(65_536, nowMs)
      sent.set(flow.member, (sent.get(flow.member) ?? 0) + 65_536)
    }
  }
  for (const bytes of sent.values()) assert.ok(Math.abs(bytes / 30e6 - 1) < 0.03, String(bytes))
  assert.ok(message.charge(200, 60_000) <= 2)
})
