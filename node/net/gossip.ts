// Publishes and receives gossip: small signed messages that are delivered to all members on a
// best-effort basis. Anything that must arrive is sent as a direct message or requested.
//
// Invariants: each message is signed by its author, who is a member. Size and rate are bounded per
// author. Only members can open a gossip stream. Some library defaults are overridden: sites behind
// one address lose no score, publishing without subscribers is not an error, and local messages go
// to the mesh unless the caller floods them.

import {
  gossipsub,
  StrictSign,
  TopicValidatorResult,
  type GossipSub,
  type GossipsubOpts,
  type Message,
} from '@chainsafe/libp2p-gossipsub'
import type { StreamMiddleware } from '@libp2p/interface'
import { assert } from '../../protocol/base/assert.ts'
import { sha256, sha256Hex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { limits } from '../../protocol/base/limits.ts'
import { clock } from '../system/clock.ts'
import type { Counters } from '../system/counters.ts'
import { messageOf } from '../system/failure.ts'
import { crash, failure } from './failure.ts'
import { textOf } from './frames.ts'
import type { GossipTopic, GossipVerdict, LogLevel, Network } from './interface.ts'
import type { NetBounds } from './limits.ts'
import type { Members } from './members.ts'
import { openRate, type Rate } from './rate.ts'

type Components = Parameters<ReturnType<typeof gossipsub>>[0]

const gossipTopics: readonly GossipTopic[] = ['offers', 'announcements']

const topicBytes: Readonly<Record<GossipTopic, number>> = {
  offers: limits.offerBytes,
  announcements: limits.offerBytes,
}

interface GossipOptions {
  readonly federation: string
  readonly selfId: string
  readonly members: Members
  readonly bounds: NetBounds
  readonly counters: Counters
  onGossip(topic: GossipTopic, from: SiteName, text: string): GossipVerdict
  /** Called with the peer id whenever gossip data arrives from a member. */
  onData(id: string): void
  log(level: LogLevel, text: string, fields: Record<string, unknown>): void
}

export function topicName(federation: string, topic: GossipTopic): string {
  return `gridnode/${federation}/${topic}`
}

function messageId(message: Message): Uint8Array {
  // Peer ids have a fixed length and there are only two topics, so the hash input is unambiguous.
  const author = message.type === 'signed' ? message.from.toMultihash().bytes : new Uint8Array(0)
  return sha256(message.topic, author, message.data).subarray(0, 20)
}

/**
 * Identifies a copy of a message that was already verified, so that its signature is not verified
 * again. gossipsub stores this id only for a valid signature.
 */
const copyId: GossipsubOpts['fastMsgIdFn'] = ({ signature = '', from = '', data = '' }) =>
  sha256Hex(signature, from, data)

/** Only invalid messages lower a peer's score. The other rules are meant for open networks. */
const topicScore = {
  topicWeight: 1,
  timeInMeshWeight: 0,
  firstMessageDeliveriesWeight: 0,
  meshMessageDeliveriesWeight: 0,
  meshFailurePenaltyWeight: 0,
  invalidMessageDeliveriesWeight: -1,
  invalidMessageDeliveriesDecay: 0.2,
}
const scoreDecayMs = 5_000

/**
 * Creates the gossipsub service. It rejects peers that are not members or exceed the rate limit.
 */
export function gossipService(options: GossipOptions): (components: Components) => GossipSub {
  const { bounds, counters, members } = options
  const names = gossipTopics.map((topic) => topicName(options.federation, topic))
  const flow = openRate(bounds.gossipBytesPerMinutePerPeer, limits.sitesMax)
  const guard: StreamMiddleware = (stream, connection, next) => {
    if (stream.direction === 'outbound') return next(stream, connection)
    const id = connection.remotePeer.toString()
    if (!members.byId(id)) {
      counters.add('streamsRefused')
      throw failure('refused', 'not a member')
    }
    const count = (bytes: number): void => {
      if (flow.allow(id, bytes)) return options.onData(id)
      counters.add('gossipFloods')
      connection.abort(failure('refused', 'gossip rate limit exceeded'))
    }
    // A stream delivers its buffered data to its first listener, which must be the handler.
    clock.after(0, () =>
      stream.addEventListener('message', (event) => count(event.data.byteLength)),
    )
    next(stream, connection)
  }
  const service = gossipsub({
    globalSignaturePolicy: StrictSign,
    fallbackToFloodsub: false,
    floodPublish: false,
    allowPublishToZeroTopicPeers: true,
    ignoreDuplicatePublishError: true,
    emitSelf: false,
    tagMeshPeers: false,
    doPX: false,
    heartbeatInterval: bounds.gossipHeartbeatMs,
    // A message id is announced once, to six peers outside the mesh, not to a fraction of all.
    gossipFactor: 0,
    mcacheGossip: 1,
    mcacheLength: 3,
    // An IDONTWANT costs as much as the small duplicate that it might prevent.
    idontwantMinDataSize: Infinity,
    msgIdFn: messageId,
    fastMsgIdFn: copyId,
    allowedTopics: names,
    maxInboundDataLength: bounds.gossipRpcBytes,
    maxOutboundBufferSize: bounds.gossipRpcBytes,
    decodeRpcLimits: {
      maxSubscriptions: 16,
      maxMessages: 1_024,
      maxIhaveMessageIDs: 5_000,
      maxIwantMessageIDs: 5_000,
      maxIdontwantMessageIDs: 512,
      maxControlMessages: 64,
      maxPeerInfos: 1,
    },
    scoreParams: {
      decayInterval: scoreDecayMs,
      IPColocationFactorWeight: 0,
      behaviourPenaltyThreshold: 6,
      topics: Object.fromEntries(names.map((name) => [name, topicScore])) as never,
    },
  })
  return (components) => {
    const pubsub = service(components)
    for (const protocol of pubsub.protocols) components.registrar.use(protocol, [guard])
    return pubsub
  }
}

const results: Readonly<Record<GossipVerdict, TopicValidatorResult>> = {
  accept: TopicValidatorResult.Accept,
  keep: TopicValidatorResult.Ignore,
  ignore: TopicValidatorResult.Ignore,
  reject: TopicValidatorResult.Reject,
}

export interface Gossip {
  publish: Network['publish']
}

/** Subscribes to the federation's topics. A message is relayed only after it has been validated. */
export function openGossip(pubsub: GossipSub, options: GossipOptions): Gossip {
  const { counters, log, members } = options
  const encoder = new TextEncoder()
  // The library documents the options of `publish`, but its exported interface omits them.
  const publish: (
    name: string,
    bytes: Uint8Array,
    options: { readonly floodPublish: boolean },
  ) => ReturnType<GossipSub['publish']> = pubsub.publish.bind(pubsub)

  function validate(topic: GossipTopic, rate: Rate, message: Message): GossipVerdict {
    if (message.type !== 'signed') return 'reject'
    if (message.data.byteLength > topicBytes[topic]) {
      counters.add('gossipTooLarge')
      return 'reject'
    }
    const id = message.from.toString()
    // Either a local message from before a restart, or its author's admission is not known yet.
    const author = id === options.selfId ? undefined : members.byId(id)
    if (!author) {
      counters.add('gossipFromStrangers')
      return 'ignore'
    }
    if (!rate.allow(id)) {
      counters.add('gossipRateLimited')
      return 'ignore'
    }
    let text: string
    try {
      text = textOf(message.data)
    } catch {
      return 'reject'
    }
    try {
      return options.onGossip(topic, author.site, text)
    } catch (error) {
      crash(error)
      return 'ignore'
    }
  }

  for (const topic of gossipTopics) {
    const name = topicName(options.federation, topic)
    const perMinute =
      topic === 'offers' ? limits.offersPerMinutePerSite : limits.callsPerMinutePerSite
    const rate = openRate(perMinute, limits.sitesMax)
    pubsub.topicValidators.set(name, (_relay, message) => {
      const verdict = validate(topic, rate, message)
      counters.add(`gossip.${verdict}`)
      return results[verdict]
    })
    pubsub.subscribe(name)
  }
  return {
    publish(topic, text, { isFlooded } = { isFlooded: false }) {
      const bytes = encoder.encode(text)
      assert(bytes.byteLength <= topicBytes[topic], 'gossip must not exceed limits.offerBytes')
      publish(topicName(options.federation, topic), bytes, { floodPublish: isFlooded }).then(
        ({ recipients }) => counters.add('gossipSent', recipients.length),
        (error: unknown) => {
          counters.add('gossipSendFailed')
          log('warn', 'cannot publish gossip', { topic, reason: messageOf(error) })
        },
      )
    },
  }
}
