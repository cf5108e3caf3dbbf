// Sends requests to members and reads bulk streams from them. A large transfer is striped over
// several connections if they can be opened, and is a single stream otherwise.

import type { Connection, Stream } from '@libp2p/interface'
import { assert } from '../../protocol/base/assert.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { clock } from '../system/clock.ts'
import type { Counters } from '../system/counters.ts'
import { codeOf, messageOf } from '../system/failure.ts'
import type { Dialer } from './dial.ts'
import { sendRequest } from './exchange.ts'
import { failure } from './failure.ts'
import type { Network } from './interface.ts'
import type { NetBounds } from './limits.ts'
import type { Links } from './links.ts'
import type { Known, Members } from './members.ts'
import type { Protocols } from './serve.ts'
import { readBulk, type BulkPool } from './transfer/bulk.ts'
import { openStripedPool, type StripedPool } from './transfer/striped-pool.ts'
import { openStripedSession, type StripedSession } from './transfer/striped-thread.ts'
import { singleStream, type Traffic, type TrafficSource } from './transfer/traffic.ts'

export interface ClientParts {
  readonly protocols: Protocols
  readonly members: Members
  readonly links: Links
  readonly dialer: Dialer
  readonly bulk: BulkPool
  readonly striped: StripedPool
  readonly traffic: Traffic
  readonly bounds: NetBounds
  readonly counters: Counters
}

async function openStream(
  connection: Connection,
  protocol: string,
  signal: AbortSignal,
): Promise<Stream> {
  try {
    return await connection.newStream(protocol, { signal })
  } catch (cause) {
    if (signal.aborted) throw failure('aborted', 'aborted while opening a stream', cause)
    const name = cause instanceof Error ? cause.name : ''
    if (name === 'TooManyOutboundProtocolStreamsError') {
      throw failure('busy', 'too many concurrent streams to this peer; try again later', cause)
    }
    if (name === 'UnsupportedProtocolError') {
      throw failure('refused', 'the peer does not serve this federation', cause)
    }
    throw failure('broken', `cannot open a stream: ${messageOf(cause)}`, cause)
  }
}

export function clientOf(parts: ClientParts): Pick<Network, 'request' | 'prepare' | 'fetch'> {
  const { bounds, bulk, counters, dialer, links, members, protocols, striped, traffic } = parts

  function known(site: SiteName): Known {
    const found = members.bySite(site)
    if (!found) throw failure('unknown-site', `${site} is not a member of the federation`)
    return found
  }

  async function* fetchSingle(
    peer: Known,
    header: string,
    signal: AbortSignal,
  ): AsyncGenerator<Uint8Array, void, undefined> {
    const { connection, release } = await bulk.acquire(peer, signal)
    try {
      const stream = await openStream(connection, protocols.fetch, signal)
      yield* readBulk(stream, header, { bounds, signal })
    } finally {
      release()
    }
  }

  return {
    async request(to, text, { timeoutMs, signal: caller }) {
      assert(Buffer.byteLength(text) <= bounds.requestBytes, 'a request must not exceed 1 MiB')
      const peer = known(to)
      const link = links.get(peer.id)
      if (!link && !peer.onDemand) throw failure('down', `no connection to ${to}`)
      const deadline = clock.deadline(timeoutMs)
      const signal = caller ? AbortSignal.any([deadline, caller]) : deadline
      counters.add('requestsSent')
      let held: Awaited<ReturnType<BulkPool['acquire']>> | undefined
      try {
        // Without a message link, the request uses the transfer connection.
        if (!link) held = await bulk.acquire(peer, signal)
        const connection = link?.connection ?? held!.connection
        const stream = await openStream(connection, protocols.request, signal)
        return await sendRequest(stream, text, {
          bounds,
          responseBytesMax: bounds.requestBytes,
          signal,
        })
      } catch (error) {
        counters.add('requestsFailed')
        if (caller?.aborted) throw failure('aborted', `the request to ${to} was aborted`, error)
        if (deadline.aborted)
          throw failure('timeout', `${to} did not respond within ${timeoutMs} ms`, error)
        if (codeOf(error) !== '') throw error
        throw failure('broken', `the request to ${to} failed: ${messageOf(error)}`, error)
      } finally {
        held?.release()
      }
    },
    prepare(to, bytesExpected) {
      const peer = members.bySite(to)
      if (peer && bytesExpected >= bounds.channelBytesMin && dialer.hasRoute(peer))
        striped.prepare(peer)
    },
    async *fetch(to, header, signal, bytesExpected = 0) {
      const bytes = Buffer.byteLength(header)
      assert(bytes <= bounds.fetchHeaderBytes, 'a fetch header must not exceed 1 MiB')
      const peer = known(to)
      if (signal.aborted) throw failure('aborted', 'the bulk stream was aborted', signal.reason)
      counters.add('fetchesSent')
      const isLarge = bytesExpected >= bounds.channelBytesMin && dialer.hasRoute(peer)
      const held = await striped.acquire(peer, { isLarge, signal })
      try {
        const session = held?.session
        const source = session?.read(header, signal) ?? fetchSingle(peer, header, signal)
        const transport: TrafficSource['transport'] = () =>
          session ? { transport: 'striped', connections: session.connections() } : singleStream
        const metering = { peer: peer.id, direction: 'received', signal, transport } as const
        const onBytes = (count: number): void => counters.add('fetchBytesReceived', count)
        yield* traffic.meter(source, { ...metering, onBytes })
      } finally {
        held?.release()
      }
    },
  }
}

/** Creates the pool of striped sessions. Their streams use the link, which needs no handshake. */
export function stripedPoolOf(parts: Omit<ClientParts, 'striped'>): StripedPool {
  const { bounds, bulk, counters, dialer, links, protocols, traffic } = parts
  async function open(peer: Known, signal: AbortSignal): Promise<StripedSession> {
    const linked = links.get(peer.id)?.connection
    const { connection, release } = linked
      ? { connection: linked, release: () => undefined }
      : await bulk.acquire(peer, signal)
    try {
      const isRelayed = dialer.routeOf(connection)?.kind === 'relay'
      const rate = traffic.transfersOf(peer.id).received?.bytesPerSecond
      const session = await openStripedSession({
        bounds,
        signal,
        bytesPerMs: rate && rate / 1_000,
        bandwidth: traffic.bandwidth,
        openStream: () => openStream(connection, protocols.striped, signal),
        openChannel: (connect, closed) =>
          dialer.openChannel(peer, connection, connect, closed).catch((error: unknown) => {
            if (!closed.aborted) counters.add('channelsFailed')
            throw error
          }),
        channelsMax: isRelayed ? bounds.relayedChannelsPerSession : undefined,
      })
      session.closed.addEventListener('abort', release, { once: true })
      if (session.closed.aborted) release()
      return session
    } catch (error) {
      release()
      throw error
    }
  }
  return openStripedPool({ bounds, open, onFailed: () => counters.add('stripedSessionsFailed') })
}
