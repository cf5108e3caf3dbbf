// Sends requests to members, and reads bulk streams from them.

import type { Connection, Stream } from '@libp2p/interface'
import { assert } from '../../protocol/base/assert.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { clock } from '../system/clock.ts'
import type { Counters } from '../system/counters.ts'
import { codeOf, messageOf } from '../system/failure.ts'
import { readBulk, type BulkPool } from './bulk.ts'
import { openChannel, placeOf } from './channel.ts'
import { ask } from './exchange.ts'
import { failure } from './failure.ts'
import type { Network } from './interface.ts'
import type { NetBounds } from './limits.ts'
import type { Links } from './links.ts'
import type { Known, Members } from './members.ts'
import type { Protocols } from './serve.ts'

export interface ClientParts {
  readonly protocols: Protocols
  readonly members: Members
  readonly links: Links
  readonly bulk: BulkPool
  readonly bounds: NetBounds
  readonly counters: Counters
}

async function openStream(
  connection: Connection,
  protocol: string | string[],
  signal: AbortSignal,
): Promise<Stream> {
  try {
    return await connection.newStream(protocol, { signal })
  } catch (cause) {
    if (signal.aborted) throw failure('aborted', 'given up while opening a stream', cause)
    const name = cause instanceof Error ? cause.name : ''
    if (name === 'TooManyOutboundProtocolStreamsError') {
      throw failure('busy', 'too many streams to this peer at once; try again later', cause)
    }
    if (name === 'UnsupportedProtocolError') {
      throw failure('refused', 'the peer does not serve this federation', cause)
    }
    throw failure('broken', `could not open a stream: ${messageOf(cause)}`, cause)
  }
}

export function clientOf(parts: ClientParts): Pick<Network, 'request' | 'fetch'> {
  const { bounds, bulk, counters, links, members, protocols } = parts

  function known(site: SiteName): Known {
    const found = members.bySite(site)
    if (!found) throw failure('unknown-site', `${site} is no member of the federation`)
    return found
  }

  /** Peers whose channel could not be opened, with the monotonic time of the next try. */
  const withoutChannel = new Map<string, number>()

  return {
    async request(to, text, { timeoutMs, signal: caller }) {
      assert(Buffer.byteLength(text) <= bounds.requestBytes, 'a request is at most 1 MiB long')
      const peer = known(to)
      const link = links.get(peer.id)
      if (!link && !peer.onDemand) throw failure('down', `no connection to ${to}`)
      const late = clock.deadline(timeoutMs)
      const signal = caller ? AbortSignal.any([late, caller]) : late
      counters.add('requestsSent')
      let held: Awaited<ReturnType<BulkPool['acquire']>> | undefined
      try {
        // Without a message link, the request goes over the connection for transfers.
        if (!link) held = await bulk.acquire(peer, signal)
        const connection = link?.connection ?? held!.connection
        const stream = await openStream(connection, protocols.request, signal)
        return await ask(stream, text, { bounds, answerBytesMax: bounds.requestBytes, signal })
      } catch (error) {
        counters.add('requestsFailed')
        if (caller?.aborted) throw failure('aborted', `the request to ${to} was given up`, error)
        if (late.aborted) throw failure('timeout', `${to} gave no answer in ${timeoutMs} ms`, error)
        if (codeOf(error) !== '') throw error
        throw failure('broken', `the request to ${to} broke: ${messageOf(error)}`, error)
      } finally {
        held?.release()
      }
    },
    async *fetch(to, header, signal, bytesExpected = 0) {
      const bytes = Buffer.byteLength(header)
      assert(bytes <= bounds.fetchHeaderBytes, 'a fetch header is at most 1 MiB long')
      const peer = known(to)
      if (signal.aborted) throw failure('aborted', 'the bulk stream was given up', signal.reason)
      counters.add('fetchesSent')
      const { connection, release } = await bulk.acquire(peer, signal)
      const isWanted =
        bytesExpected >= bounds.channelBytesMin &&
        (withoutChannel.get(peer.id) ?? 0) <= clock.monotonicMs()
      const place = isWanted ? placeOf(connection) : undefined
      let isClosed = false
      const follow =
        place &&
        ((ticket: Uint8Array) =>
          openChannel(place, ticket, { bounds, signal }).catch((error: unknown) => {
            isClosed = true
            throw error
          }))
      async function* read(
        protocol: string | string[],
      ): AsyncGenerator<Uint8Array, void, undefined> {
        const stream = await openStream(connection, protocol, signal)
        for await (const part of readBulk(stream, header, { bounds, signal, follow })) {
          counters.add('fetchBytesReceived', part.byteLength)
          yield part
        }
      }
      try {
        if (!follow) return yield* read(protocols.fetch)
        try {
          yield* read([protocols.channel, protocols.fetch])
        } catch (error) {
          if (!isClosed || signal.aborted) throw error
          // Something between the sites lets no other connection through.
          counters.add('channelsFailed')
          withoutChannel.set(peer.id, clock.monotonicMs() + bounds.bulkRedialMs)
          yield* read(protocols.fetch)
        }
      } finally {
        release()
      }
    },
  }
}
