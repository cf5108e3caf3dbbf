// Tests the connections for large transfers: who may open one, and the fallback if none can be
// opened.

import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { netBounds, type NetBounds } from '../../../../node/net/limits.ts'
import { openPort as openDispatcher } from '../../../../node/net/port.ts'
import {
  openChannel,
  openChannelListener,
  ticketBytes,
} from '../../../../node/net/transfer/channel.ts'
import { openReadingPipe } from '../../../../node/net/transfer/socket-pipe.ts'
import { openCounters } from '../../../../node/system/counters.ts'
import { assert, eventually, suite, type Context } from '../../../harness.ts'
import { codeOfRejection, openProxy, startSite } from '../site.ts'

const t = suite('net: data channels for transfers')
const never = new AbortController().signal

/** Opens a port whose original listener records the first byte of each connection. */
async function openPort(ctx: Context, bounds: NetBounds = netBounds) {
  const others: number[] = []
  const server: Server = createServer((socket: Socket) => {
    socket.once('data', (bytes: Buffer) => {
      others.push(bytes[0]!)
      socket.destroy()
    })
  })
  const door = openChannelListener(bounds)
  const counters = openCounters()
  const dispatcher = openDispatcher({ bounds, counters, channels: door, onTicket: () => false })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  dispatcher.watch([server])
  ctx.after(() => {
    dispatcher.stop()
    server.close()
  })
  const { port } = server.address() as AddressInfo
  const open = (ticket: Uint8Array) =>
    openChannel({ host: '127.0.0.1', port }, ticket, { bounds, signal: never })
  return { door, dispatcher, others, port, open }
}

t('a ticket opens one connection and cannot be reused', async (ctx) => {
  const { door, open } = await openPort(ctx)
  const offer = door.offer()
  assert.equal(offer.ticket.length, ticketBytes)
  const [client, server] = await Promise.all([open(offer.ticket), offer.opened])
  server.write('hello')
  assert.equal(String(await openReadingPipe(client, netBounds).readExactly(5)), 'hello')
  assert.equal(await codeOfRejection(open(offer.ticket)), 'down')
  client.socket.destroy()
})

t('a corrupted or cancelled ticket opens no connection', async (ctx) => {
  const { door, open } = await openPort(ctx)
  for (const at of [0, ticketBytes - 1]) {
    const offer = door.offer()
    const wrong = offer.ticket.slice()
    wrong[at]! ^= 1
    assert.equal(await codeOfRejection(open(wrong)), 'down')
    let isOpen = false
    void offer.opened.then(() => (isOpen = true))
    await new Promise(setImmediate)
    assert.equal(isOpen, false)
  }
  const late = door.offer()
  late.end()
  assert.equal(await codeOfRejection(open(late.ticket)), 'down')
})

t(
  'a TLS connection is passed to the remote API only if it presents no data channel ticket',
  async (ctx) => {
    const { door, dispatcher, open, port } = await openPort(ctx)
    const seen: string[] = []
    dispatcher.onGateway((stream, address) => {
      seen.push(`${(stream.read() as Buffer)[0]} from ${address}`)
      stream.destroy()
    })
    const channel = await open(door.offer().ticket)
    channel.socket.destroy()
    await once(connectTls({ host: '127.0.0.1', port }), 'error')
    assert.equal(seen, ['22 from 127.0.0.1'])
  },
)

t(
  'non-TLS connections are passed to libp2p, and clients that send nothing are disconnected',
  async (ctx) => {
    const { others, port } = await openPort(ctx)
    const speaker = connect(port, '127.0.0.1')
    speaker.write(Buffer.from([19, 1, 2]))
    await once(speaker, 'close')
    assert.equal(others, [19])
    const strict = await openPort(ctx, { ...netBounds, handshakeMs: 50 })
    const silent = connect(strict.port, '127.0.0.1')
    silent.resume()
    await once(silent, 'close')
    assert.equal(strict.others, [])
  },
)

t('a transfer falls back to the libp2p connection if no channel can be opened', async (ctx) => {
  const a = await startSite(ctx, 'a.example')
  const b = await startSite(ctx, 'b.example')
  const proxy = await openProxy(ctx, b.member().addresses[0] ?? '', 22)
  b.network.setMembers([{ ...a.member(), addresses: [] }])
  a.network.setMembers([{ ...b.member(), addresses: [proxy.address] }])
  await eventually(() => a.network.isUp(b.name) && b.network.isUp(a.name))
  for (let round = 0; round < 2; round++) {
    const parts: Uint8Array[] = []
    for await (const part of a.network.fetch(b.name, 'whole', never, Infinity)) parts.push(part)
    assert.equal(String(Buffer.concat(parts)), 'whole')
  }
  // The second transfer does not retry the channel.
  assert.equal(a.network.counters()['stripedSessionsFailed'], 1)
  assert.ok(a.network.counters()['channelsFailed']! > 0)
  assert.equal(b.network.counters()['channelsServed'] ?? 0, 0)
})
