// Dispatches each connection to the site's port by its first byte [ROUTE-1]: 19 is libp2p, 22 is
// TLS for a channel or the gateway, and `R` precedes a relay ticket. Connections that arrive by
// tunnel or relay are treated alike. In all protocols the dialing side sends first.

import type { Server, Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { clock } from '../system/clock.ts'
import type { Counters } from '../system/counters.ts'
import type { GatewayHandler } from './interface.ts'
import type { NetBounds } from './limits.ts'
import { parsePreamble, type Preamble } from './routes/preamble.ts'
import type { ChannelListener } from './transfer/channel.ts'

interface PortOptions {
  readonly bounds: NetBounds
  readonly counters: Counters
  readonly channels: ChannelListener
  /** Takes over the connection, or returns false if the ticket (in hexadecimal) is not valid. */
  onTicket(ticket: string, stream: Duplex): boolean
}

interface Arrival {
  readonly remoteAddress: string
  toLibp2p(): void
}

export interface Port {
  /** Intercepts the connections of these servers before libp2p sees them. */
  watch(servers: readonly Server[]): void
  /** Without `arrival`, the stream must present a ticket. */
  accept(stream: Duplex, arrival?: Arrival): void
  onGateway(handler: GatewayHandler | undefined): void
  stop(): void
}

export function openPort(options: PortOptions): Port {
  const { bounds, channels, counters } = options
  /** Connections unknown to libp2p. Its server closes only after the last of them has closed. */
  const streams = new Set<Duplex>()
  /** Connections whose protocol is not known yet, oldest first. */
  const undispatched = new Set<Duplex>()
  let gateway: GatewayHandler | undefined
  let isStopped = false

  function dispatch(stream: Duplex, preamble: Preamble, arrival?: Arrival): void {
    if (preamble.kind === 'ticket' && options.onTicket(preamble.ticket, stream)) return
    if (preamble.kind === 'ticket' || !arrival) {
      counters.add('relayTicketsRefused')
      stream.destroy()
    } else if (preamble.kind === 'libp2p') {
      streams.delete(stream)
      arrival.toLibp2p()
    } else if (gateway && !channels.expects(preamble.identity)) {
      gateway(stream, arrival.remoteAddress)
    } else {
      channels.accept(stream, preamble.identity)
    }
  }

  function accept(stream: Duplex, arrival?: Arrival): void {
    stream.on('error', () => stream.destroy())
    if (isStopped || stream.destroyed) return void stream.destroy()
    // A real client sends at once, so silent connections cannot lock it out.
    const [oldest] = undispatched
    if (oldest && undispatched.size >= bounds.connectionsUndispatched) {
      counters.add('connectionsRefused')
      undispatched.delete(oldest)
      oldest.destroy()
    }
    undispatched.add(stream)
    streams.add(stream)
    stream.once('close', () => streams.delete(stream))
    const close = (): void => void stream.destroy()
    const timeout = clock.after(bounds.handshakeMs, close)
    const stopWaiting = (): void => {
      undispatched.delete(stream)
      timeout.stop()
      stream.off('close', stopWaiting).off('end', close).off('readable', inspect)
    }
    let received: Buffer | undefined
    const inspect = (): void => {
      for (let more; (more = stream.read() as Buffer | null);) {
        received = received ? Buffer.concat([received, more]) : more
        const preamble = parsePreamble(received)
        if (!preamble) continue
        stopWaiting()
        const rest = received.subarray(preamble.consumedBytes)
        if (rest.length > 0) stream.unshift(rest)
        return dispatch(stream, preamble, arrival)
      }
    }
    stream.on('close', stopWaiting).on('end', close).on('readable', inspect)
  }

  return {
    accept,
    watch(servers) {
      for (const server of servers) {
        const [libp2p] = server.listeners('connection') as ((socket: Socket) => void)[]
        if (!libp2p) continue
        server.removeAllListeners('connection')
        server.on('connection', (socket) =>
          accept(socket, {
            remoteAddress: socket.remoteAddress ?? '',
            toLibp2p: () => libp2p(socket),
          }),
        )
      }
    },
    onGateway: (handler) => void (gateway = handler),
    stop() {
      isStopped = true
      for (const stream of streams) stream.destroy()
    },
  }
}
