// Dials members by any route, for links, transfer connections and channels alike [ROUTE-3]. The
// route that last worked is tried first.
//
// The libp2p dial queue is not used: it tries addresses sequentially, merges two dials to one peer,
// and counts queueing time toward the timeout. Here the timeout starts with the first socket.

import type { Duplex } from 'node:stream'
import type { Connection } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { limits } from '../../protocol/base/limits.ts'
import { addCount } from '../system/add-count.ts'
import { BoundedMap } from '../system/bounded-map.ts'
import { codeOf, messageOf } from '../system/failure.ts'
import { failure } from './failure.ts'
import type { RouteFailure } from './interface.ts'
import type { NetBounds } from './limits.ts'
import { connectDirect } from './routes/direct.ts'
import {
  firstOf,
  isDirect,
  keyOf,
  type Attempt,
  type DirectRoute,
  type RelayRoute,
  type Route,
} from './routes/race.ts'
import {
  relayAddress,
  relayOf,
  tunnelAddress,
  type StreamUpgrader,
} from './routes/stream-connection.ts'
import { endpointAt, type ChannelConnector, type OpenedChannel } from './transfer/channel.ts'

/** The subset of the libp2p transport manager that is used here. */
export interface Transports {
  listening(): readonly Multiaddr[]
  dial(
    address: Multiaddr,
    options: {
      readonly signal: AbortSignal
      onProgress(event: { readonly type: string }): void
    },
  ): Promise<Connection>
}

/** The addresses contain the peer id, so the dial fails if a different peer responds. */
export interface Target {
  readonly id: string
  readonly addresses: readonly Multiaddr[]
  readonly url?: string | undefined
}

export type Dial = (peer: Target, signal: AbortSignal) => Promise<Connection>

/** The routes that depend on links (relay-client.ts). */
export interface RelayRoutes {
  /** Returns the usable relays in order of preference. */
  relaysTo(peer: Target): readonly Route[]
  /** Returns whether the peer has connected to this site, and will do so again on request. */
  callsBack(peer: Target): boolean
  connect(peer: Target, route: RelayRoute, signal: AbortSignal): Promise<Duplex>
}

export interface Dialer {
  readonly dial: Dial
  /** Like `dial`, but only by address or tunnel. It does not queue, so a dial may wait for it. */
  readonly dialDirect: Dial
  /** Opens a raw connection to the peer's port. `signal` aborts only the opening. */
  connect(peer: Target, route: Route, signal: AbortSignal): Promise<Duplex>
  /**
   * Opens a channel by the route of the connection that delivered its ticket.
   *
   * @throws Failure `down`, or `busy` at the limit of relayed channels
   */
  openChannel<Opened extends OpenedChannel>(
    peer: Target,
    connection: Connection,
    handshake: ChannelConnector<Opened>,
    signal: AbortSignal,
  ): Promise<Opened>
  readonly hasRoute: (peer: Target) => boolean
  /** Returns undefined for a connection that the peer opened without a relay. */
  routeOf(connection: Connection): Route | undefined
  /** Lets later dials start with the route of a new link. */
  noteLink(peer: Target, connection: Connection): void
  /** Returns why a tunnel or relay last failed, unless the peer has been reached since. */
  failureOf(id: string): RouteFailure | undefined
}

interface DialerParts {
  /** Required for tunnels and relays. */
  readonly streams?: StreamUpgrader
  readonly proxy?: string | undefined
  readonly relays?: RelayRoutes
}

export function openDialer(
  transports: Transports,
  bounds: NetBounds,
  { streams, proxy, relays }: DialerParts = {},
): Dialer {
  const slots = openSlots(bounds.dialsAtOnce)
  const lastWorking = new BoundedMap<string, Route>(limits.sitesMax)
  const failures = new BoundedMap<string, RouteFailure>(limits.sitesMax)
  const dialedRoutes = new WeakMap<Connection, Route>()
  const channelRoutes = new WeakMap<Connection, Route>()
  const relayedChannels = new Map<string, number>()

  const connect: Dialer['connect'] = (peer, route, signal) =>
    isDirect(route)
      ? connectDirect(route, { bounds, proxy, signal })
      : relays!.connect(peer, route, signal)

  function routeOf(connection: Connection): Route | undefined {
    const dialed = dialedRoutes.get(connection)
    const relay = dialed ? undefined : relayOf(connection)
    return relay ? { kind: 'relay', relay } : dialed
  }

  /** A callback is known to work, so only the most promising address precedes it. */
  function withCallback(peer: Target, direct: readonly Route[]): Route[] {
    return relays?.callsBack(peer) ? direct.toSpliced(1, 0, { kind: 'callback' }) : [...direct]
  }

  async function attempt(peer: Target, route: Route, { signal, onContact }: Attempt) {
    if (route.kind === 'address') {
      return transports.dial(route.address, {
        signal,
        onProgress: ({ type }) => {
          if (type === handshakeStarted) onContact()
        },
      })
    }
    const stream = await connect(peer, route, signal).catch((error: unknown) => {
      if (!signal.aborted) noteFailure(peer, route, error)
      throw error
    })
    onContact()
    const address = route.kind === 'relay' ? relayAddress(route.relay) : tunnelAddress('')
    return streams!.outbound(stream, address.encapsulate(`/p2p/${peer.id}`), signal)
  }

  function noteFailure({ id }: Target, route: Route, error: unknown): void {
    const code = codeOf(error)
    if (code === 'no_tunnel' || code === 'proxy') {
      failures.refresh(id, { code, message: messageOf(error) })
    } else if (route.kind === 'relay' && (failures.get(id)?.code ?? 'relay') === 'relay') {
      failures.refresh(id, { code: 'relay', message: `${keyOf(route)}: ${messageOf(error)}` })
    }
  }

  async function race(peer: Target, signal: AbortSignal, isDirectOnly: boolean) {
    const direct = directRoutes(peer)
    const routes = isDirectOnly ? direct : withCallback(peer, direct)
    const relayed = isDirectOnly || !relays ? undefined : () => relays.relaysTo(peer)
    const last = lastWorking.get(peer.id)
    const isLast = (route: Route): boolean => last !== undefined && keyOf(route) === keyOf(last)
    const { result, route } = await firstOf({
      routes: [...[...routes, ...(relayed?.() ?? [])].filter(isLast), ...routes],
      relays: relayed,
      bounds,
      signal,
      attempt: (one, options) => attempt(peer, one, options),
      discard: (connection) => connection.abort(failure('aborted', 'another route was faster')),
    })
    dialedRoutes.set(result, route)
    lastWorking.refresh(peer.id, route)
    failures.delete(peer.id)
    return result
  }

  function routesOfChannels(peer: Target, connection: Connection): Route[] {
    const known = routeOf(connection)
    if (known) return [known]
    const host = endpointAt(connection.remoteAddr)?.host
    const isSource = (route: Route): boolean =>
      route.kind === 'address' && endpointAt(route.address)?.host === host
    const direct = directRoutes(peer)
    const ordered = [...direct.filter(isSource), ...direct.filter((one) => !isSource(one))]
    const last = channelRoutes.get(connection)
    return [...(last ? [last] : []), ...withCallback(peer, ordered)]
  }

  /** Leaves part of the relay's limit for the pair to links and the other direction [RELAY-4]. */
  function reserveRelayedChannel({ id }: Target): () => void {
    const count = relayedChannels.get(id) ?? 0
    if (count >= bounds.relayedChannelsPerPeer) throw failure('busy', 'too many relayed channels')
    addCount(relayedChannels, id, 1)
    return () => addCount(relayedChannels, id, -1)
  }

  return {
    connect,
    routeOf,
    async dial(peer, signal) {
      const release = await slots.acquire(signal)
      return race(peer, signal, false).finally(release)
    },
    dialDirect: (peer, signal) => race(peer, signal, true),
    async openChannel(peer, connection, handshake, signal) {
      const isRelayed = routeOf(connection)?.kind === 'relay'
      const release = isRelayed ? reserveRelayedChannel(peer) : (): void => undefined
      // The ticket's key proves the peer, and only the first handshake can use it.
      const { result, route } = await firstOf({
        routes: routesOfChannels(peer, connection),
        bounds,
        signal,
        async attempt(one, options) {
          const endpoint = one.kind === 'address' ? endpointAt(one.address) : undefined
          const target = endpoint ?? (await connect(peer, one, options.signal))
          return handshake(target, options)
        },
        discard: (channel) => channel.close(),
      }).catch((error: unknown) => {
        release()
        throw error
      })
      channelRoutes.set(connection, route)
      void result.closed.then(release)
      return result
    },
    hasRoute: (peer) =>
      withCallback(peer, directRoutes(peer)).length > 0 || (relays?.relaysTo(peer).length ?? 0) > 0,
    noteLink({ id }, connection) {
      failures.delete(id)
      const route = routeOf(connection)
      if (route) lastWorking.refresh(id, route)
      else if (lastWorking.get(id)?.kind === 'relay') lastWorking.delete(id)
    },
    failureOf: (id) => failures.get(id),
  }
}

const handshakeStarted = 'upgrader:encrypt-outbound-connection'

function directRoutes({ addresses, url }: Target): DirectRoute[] {
  const routes = addresses.map((address): DirectRoute => ({ kind: 'address', address }))
  return url ? [...routes, { kind: 'url', url }] : routes
}

interface Slots {
  /** Waits for a slot and returns a function that releases it. */
  acquire(signal: AbortSignal): Promise<() => void>
}

function openSlots(capacity: number): Slots {
  let free = capacity
  const waiting = new Set<() => void>()
  const release = (): void => {
    const [next] = waiting
    if (!next) {
      free += 1
      return
    }
    waiting.delete(next)
    next()
  }
  return {
    async acquire(signal) {
      signal.throwIfAborted()
      if (free > 0) {
        free -= 1
        return release
      }
      const turn = Promise.withResolvers<void>()
      const onTurn = (): void => turn.resolve()
      const abort = (): void => {
        // Once the slot has been granted, the caller owns it and must release it.
        if (waiting.delete(onTurn)) turn.reject(signal.reason)
      }
      waiting.add(onTurn)
      signal.addEventListener('abort', abort, { once: true })
      try {
        await turn.promise
      } finally {
        signal.removeEventListener('abort', abort)
      }
      return release
    },
  }
}
