// Tests striped transfers: many connections, the fallback to a single stream, the bandwidth limit,
// and the window on a simulated line. bulk.test.ts covers what they share with single streams.

import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createConnection, type Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { frameKind, frameOf } from '../../../../node/net/frames.ts'
import type { NetworkOptions } from '../../../../node/net/interface.ts'
import { protocolsOf } from '../../../../node/net/serve.ts'
import { endpointAt, type OpenedChannel } from '../../../../node/net/transfer/channel.ts'
import { stripesMax } from '../../../../node/net/transfer/striped-frames.ts'
import { openStripedSession } from '../../../../node/net/transfer/striped-thread.ts'
import { openTransferWindow, queueMsMax } from '../../../../node/net/transfer/transfer-window.ts'
import { takeSharedBuffer } from '../../../../node/system/shared-buffers.ts'
import { assert, eventually, suite, type Context } from '../../../harness.ts'
import { startRaw, streamOver } from '../raw.ts'
import {
  codeOfRejection,
  federate,
  federation,
  networkKeyOf,
  patientBounds,
  siteName,
  startSite,
} from '../site.ts'

const t = suite('net: transfers striped over parallel connections')
const mebibyte = 1024 * 1024
const never = new AbortController().signal
const { striped } = protocolsOf(federation)

/** Yields `header` distinct pieces, whose size is not a multiple of the block size. */
async function* pieces(header: string): AsyncIterable<Uint8Array> {
  for (let index = 0; index < Number(header); index++) {
    yield Buffer.alloc(mebibyte + 1, `piece ${index};`)
  }
}

async function hashOf(parts: AsyncIterable<Uint8Array>): Promise<string> {
  const hash = createHash('sha256')
  for await (const part of parts) hash.update(part)
  return hash.digest('hex')
}

async function pair(ctx: Context, more: Partial<Record<'a' | 'b', Partial<NetworkOptions>>>) {
  const a = await startSite(ctx, 'a.example', more.a)
  const b = await startSite(ctx, 'b.example', { onFetch: (_, header) => pieces(header), ...more.b })
  await federate([a, b])
  const fetch = (header: string) => hashOf(a.network.fetch(b.name, header, never, Infinity))
  return { a, b, fetch }
}

t(
  '[BULK-1] blocks from 16 connections are reassembled in order, and a lost connection is an error',
  async (ctx) => {
    const b = await startSite(ctx, 'b.example', { onFetch: (_, header) => pieces(header) })
    const raw = await startRaw(ctx, 'raw')
    b.network.setMembers([
      { site: siteName('raw.example'), networkKey: networkKeyOf('raw'), addresses: [] },
    ])
    const connection = await raw.dial(b.member())
    const channels: OpenedChannel[] = []
    const forwarded: Socket[] = []
    let dials = 0
    const session = await openStripedSession({
      bounds: patientBounds,
      signal: never,
      bytesPerMs: 1e12,
      bandwidth: () => undefined,
      openStream: () => connection.newStream(striped),
      channelsMax: stripesMax,
      async openChannel(connect, signal) {
        // A channel is opened by the thread, moved to it as a socket, or forwarded to it.
        const endpoint = endpointAt(connection.remoteAddr)!
        const way = dials++ % 3
        const socket = way > 0 && createConnection(endpoint)
        if (socket) await once(socket, 'connect')
        if (socket && way === 2) forwarded.push(socket)
        // The declared type of `Duplex.from` lacks the documented pair of Node streams.
        const pair = { readable: socket, writable: socket } as never
        const target = socket && (way === 1 ? socket : Duplex.from(pair))
        channels.push(await connect(target || endpoint, { signal, onContact: () => {} }))
      },
    })
    await eventually(() => b.network.counters()['stripesServed'] === stripesMax)
    for (const header of ['12', '0', '3']) {
      assert.equal(await hashOf(session.read(header, never)), await hashOf(pieces(header)))
    }
    assert.ok(forwarded.filter((socket) => socket.bytesRead > 100_000).length > 1)
    const reading = session.read('1000', never)[Symbol.asyncIterator]()
    await reading.next()
    channels[5]!.close()
    assert.equal(await codeOfRejection(hashOf({ [Symbol.asyncIterator]: () => reading })), 'broken')

    for (const frame of [frameOf(frameKind.credit, 'odd'), frameOf(frameKind.block, 'data')]) {
      const { pipe } = await raw.open(b.member(), striped)
      await pipe.write(frame)
      await streamOver(pipe)
    }
    await eventually(() => b.network.counters()['framesMalformed'] === 2)
  },
)

t(
  "[BULK-1] transfers reuse connections opened in advance, and fail once the reader's membership ends",
  async (ctx) => {
    const { a, b, fetch } = await pair(ctx, { b: { bounds: { stripedSessionsServedMax: 1 } } })
    a.network.prepare(b.name, Infinity)
    await eventually(() => (b.network.counters()['stripesServed'] ?? 0) > 0)
    for (const header of ['1', '2']) assert.equal(await fetch(header), await hashOf(pieces(header)))
    assert.equal(b.network.counters()['stripedSessionsRefused'] ?? 0, 0)
    // The server has no second session, so one of these is a single stream.
    const expected = await hashOf(pieces('2'))
    assert.equal(await Promise.all([fetch('2'), fetch('2')]), [expected, expected])
    assert.equal(b.network.counters()['stripedSessionsRefused'], 1)
    const parts = a.network.fetch(b.name, '1000', never, Infinity)[Symbol.asyncIterator]()
    await parts.next()
    b.network.setMembers([])
    assert.equal(await codeOfRejection(hashOf({ [Symbol.asyncIterator]: () => parts })), 'broken')
  },
)

t(
  '[BULK-4] the transfer thread writes into the shared memory that a reader passes',
  async (ctx) => {
    const { a, b } = await pair(ctx, {})
    const into = takeSharedBuffer()
    const parts = a.network.fetch(b.name, '9', never, Infinity)[Symbol.asyncIterator]()
    let inPlace = 0
    const next = async () => {
      const part = await parts.next(into)
      if (part.value?.buffer === into.buffer) inPlace += part.value.length
      return part
    }
    assert.equal(
      await hashOf({ [Symbol.asyncIterator]: () => ({ next }) }),
      await hashOf(pieces('9')),
    )
    assert.ok(inPlace > 8 * mebibyte)
  },
)

t('[BULK-6] a session has one channel for its credits', async (ctx) => {
  const { a, b, fetch } = await pair(ctx, {})
  a.network.prepare(b.name, Infinity)
  await eventually(() => b.network.counters()['creditChannelsServed'] === 1)
  for (const header of ['9', '1']) assert.equal(await fetch(header), await hashOf(pieces(header)))
  assert.equal(b.network.counters()['creditChannelsServed'], 1)
})

t(
  '[BULK-3] concurrent transfers, striped or not, share the bandwidth limit of the sender or receiver',
  async (ctx) => {
    const limit = 32 * mebibyte
    const bandwidth = (): number => limit
    const single = { bounds: { stripedSessionsMax: 0 } }
    for (const [transport, more] of [
      ['striped', { a: { bandwidth } }],
      ['single', { a: single, b: { bandwidth } }],
    ] as const) {
      const { a, b, fetch } = await pair(ctx, more)
      const expected = await hashOf(pieces('8'))
      assert.equal(await Promise.all([fetch('8'), fetch('8')]), [expected, expected])
      const { received } = a.network.transfersWith(b.name)
      assert.equal(received?.transport, transport)
      assert.ok(received!.bytesPerSecond < 0.9 * limit, `${received!.bytesPerSecond} bytes/s`)
      await Promise.all([a.stop(), b.stop()])
    }
  },
)

/** Runs a window for 20 s on a line with an unlimited queue, and returns the last 10 s. */
function simulate(line: { bytesPerMs: number; roundTripMs: number; connectionBytesPerMs: number }) {
  const { bytesPerMs, roundTripMs, connectionBytesPerMs } = line
  const window = openTransferWindow({ roundTripMs, bytesPerMs: undefined }, 48 * mebibyte)
  const returning = new Map<number, { bytes: number; delays: number[] }>()
  const at = (ms: number) =>
    returning.get(ms) ?? returning.set(ms, { bytes: 0, delays: [] }).get(ms)!
  let [inFlight, queued, delivered, queueMsPeak] = [0, 0, 0, 0]
  for (let nowMs = 0; nowMs < 20_000; nowMs++) {
    const { bytes, delays } = at(nowMs)
    inFlight -= bytes
    window.onReceived(bytes)
    for (const ms of delays) window.onRoundTrip({ ms, nowMs })
    const sent = Math.min(window.bytes() - inFlight, window.connections() * connectionBytesPerMs)
    inFlight += Math.max(0, sent)
    queued += Math.max(0, sent)
    const passed = Math.min(queued, bytesPerMs)
    queued -= passed
    at(nowMs + roundTripMs).bytes = passed
    const queueMs = Math.round(queued / bytesPerMs)
    if (nowMs % 20 === 0) at(nowMs + roundTripMs + queueMs).delays.push(roundTripMs + queueMs)
    if (nowMs < 10_000) continue
    delivered += passed
    queueMsPeak = Math.max(queueMsPeak, queueMs)
  }
  return { share: delivered / (10_000 * bytesPerMs), queueMsPeak }
}

t(
  '[BULK-2] the transfer window saturates a simulated link and keeps the queuing delay short',
  () => {
    for (const line of [
      { bytesPerMs: 125_000, roundTripMs: 100, connectionBytesPerMs: 30_000 },
      { bytesPerMs: 125_000, roundTripMs: 1, connectionBytesPerMs: 1e6 },
      { bytesPerMs: 12_500, roundTripMs: 200, connectionBytesPerMs: 15_000 },
      // Packet loss limits each connection, so the first two are not enough.
      { bytesPerMs: 125_000, roundTripMs: 10, connectionBytesPerMs: 10_000 },
    ]) {
      const { share, queueMsPeak } = simulate(line)
      const seen = JSON.stringify({ ...line, share, queueMsPeak })
      assert.ok(share > 0.95 && queueMsPeak < 2.5 * queueMsMax, seen)
    }
  },
)
