// All limits and timeouts of the network, with their units. They protect a node from overload. None
// of them is part of the protocol, so two nodes may use different ones.

const mebibyte = 1024 * 1024

export const netBounds = {
  // One message stream to each peer.
  sendQueueFrames: 4_096,
  sendQueueBytes: 32 * mebibyte,
  helloBytes: 512,
  /**
   * From an open socket to an encrypted connection, and from there to a message stream. A peer may
   * be busy with hundreds of handshakes. If each gave up early and began again, none would end.
   */
  handshakeMs: 30_000,
  /** After so much silence a ping is sent. A peer that misses too many counts as dead. */
  heartbeatMs: 5_000,
  /** With many links each is checked less often: 200 links a second. */
  heartbeatMsPerLink: 5,
  heartbeatsMissedMax: 4,
  /** A clock that differs by more is reported in the log. */
  clockOffMs: 5_000,

  // Dialling.
  /** To open a socket. */
  connectMs: 5_000,
  /** Between the first attempts at two addresses of a peer (RFC 8305, section 8). */
  nextAddressMs: 250,
  /** Peers that are dialled at the same time. */
  dialsAtOnce: 128,
  /** All addresses of a peer together. */
  dialMs: 60_000,
  redialFirstMs: 100,
  /** The side with the greater peer id waits longer, so that the other one dials first. */
  redialSecondMs: 700,
  redialBaseMs: 500,
  redialMaxMs: 30_000,
  /** After a link that lived so long the backoff starts again. */
  linkStableMs: 10_000,
  /** Links on demand are closed after so much silence. If there are too many, half is enough. */
  linkIdleMs: 600_000,
  linksOnDemandMax: 512,

  // Requests.
  requestBytes: mebibyte,
  requestStreamsPerPeer: 128,
  requestReadMs: 20_000,
  requestServeMs: 600_000,
  errorTextBytes: 1_024,

  // Bulk streams.
  fetchHeaderBytes: mebibyte,
  fetchFrameBytes: 256 * 1024,
  /** From this size on a transfer gets a connection of its own (channel.ts). */
  channelBytesMin: 8 * mebibyte,
  channelFrameBytes: mebibyte,
  fetchStreamsPerPeer: 16,
  /** The server sends a sign of life so often while its source is slow. */
  fetchKeepAliveMs: 15_000,
  /** A reader that gets no byte, and a writer that cannot write, give up after so long. */
  fetchReadMs: 60_000,
  fetchWriteMs: 300_000,
  bulkIdleMs: 20_000,
  /** After a failed dial for a transfer, the message connection is used for so long. */
  bulkRedialMs: 60_000,

  // Reading any stream.
  readBufferBytes: mebibyte,
  streamLingerMs: 5_000,
  streamWindowBytes: 4 * mebibyte,

  // Connections.
  connectionsMax: 4_096,
  connectionsPerMember: 16,
  connectionsPending: 128,
  connectionsPerSecondPerAddress: 200,
  connectionIdleMs: 60_000,
  sweepMs: 15_000,
  stopMs: 3_000,

  // Strangers: peers that are no members and may ask to join.
  strangersMax: 16,
  strangerMs: 20_000,
  joinRequestBytes: 64 * 1024,
  joinsPerMinute: 60,

  // Gossip.
  gossipRpcBytes: 4 * mebibyte,
  gossipBytesPerMinutePerPeer: 128 * mebibyte,
} as const

export type NetBounds = { readonly [Name in keyof typeof netBounds]: number }
