// Defines all limits and timeouts of the network, with their units. They protect the daemon from
// overload. They are not part of the protocol, so two sites may use different values.

import { mebibyte } from '../../protocol/base/units.ts'

export const netBounds = {
  // Message streams, one per peer.
  sendQueueFrames: 4_096,
  sendQueueBytes: 32 * mebibyte,
  helloBytes: 512,
  /**
   * Timeout from an open socket to an encrypted connection, and from there to a message stream. A
   * peer may be busy with hundreds of handshakes; if each timed out early and restarted, none would
   * complete.
   */
  handshakeMs: 30_000,
  /** A ping is sent after this much silence. A peer that misses too many is considered dead. */
  heartbeatMs: 5_000,
  /** With many links, each is checked less often: at most 200 links per second. */
  heartbeatMsPerLink: 5,
  heartbeatsMissedMax: 4,
  /** [LINK-5] With many links, pings start later on a link that has no unanswered message. */
  quietMsPerLink: 1_000,
  quietMsMax: 30_000,
  /** A larger clock offset is logged. */
  clockOffMs: 5_000,

  // Dialing.
  /** Timeout for opening a socket. */
  connectMs: 5_000,
  /** Delay between the first attempts at two addresses of a peer (RFC 8305, section 8). */
  nextAddressMs: 250,
  /** Number of peers dialed concurrently. */
  dialsAtOnce: 128,
  /** Total timeout for all addresses of a peer. */
  dialMs: 60_000,
  redialFirstMs: 100,
  /** The side with the greater peer id waits longer, so that the other side dials first. */
  redialSecondMs: 700,
  redialBaseMs: 500,
  redialMaxMs: 30_000,
  /** The backoff is reset after a link has lasted this long. */
  linkStableMs: 10_000,
  /** Idle timeout of on-demand links. It is halved for links beyond `linksOnDemandMax`. */
  linkIdleMs: 600_000,
  linksOnDemandMax: 512,

  // Relays.
  /** A dial asks relays once its other routes have been pending for this long. */
  relayAfterMs: 1_000,
  relaysPerDial: 3,
  relayTicketMs: 30_000,
  relayConnectionsPerPair: 16,
  relayConnectionsMax: 4_096,
  /** With a link and a transfer connection in each direction, this fills the limit of a pair. */
  relayedChannelsPerPeer: 6,
  relayedChannelsPerSession: 4,
  relayStreamsPerPeer: 128,
  forwardedConnectionsPerTicket: 64,
  /** Other links depend on a relay, and it cannot dial a site behind a firewall. */
  redialRelayMaxMs: 2_000,
  /** The side that accepted a relayed link has not tried its direct routes yet. */
  directFirstMs: 1_000,
  directRetryMs: 600_000,

  // Requests.
  requestBytes: mebibyte,
  requestStreamsPerPeer: 128,
  requestReadMs: 20_000,
  requestServeMs: 600_000,
  errorTextBytes: 1_024,

  // Bulk streams.
  fetchHeaderBytes: mebibyte,
  fetchFrameBytes: 256 * 1024,
  /** Transfers of at least this size get dedicated connections (channel.ts). */
  channelBytesMin: 8 * mebibyte,
  fetchStreamsPerPeer: 16,
  /** Interval of the server's keepalive frames while its source is slow. */
  fetchKeepAliveMs: 15_000,
  /** Timeouts for a reader that receives nothing and for a writer that cannot write. */
  fetchReadMs: 60_000,
  fetchWriteMs: 300_000,
  bulkIdleMs: 20_000,
  /** After a failed dial for a transfer, the message connection is used for this long. */
  bulkRedialMs: 60_000,

  // Striped transfers. Beyond a limit on sessions, a transfer is a single stream.
  /** The reader's buffer for each session, which also bounds the bytes in flight. */
  stripedBufferBytes: 48 * mebibyte,
  stripedSessionsPerPeer: 4,
  stripedSessionsMax: 8,
  stripedSessionsServedMax: 32,
  stripedIdleMs: 10_000,

  // All streams.
  readBufferBytes: mebibyte,
  streamLingerMs: 5_000,
  streamWindowBytes: 4 * mebibyte,

  // Connections.
  connectionsMax: 4_096,
  connectionsPerMember: 16,
  connectionsPending: 128,
  /** Connections that have not sent their first bytes. Beyond the limit, the oldest is closed. */
  connectionsUndispatched: 1_024,
  connectionsPerSecondPerAddress: 200,
  connectionIdleMs: 60_000,
  sweepMs: 15_000,
  stopMs: 3_000,

  // Non-members, which may only send join requests.
  strangersMax: 16,
  strangerMs: 20_000,
  joinRequestBytes: 64 * 1024,
  joinsPerMinute: 60,

  // Gossip.
  /** Interval at which the mesh is repaired and the ids of recent messages are announced. */
  gossipHeartbeatMs: 5_000,
  gossipRpcBytes: 4 * mebibyte,
  gossipBytesPerMinutePerPeer: 128 * mebibyte,
} as const

export type NetBounds = { readonly [Name in keyof typeof netBounds]: number }
