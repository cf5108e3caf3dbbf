// Opens the network and connects its callbacks to the event loop and the request handlers.

import type { SiteName } from '../protocol/base/ids.ts'
import type { Tables } from '../protocol/base/tables.ts'
import { isForwarded, judgeGossip } from '../protocol/machine/federation/gossip.ts'
import type { Self } from '../protocol/machine/model/tables.ts'
import type { Inbox } from './attachments/inbox.ts'
import type { Config } from './config/config.ts'
import type { Loop } from './loop/loop.ts'
import { viewOf } from './loop/tables.ts'
import type { Watchers } from './loop/watchers.ts'
import type { GossipTopic, GossipVerdict, Network } from './net/interface.ts'
import { startNetwork } from './net/network.ts'
import { membersOf } from './self.ts'
import type { Serving } from './serving.ts'
import { loadAddon } from './system/addon.ts'
import { clock } from './system/clock.ts'
import type { Logger } from './system/logger.ts'
import type { ClockWatch } from './time/clock-watch.ts'

interface NetworkParts {
  readonly config: Config
  readonly current: { readonly config: Config }
  readonly keys: { readonly network: { readonly secretKey: Uint8Array } }
  readonly self: Self
  readonly tables: Tables
  readonly logger: Logger
  readonly time: ClockWatch
  readonly options: {
    readonly links?: { readonly idleMs: number }
    readonly peers?: ReadonlyMap<string, readonly string[]>
  }
}

const peerEvents = { up: 'peerCameUp', down: 'peerWentDown', away: 'peerNotReached' } as const

export async function openNetwork(
  parts: NetworkParts,
  {
    loop,
    serving,
    watchers,
    inbox,
  }: { loop: Loop; serving: Serving; watchers: Watchers; inbox: Inbox },
): Promise<Network> {
  const { config, keys, self, logger, options, time } = parts
  const addon = loadAddon()
  if (!addon.ok) logger.info('large transfers are slower without the native addon', addon.refusal)
  const network = await startNetwork({
    site: self.site,
    networkSecret: keys.network.secretKey,
    listen: config.network.listen,
    ...(config.network.announce.length > 0 && { announce: config.network.announce }),
    members: membersOf(parts),
    ...(config.network.relay && {
      relay: { bytesPerSecond: config.network.relayBytesPerSecondMax },
    }),
    via: config.network.via,
    proxy: config.network.proxy || undefined,
    federation: self.federation,
    onMessage: (from, encoded) => loop.push({ kind: 'messageReceived', from, encoded }),
    onAttachment: (from, body) => inbox.receive(from, body),
    onPeer: (site, state, clockAheadMs) => {
      // [CLOCK-4] The peer may confirm the time before its first message arrives.
      if (state === 'up') time.siteClock.review()
      loop.push({ kind: peerEvents[state], site, ...(clockAheadMs && { clockAheadMs }) })
    },
    onGossip: (topic, from, note) => validateGossip(self, loop, { topic, from, note }),
    onJoin: (encoded) => admit(watchers, loop, encoded),
    onRequest: (from, request) => serving.request(from, request),
    onFetch: (from, header, signal) => serving.fetch(from, header, signal),
    bandwidth: () => parts.current.config.network.bandwidth,
    log: (level, text, fields) => logger.with({ part: 'net' }).log(level, text, fields),
    ...(options.links && { bounds: { linkIdleMs: options.links.idleMs } }),
  })
  time.usePeers(network)
  return network
}

/** Validates a gossip message and passes an accepted one to the event loop. */
function validateGossip(
  self: Self,
  loop: Loop,
  received: { topic: GossipTopic; from: SiteName; note: string },
): GossipVerdict {
  const now = { nowEpochMs: clock.now() }
  const judged = judgeGossip(viewOf(loop.tables), self, { ...received, ...now })
  if (judged.verdict !== 'accept') return judged.verdict
  loop.push(judged.event)
  return isForwarded(judged) ? 'accept' : 'keep'
}

async function admit(watchers: Watchers, loop: Loop, encoded: string): Promise<string> {
  const response = await watchers.request(loop, { kind: 'joinRequested', encoded })
  if (response.kind === 'joined') return response.encoded
  const refused =
    response.kind === 'refused' ? response : { code: 'internal', detail: 'no response' }
  throw Object.assign(new Error(refused.detail), { code: refused.code.replaceAll('_', '-') })
}
