// Opens TLS connections for large transfers, on the port where libp2p listens. Node's native TLS
// uses one eighth of the CPU time of the libp2p stack.
//
// Invariants: a ticket contains the name and key of one connection. It is sent over an
// authenticated stream and can be used only once. The key is a TLS 1.3 pre-shared key, with a new
// key exchange for each connection. No certificate is ever accepted.

import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { connect, createServer, type ConnectionOptions, type TLSSocket } from 'node:tls'
import type { Multiaddr } from '@multiformats/multiaddr'
import { toHex } from '../../../protocol/base/crypto.ts'
import { clock } from '../../system/clock.ts'
import { entropy } from '../../system/entropy.ts'
import { failure } from '../failure.ts'
import type { NetBounds } from '../limits.ts'
import { openInbox, type Inbox, type OnRead } from './receive-buffer.ts'
import type { Channel } from './socket-pipe.ts'

const nameBytes = 16
const keyBytes = 32
export const ticketBytes = nameBytes + keyBytes

const tls = {
  // A pre-shared key works only with SHA-256.
  ciphers: 'TLS_AES_128_GCM_SHA256',
  minVersion: 'TLSv1.3',
  maxVersion: 'TLSv1.3',
} as const

export interface ChannelOffer {
  readonly ticket: Uint8Array
  /** The connection that was opened with the ticket. */
  readonly opened: Promise<Socket>
  /** Invalidates the ticket. */
  end(): void
}

export interface ChannelListener {
  offer(ticket?: Uint8Array): ChannelOffer
  /** Issues a ticket whose connection is passed on before its handshake, to another listener. */
  delegate(accept: (stream: Duplex) => void): Omit<ChannelOffer, 'opened'>
  /** Returns whether a ticket with this name is valid. */
  expects(name: string): boolean
  /** Performs the TLS handshake of an incoming connection. */
  accept(stream: Duplex, name?: string): void
}

export interface OpenedChannel {
  readonly closed: Promise<unknown>
  close(): void
}

/** Performs the handshake of a channel by one route. `signal` aborts only the opening. */
export type ChannelConnector<Opened = OpenedChannel> = (
  target: TcpEndpoint | Duplex,
  attempt: { readonly signal: AbortSignal; readonly onContact: () => void },
) => Promise<Opened>

interface PendingChannel {
  readonly key: Uint8Array
  open(socket: Socket): void
}

export function openChannelListener(bounds: NetBounds): ChannelListener {
  const pending = new Map<string, PendingChannel>()
  const delegated = new Map<string, (stream: Duplex) => void>()
  const claimed = new WeakMap<TLSSocket, PendingChannel>()
  /** This server has no port of its own; port.ts passes it the TLS connections. */
  const secure = createServer({
    ...tls,
    ca: [],
    handshakeTimeout: bounds.handshakeMs,
    pskCallback(socket, name) {
      const found = pending.get(name)
      pending.delete(name)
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

  return {
    expects: (name) => pending.has(name) || delegated.has(name),
    accept(stream, name = '') {
      const accept = delegated.get(name)
      delegated.delete(name)
      if (accept) accept(stream)
      else secure.emit('connection', stream)
    },
    delegate(accept) {
      const ticket = entropy.randomBytes(ticketBytes)
      const name = toHex(ticket.subarray(0, nameBytes))
      delegated.set(name, accept)
      return { ticket, end: () => void delegated.delete(name) }
    },
    offer(ticket = entropy.randomBytes(ticketBytes)) {
      const name = toHex(ticket.subarray(0, nameBytes))
      const opened = Promise.withResolvers<Socket>()
      pending.set(name, { key: ticket.subarray(nameBytes), open: opened.resolve })
      return { ticket, opened: opened.promise, end: () => void pending.delete(name) }
    },
  }
}

export interface TcpEndpoint {
  readonly host: string
  readonly port: number
}

/** Returns undefined unless the address is plain TCP. */
export function endpointAt(address: Multiaddr): TcpEndpoint | undefined {
  const [at, tcp, ...more] = address.getComponents()
  const isPlain =
    /^(ip4|ip6|dns|dns4|dns6)$/.test(at?.name ?? '') &&
    tcp?.name === 'tcp' &&
    more.every(({ name }) => name === 'p2p')
  if (!isPlain || at?.value === undefined) return undefined
  return { host: at.value, port: Number(tcp.value) }
}

/**
 * Node ignores `onread` for TLS over an existing connection, so only a socket that TLS opens itself
 * fills the receive buffer without allocations.
 */
function connectTo(
  target: TcpEndpoint | Duplex,
  options: ConnectionOptions,
  inbox: Inbox,
): TLSSocket {
  if (!(target instanceof Duplex)) {
    const direct: ConnectionOptions & { readonly onread: OnRead } = {
      ...options,
      ...target,
      onread: inbox.onread,
    }
    return connect(direct)
  }
  const socket = connect({ ...options, socket: target })
  socket.on('data', (bytes: Buffer) => {
    if (!inbox.push(bytes)) socket.pause()
  })
  socket.once('close', () => target.destroy())
  return socket
}

/** Opens a channel at an endpoint or over a raw connection, with its ticket. @throws Failure `down` */
export function openChannel(
  target: TcpEndpoint | Duplex,
  ticket: Uint8Array,
  {
    bounds,
    signal,
    onContact,
  }: {
    readonly bounds: NetBounds
    readonly signal: AbortSignal
    /** Called once the raw connection is open. */
    readonly onContact?: () => void
  },
): Promise<Channel & OpenedChannel> {
  const inbox = openInbox()
  const identity = toHex(ticket.subarray(0, nameBytes))
  const psk = Buffer.from(ticket.subarray(nameBytes))
  const options: ConnectionOptions = {
    ...tls,
    // No certificate authority is trusted.
    ca: [],
    rejectUnauthorized: true,
    checkServerIdentity: () => undefined,
    pskCallback: () => ({ identity, psk }),
  }
  return new Promise((resolve, reject) => {
    const socket = connectTo(target, options, inbox)
    const name = target instanceof Duplex ? 'the peer' : `${target.host}:${target.port}`
    if (target instanceof Duplex) onContact?.()
    else if (onContact) socket.once('connect', onContact)
    const fail = (cause: unknown): void => {
      stop()
      socket.destroy()
      reject(failure('down', `no channel to ${name}`, cause))
    }
    const onAbort = (): void => fail(signal.reason)
    const timeout = clock.after(bounds.connectMs, () => fail('timed out'))
    const stop = (): void => {
      timeout.stop()
      signal.removeEventListener('abort', onAbort)
    }
    signal.addEventListener('abort', onAbort, { once: true })
    socket.on('error', fail)
    if (signal.aborted) onAbort()
    socket.once('secureConnect', () => {
      stop()
      socket.off('error', fail)
      const closed = new Promise((done) => socket.once('close', done))
      resolve({ socket, inbox, closed, close: () => void socket.destroy() })
    })
  })
}
