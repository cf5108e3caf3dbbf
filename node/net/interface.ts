// Types of the network: what it offers to the node, and what it needs from it. They stand apart, so
// that no file of this folder has to import all others.

import type { SiteName } from '../../protocol/base/ids.ts'
import type { NetBounds } from './limits.ts'

/** A site of the federation, as its policy names it. */
export interface Member {
  readonly site: SiteName
  /** Ed25519 public key, 32 bytes: the libp2p identity. */
  readonly networkKey: Uint8Array
  /** Multiaddrs without `/p2p`, such as `/ip4/192.0.2.7/tcp/7700`. */
  readonly addresses: readonly string[]
  /** The site is linked only while there is something to send; absent: always. */
  readonly onDemand?: boolean
}

export type GossipTopic = 'offers' | 'announcements'

/** accept: relayed; ignore: dropped; reject: dropped, and the relaying peer loses score. */
export type GossipVerdict = 'accept' | 'ignore' | 'reject'

export type LogLevel = 'debug' | 'info' | 'warn' | 'error'

export interface NetworkOptions {
  readonly site: SiteName
  /** Ed25519 seed, 32 bytes. */
  readonly networkSecret: Uint8Array
  /** Multiaddrs, such as `/ip4/0.0.0.0/tcp/7700`; port 0 takes a free one. */
  readonly listen: readonly string[]
  readonly announce?: readonly string[]
  readonly members: readonly Member[]
  /** The federation's id in hexadecimal: part of every protocol and topic name. */
  readonly federation: string
  onMessage(from: SiteName, text: string): void
  /** `away`: the link that `reach` asked for could not be made. */
  onPeer(site: SiteName, state: 'up' | 'down' | 'away'): void
  /** `from` is the author, proven by the message's own signature. It is never the relaying peer. */
  onGossip(topic: GossipTopic, from: SiteName, text: string): GossipVerdict
  /** Answers a request to join, also of a site that is no member. A thrown `code` is sent back. */
  onJoin?(request: string, remoteAddress: string): Promise<string>
  /** Answers a small request: at most 1 MiB each way. A thrown `code` is sent back. */
  onRequest(from: SiteName, request: string, signal: AbortSignal): Promise<string>
  /**
   * Serves a bulk stream. `signal` fires when the reader has gone. A piece may change when the next
   * one is asked for.
   */
  onFetch(from: SiteName, header: string, signal: AbortSignal): AsyncIterable<Uint8Array>
  readonly log?: (level: LogLevel, text: string, fields: Record<string, unknown>) => void
  /** Replaces bounds of limits.ts, for unusual links. */
  readonly bounds?: Partial<NetBounds>
}

export interface Network {
  readonly peerId: string
  /** Where this node can be reached, as multiaddrs without `/p2p`. */
  addresses(): readonly string[]
  /** Replaces the member list. Sites that are gone or have another key are disconnected. */
  setMembers(members: readonly Member[]): void
  isUp(site: SiteName): boolean
  /** How far the site's clock was ahead of ours when it was linked, at least; negative: behind. */
  clockAheadMs(site: SiteName): number
  /** Undefined if the site was not linked since the start, or is too old to send its version. */
  versionOf(site: SiteName): string | undefined
  /** Time without a link to the site, since the start at most; 0 while it is linked. */
  unlinkedMs(site: SiteName): number
  /** Makes a link to a member that has none. `onPeer` reports the result. */
  reach(site: SiteName): void
  peersUp(): SiteName[]
  /** In order; lost when the connection breaks. `full`: the send queue is at its bound. */
  send(to: SiteName, text: string): 'queued' | 'down' | 'full'
  publish(topic: GossipTopic, text: string): void
  request(
    to: SiteName,
    text: string,
    options: { readonly timeoutMs: number; readonly signal?: AbortSignal },
  ): Promise<string>
  /**
   * Reads a bulk stream on a connection of its own. Throws unless the server's end frame came.
   * Where many bytes are expected, it takes a faster way. Each part is valid until the next one is
   * asked for.
   */
  fetch(
    to: SiteName,
    header: string,
    signal: AbortSignal,
    bytesExpected?: number,
  ): AsyncIterable<Uint8Array>
  counters(): Record<string, number>
  stop(): Promise<void>
}

export interface JoinOptions {
  readonly networkSecret: Uint8Array
  /** Multiaddrs of the sponsor, tried in turn. */
  readonly addresses: readonly string[]
  /** Ed25519 public key of the sponsor, 32 bytes. Another peer's answer is not taken. */
  readonly sponsorKey: Uint8Array
  readonly federation: string
  readonly request: string
  readonly timeoutMs: number
}
