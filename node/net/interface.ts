// Defines the network's interface to the daemon and the callbacks that it requires. The types have
// their own file so that the files of this directory need not all import each other.

import type { Duplex } from 'node:stream'
import type { SiteName } from '../../protocol/base/ids.ts'
import type { NetBounds } from './limits.ts'

/** A site of the federation, as listed in its policy. */
export interface Member {
  readonly site: SiteName
  /** Ed25519 public key, 32 bytes: the libp2p identity. */
  readonly networkKey: Uint8Array
  /** Multiaddrs without `/p2p`, such as `/ip4/192.0.2.7/tcp/7700`. */
  readonly addresses: readonly string[]
  /** Links to the site only while there is something to send. By default the link is permanent. */
  readonly onDemand?: boolean
  /** The URL of the site's tunnel. */
  readonly url?: string | undefined
  /** Whether the site relays. */
  readonly relay?: boolean | undefined
  /** The relays to which the site stays linked. */
  readonly via?: readonly SiteName[] | undefined
}

export interface RouteFailure {
  readonly code: 'no_tunnel' | 'proxy' | 'relay'
  readonly message: string
}

/** The connections that this site relays between two members, or from tasks to one member. */
export interface RelayedConnections {
  readonly sites: readonly SiteName[]
  readonly connections: number
}

export interface RouteStatus {
  /** Absent if there is no link. */
  readonly kind?: 'direct' | 'relay' | 'tunnel'
  /** The relay that carries the link. */
  readonly via?: SiteName
  /** Why a tunnel or relay last failed, while there is no link. */
  readonly failure?: RouteFailure
}

export type GossipTopic = 'offers' | 'announcements'

/**
 * accept: relayed; keep: used but not relayed; ignore: dropped; reject: dropped, and the relaying
 * peer loses score.
 */
export type GossipVerdict = 'accept' | 'keep' | 'ignore' | 'reject'

export interface MeasuredTransfer {
  readonly transport: 'striped' | 'single'
  readonly connections: number
  readonly bytesPerSecond: number
}

/** The last large transfer in each direction since startup. */
export interface PeerTransfers {
  readonly received?: MeasuredTransfer
  readonly sent?: MeasuredTransfer
}

/**
 * Receives a connection before its TLS handshake, with the ClientHello unread. `remoteAddress` is
 * an IP address, or the name of the relay.
 */
export type GatewayHandler = (stream: Duplex, remoteAddress: string) => void

export type LogLevel = 'debug' | 'info' | 'warn' | 'error'

export interface NetworkOptions {
  readonly site: SiteName
  /** Ed25519 seed, 32 bytes. */
  readonly networkSecret: Uint8Array
  /** Multiaddrs, such as `/ip4/0.0.0.0/tcp/7700`; port 0 selects a free port. */
  readonly listen: readonly string[]
  readonly announce?: readonly string[]
  readonly members: readonly Member[]
  /** Present if this site relays between other members. */
  readonly relay?: { readonly bytesPerSecond?: number | undefined } | undefined
  /** The relays that this site uses. Default: all. */
  readonly via?: readonly SiteName[] | undefined
  /** URL of the HTTP proxy for tunnels. */
  readonly proxy?: string | undefined
  /** The federation's id in hexadecimal: part of every protocol and topic name. */
  readonly federation: string
  onMessage(from: SiteName, text: string): void
  /** [ATTACH-1] `body` is valid only during the call. */
  onAttachment?(from: SiteName, body: Uint8Array): void
  /** Reports a link state. `away` means that a link requested by `reach` could not be opened. */
  onPeer(site: SiteName, state: 'up' | 'down' | 'away', clockAheadMs?: number): void
  /** `from` is the author, as proven by the message's signature, never the relaying peer. */
  onGossip(topic: GossipTopic, from: SiteName, text: string): GossipVerdict
  /**
   * Handles a join request, which may come from a non-member. The `code` of an error is sent back.
   */
  onJoin?(request: string, remoteAddress: string): Promise<string>
  /** Handles a request of at most 1 MiB in each direction. The `code` of an error is sent back. */
  onRequest(from: SiteName, request: string, signal: AbortSignal): Promise<string>
  /**
   * Serves a bulk stream. `signal` fires when the reader disconnects. A piece may be overwritten
   * once the next one is requested.
   */
  onFetch(from: SiteName, header: string, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** Returns the current limit on bulk streams, in bytes per second and direction. */
  readonly bandwidth?: () => number | undefined
  readonly log?: (level: LogLevel, text: string, fields: Record<string, unknown>) => void
  /** Overrides the defaults in limits.ts, for unusual links. */
  readonly bounds?: Partial<NetBounds>
}

/** The streams of sessions in running tasks [STREAM-1]. */
export interface SessionStreams {
  /** `signal` aborts only the opening. */
  open(to: SiteName, signal: AbortSignal): Promise<Duplex>
  /** Until a handler is set, incoming streams are refused. */
  onIncoming(handler: (from: SiteName, stream: Duplex) => void): void
}

/**
 * Each part is valid until the next one is requested. A reader may pass shared memory to `next`, and
 * the part may then be the start of that memory. After a failure, the reader must not reuse it.
 */
export type BulkParts = AsyncIterable<Uint8Array, void, Uint8Array | undefined>

export interface Network {
  readonly sessions: SessionStreams
  readonly peerId: string
  /** Returns the addresses at which this site is reachable, as multiaddrs without `/p2p`. */
  addresses(): readonly string[]
  /** Replaces the member list. Sites that were removed or have a new key are disconnected. */
  setMembers(members: readonly Member[]): void
  isUp(site: SiteName): boolean
  /**
   * Returns a lower bound on how far the site's clock was ahead at link time; negative if behind.
   */
  clockAheadMs(site: SiteName): number
  /** Returns the site's current time, continued from its hello; undefined before the first link. */
  timeOf(site: SiteName): number | undefined
  /** Returns undefined if the site has not been linked since startup. */
  versionOf(site: SiteName): string | undefined
  /** Returns the time without a link to the site, at most since startup; 0 while it is linked. */
  unlinkedMs(site: SiteName): number
  /** Returns whether the site has been linked since startup. */
  wasLinked(site: SiteName): boolean
  /** Returns whether two processes have recently linked with the site's key. */
  runsTwice(site: SiteName): boolean
  /** Opens a link to a member that has none. `onPeer` reports the result. */
  reach(site: SiteName): void
  peersUp(): SiteName[]
  /**
   * Sends a message in order; it is lost if the connection breaks. `full` refers to the send queue.
   */
  send(to: SiteName, text: string): 'queued' | 'down' | 'full'
  /** Returns whether the site is linked and bandwidth is left. */
  acceptsAttachments(site: SiteName): boolean
  /** Sends an attachment in order with the messages. It may be lost. */
  attach(to: SiteName, body: Uint8Array): void
  /** A flooded message is sent to every neighbor instead of only to the gossip mesh. */
  publish(topic: GossipTopic, text: string, options?: { readonly isFlooded: boolean }): void
  request(
    to: SiteName,
    text: string,
    options: { readonly timeoutMs: number; readonly signal?: AbortSignal },
  ): Promise<string>
  /**
   * Reads a bulk stream on a separate connection, or on faster channels if many bytes are
   * expected. Throws unless the server's end frame is received.
   */
  fetch(to: SiteName, header: string, signal: AbortSignal, bytesExpected?: number): BulkParts
  /** Opens the connections for a later `fetch`, if it is large. */
  prepare(to: SiteName, bytesExpected: number): void
  transfersWith(site: SiteName): PeerTransfers
  /** Treats a byte stream from a tunnel like a connection to the port, from this IP address. */
  accept(stream: Duplex, remoteAddress: string): void
  /** Like `accept`, for a stream that may only present a ticket of `forwardTicket`. */
  acceptTicket(stream: Duplex): void
  /** Sets the handler of TLS connections that are not channels. Without one, they fail. */
  onGateway(handler: GatewayHandler | undefined): void
  /**
   * [CHILD-3] Joins each connection to this site's port that presents the 16-byte ticket with the
   * port of `to`, which may be this site. The returned function ends the ticket and its connections.
   */
  forwardTicket(ticket: Uint8Array, to: SiteName): () => void
  routeTo(site: SiteName): RouteStatus
  relayed(): readonly RelayedConnections[]
  counters(): Record<string, number>
  stop(): Promise<void>
}

export interface JoinOptions {
  readonly networkSecret: Uint8Array
  /** Multiaddrs of the sponsor, tried in turn. */
  readonly addresses: readonly string[]
  /** The URL of the sponsor's tunnel, and the HTTP proxy for it. */
  readonly url?: string | undefined
  readonly proxy?: string | undefined
  /** Ed25519 public key of the sponsor, 32 bytes. A response from any other peer is rejected. */
  readonly sponsorKey: Uint8Array
  readonly federation: string
  readonly request: string
  readonly timeoutMs: number
}
