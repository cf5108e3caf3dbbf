// Serves the network protocols. Each verifies that the peer is a member, except the join protocol,
// which accepts requests from non-members at a limited rate.

import type { Connection, Stream } from '@libp2p/interface'
import { limits } from '../../protocol/base/limits.ts'
import type { Counters } from '../system/counters.ts'
import { codeOf, messageOf } from '../system/failure.ts'
import type { Node } from './assemble.ts'
import { serveRequest } from './exchange.ts'
import { failure } from './failure.ts'
import type { NetworkOptions } from './interface.ts'
import { joinProtocol } from './join.ts'
import type { NetBounds } from './limits.ts'
import type { Links } from './links.ts'
import type { Known, Members } from './members.ts'
import { openRate } from './rate.ts'
import { relayMessageBytesMax } from './routes/relay-messages.ts'
import type { Relay } from './routes/relay.ts'
import { serveBulk } from './transfer/bulk.ts'
import type { ChannelListener } from './transfer/channel.ts'
import { serveStriped } from './transfer/striped-thread.ts'
import { singleStream, type Traffic, type TrafficSource } from './transfer/traffic.ts'

export interface Protocols {
  readonly message: string
  readonly request: string
  readonly fetch: string
  /** Sessions of striped transfers. */
  readonly striped: string
  readonly relay: string
  readonly join: string
}

export function protocolsOf(federation: string): Protocols {
  return {
    message: `/gridnode/${federation}/message/1`,
    request: `/gridnode/${federation}/request/1`,
    fetch: `/gridnode/${federation}/fetch/1`,
    striped: `/gridnode/${federation}/fetch/4`,
    relay: `/gridnode/${federation}/relay/1`,
    join: joinProtocol(federation),
  }
}

interface ServeParts {
  readonly options: NetworkOptions
  readonly bounds: NetBounds
  readonly counters: Counters
  readonly members: Members
  readonly links: Links
  readonly channels: ChannelListener
  readonly traffic: Traffic
  readonly relay: Relay
  log: NonNullable<NetworkOptions['log']>
}

export async function serveProtocols(libp2p: Node, parts: ServeParts): Promise<void> {
  const { bounds, counters, links, members, options } = parts
  const protocols = protocolsOf(options.federation)

  /** A failed stream affects only its peer, so it is just counted and logged. */
  function countFailure(work: Promise<void>, kind: string): void {
    work.catch((error: unknown) => {
      counters.add(codeOf(error) === 'malformed' ? 'framesMalformed' : `${kind}Broken`)
      parts.log('debug', `a ${kind} stream failed`, { reason: messageOf(error) })
    })
  }
  const onInternalError = (kind: string) => (error: unknown) => {
    counters.add(`${kind}Faults`)
    parts.log('error', `cannot handle a ${kind}`, { reason: messageOf(error) })
  }
  const forMembers =
    (serve: (stream: Stream, from: Known, connection: Connection) => void) =>
    (stream: Stream, connection: Connection): void => {
      const from = members.byId(connection.remotePeer.toString())
      if (from) {
        serve(stream, from, connection)
        return
      }
      counters.add('streamsRefused')
      stream.abort(failure('refused', 'not a member'))
    }

  await libp2p.handle(
    protocols.message,
    forMembers((stream, _from, connection) => void links.accept(stream, connection)),
    { maxInboundStreams: 4, maxOutboundStreams: 4 },
  )
  await libp2p.handle(
    protocols.request,
    forMembers((stream, from) => {
      counters.add('requestsReceived')
      const served = serveRequest(stream, {
        bounds,
        requestBytesMax: bounds.requestBytes,
        responseBytesMax: bounds.requestBytes,
        handle: (request, signal) => options.onRequest(from.site, request, signal),
        onInternalError: onInternalError('request'),
      })
      countFailure(served, 'request')
    }),
    {
      // Streams that are closing still count, so the inbound limit is twice the outbound limit.
      maxInboundStreams: 2 * bounds.requestStreamsPerPeer,
      maxOutboundStreams: bounds.requestStreamsPerPeer,
    },
  )
  await libp2p.handle(
    protocols.relay,
    forMembers((stream, from) => {
      const served = serveRequest(stream, {
        bounds,
        requestBytesMax: relayMessageBytesMax,
        responseBytesMax: relayMessageBytesMax,
        handle: (request, signal) => parts.relay.handle(from, request, signal),
        onInternalError: onInternalError('relay'),
      })
      countFailure(served, 'relay')
    }),
    {
      maxInboundStreams: 2 * bounds.relayStreamsPerPeer,
      maxOutboundStreams: bounds.relayStreamsPerPeer,
    },
  )
  const metered = (
    from: Known,
    header: string,
    source: Pick<TrafficSource, 'signal' | 'transport'>,
  ) =>
    parts.traffic.meter(options.onFetch(from.site, header, source.signal), {
      ...source,
      peer: from.id,
      direction: 'sent',
    })
  await libp2p.handle(
    protocols.fetch,
    forMembers((stream, from) => {
      counters.add('fetchesReceived')
      const served = serveBulk(stream, {
        bounds,
        counters,
        open: (header, signal) => metered(from, header, { signal, transport: () => singleStream }),
        onInternalError: onInternalError('fetch'),
      })
      countFailure(served, 'fetch')
    }),
    {
      maxInboundStreams: 2 * bounds.fetchStreamsPerPeer,
      maxOutboundStreams: bounds.fetchStreamsPerPeer,
    },
  )
  let sessions = 0
  await libp2p.handle(
    protocols.striped,
    forMembers((stream, from) => {
      const isBusy = sessions >= bounds.stripedSessionsServedMax
      if (isBusy) counters.add('stripedSessionsRefused')
      else sessions += 1
      const served = serveStriped(stream, {
        bounds,
        counters,
        channels: isBusy ? undefined : parts.channels,
        open: (header, signal, connections) =>
          metered(from, header, {
            signal,
            transport: () => ({ transport: 'striped', connections: connections() }),
          }),
        onInternalError: onInternalError('fetch'),
      })
      countFailure(
        served.finally(() => (sessions -= isBusy ? 0 : 1)),
        'fetch',
      )
    }),
    {
      maxInboundStreams: 2 * bounds.stripedSessionsPerPeer,
      maxOutboundStreams: 2 * bounds.stripedSessionsPerPeer,
    },
  )
  const { onJoin } = options
  if (!onJoin) return
  const joins = openRate(bounds.joinsPerMinute, limits.sitesMax)
  await libp2p.handle(
    protocols.join,
    (stream, connection) => {
      if (!joins.allow('everybody')) {
        counters.add('joinsRateLimited')
        stream.abort(failure('busy', 'too many join requests'))
        return
      }
      counters.add('joinsReceived')
      const address = connection.remoteAddr.toString()
      const served = serveRequest(stream, {
        bounds,
        requestBytesMax: bounds.joinRequestBytes,
        responseBytesMax: limits.messageBytes,
        handle: (request) => onJoin.call(options, request, address),
        onInternalError: onInternalError('join'),
      })
      countFailure(served, 'join')
    },
    { maxInboundStreams: 2, maxOutboundStreams: 2 },
  )
}
