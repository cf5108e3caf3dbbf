// Opens TLS connections for large transfers, at the port where libp2p listens. Node's own TLS takes
// an eighth of the processor time that the layers of libp2p take.
//
// Invariants: a ticket has the name and the key of one connection. It is told over an authenticated
// stream and opens one connection, once. The key is a pre-shared key of TLS 1.3, with a fresh key
// exchange for each connection. No certificate is ever taken.
//
// Both kinds of connections begin with the side that dials. The first byte of a TLS handshake is
// 22, that of libp2p is 19.

import type { Server, Socket } from 'node:net'
import { connect, createServer, type ConnectionOptions, type TLSSocket } from 'node:tls'
import type { Connection } from '@libp2p/interface'
import { toHex } from '../../protocol/base/crypto.ts'
import { clock } from '../system/clock.ts'
import { entropy } from '../system/entropy.ts'
import { failure } from './failure.ts'
import { openInbox, type OnRead } from './inbox.ts'
import type { NetBounds } from './limits.ts'
import type { Channel } from './socket-pipe.ts'

const nameBytes = 16
const keyBytes = 32
export const ticketBytes = nameBytes + keyBytes
const tlsHandshake = 22

const tls = {
  // A pre-shared key goes with SHA-256 only.
  ciphers: 'TLS_AES_128_GCM_SHA256',
  minVersion: 'TLSv1.3',
  maxVersion: 'TLSv1.3',
} as const

export interface ChannelOffer {
  readonly ticket: Uint8Array
  /** The connection that was opened with the ticket. */
  readonly opened: Promise<Socket>
  /** The ticket is no longer good. */
  end(): void
}

export interface ChannelDoor {
  /** Takes connections from these servers before libp2p sees them. */
  watch(servers: readonly Server[]): void
  /** Undefined: there is no port for it. */
  offer(): ChannelOffer | undefined
  stop(): void
}

interface Awaited {
  readonly key: Uint8Array
  open(socket: Socket): void
}

export function openChannelDoor(bounds: NetBounds): ChannelDoor {
  const awaited = new Map<string, Awaited>()
  /** Those that libp2p does not know. Its server closes only after the last one. */
  const sockets = new Set<Socket>()
  /** Sockets that have not shown yet what they are. */
  let unsorted = 0
  let isWatching = false

  const claimed = new WeakMap<TLSSocket, Awaited>()
  /** It has no port of its own, and gets the sockets that are for it. */
  const secure = createServer({
    ...tls,
    handshakeTimeout: bounds.handshakeMs,
    pskCallback(socket, name) {
      const found = awaited.get(name)
      awaited.delete(name)
      if (found) claimed.set(socket, found)
      return found ? Buffer.from(found.key) : null
    },
  })
  secure.on('secureConnection', (socket) => {
    socket.on('error', () => socket.destroy())
    const found = claimed.get(socket)
    if (found) found.open(socket)
    else socket.destroy()
  })
  secure.on('tlsClientError', (_, socket) => socket.destroy())

  function sort(socket: Socket, toLibp2p: (socket: Socket) => void): void {
    // Without room here, libp2p decides: it has a bound of its own.
    if (unsorted >= bounds.connectionsPending) return toLibp2p(socket)
    unsorted += 1
    sockets.add(socket)
    socket.on('close', () => sockets.delete(socket))
    const late = clock.after(bounds.handshakeMs, () => socket.destroy())
    const onError = (): void => void socket.destroy()
    const sorted = (): void => {
      unsorted -= 1
      late.stop()
      socket.off('close', sorted)
      socket.off('readable', look)
    }
    const look = (): void => {
      const first = socket.read() as Buffer | null
      if (!first) return
      sorted()
      socket.unshift(first)
      if (first[0] === tlsHandshake) return void secure.emit('connection', socket)
      sockets.delete(socket)
      toLibp2p(socket)
      socket.off('error', onError)
    }
    socket.on('error', onError)
    socket.on('close', sorted)
    socket.on('readable', look)
  }

  return {
    watch(servers) {
      for (const server of servers) {
        const [libp2p] = server.listeners('connection') as ((socket: Socket) => void)[]
        if (!libp2p) continue
        server.removeAllListeners('connection')
        server.on('connection', (socket) => sort(socket, libp2p))
        isWatching = true
      }
    },
    offer() {
      if (!isWatching) return undefined
      const ticket = entropy.randomBytes(ticketBytes)
      const name = toHex(ticket.subarray(0, nameBytes))
      const opened = Promise.withResolvers<Socket>()
      awaited.set(name, { key: ticket.subarray(nameBytes), open: opened.resolve })
      return { ticket, opened: opened.promise, end: () => void awaited.delete(name) }
    },
    stop() {
      for (const socket of sockets) socket.destroy()
    },
  }
}

export interface Place {
  readonly host: string
  readonly port: number
}

/** Where the other end listens; undefined when that is not known, or not plain TCP. */
export function placeOf({ direction, remoteAddr }: Connection): Place | undefined {
  const [at, tcp, ...more] = remoteAddr.getComponents()
  const isPlain =
    /^(ip4|ip6|dns|dns4|dns6)$/.test(at?.name ?? '') &&
    tcp?.name === 'tcp' &&
    more.every(({ name }) => name === 'p2p')
  if (direction !== 'outbound' || !isPlain || at?.value === undefined) return undefined
  return { host: at.value, port: Number(tcp.value) }
}

/** @throws a Failure `down` */
export function openChannel(
  place: Place,
  ticket: Uint8Array,
  {
    bounds,
    signal,
  }: {
    readonly bounds: NetBounds
    readonly signal: AbortSignal
  },
): Promise<Channel> {
  const inbox = openInbox()
  const identity = toHex(ticket.subarray(0, nameBytes))
  const psk = Buffer.from(ticket.subarray(nameBytes))
  const options: ConnectionOptions & { readonly onread: OnRead } = {
    ...tls,
    ...place,
    // Nobody's certificate is good here.
    ca: [],
    rejectUnauthorized: true,
    checkServerIdentity: () => undefined,
    pskCallback: () => ({ identity, psk }),
    onread: inbox.onread,
  }
  return new Promise((resolve, reject) => {
    const socket = connect(options)
    const fail = (cause: unknown): void => {
      stop()
      socket.destroy()
      reject(failure('down', `no connection to ${place.host}:${place.port}`, cause))
    }
    const onAbort = (): void => fail(signal.reason)
    const late = clock.after(bounds.connectMs, () => fail('it took too long'))
    const stop = (): void => {
      late.stop()
      signal.removeEventListener('abort', onAbort)
    }
    signal.addEventListener('abort', onAbort, { once: true })
    socket.on('error', fail)
    socket.once('secureConnect', () => {
      stop()
      socket.off('error', fail)
      resolve({ socket, inbox })
    })
  })
}
