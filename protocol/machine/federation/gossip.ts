// Validates notes received by gossip. A note is accepted and forwarded, ignored, or rejected, which
// penalizes the peer that forwarded it. [GOSSIP-1] [GOSSIP-2]

import { parseSealed, verifySealed } from '../../base/envelope.ts'
import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { View } from '../../base/tables.ts'
import { readAnnouncement } from '../../rules/market/announce.ts'
import { considerOffer } from '../../rules/market/offer.ts'
import { ownProtocol } from '../../rules/market/protocol-number.ts'
import { verifierOf } from '../links/directory.ts'
import type { EventOf } from '../model/events.ts'
import type { CoreTables, Self } from '../model/tables.ts'
import { offerContext } from './offers.ts'

export type GossipTopic = 'offers' | 'announcements'

type Unstamped<E> = Omit<E, 'at'>

export type GossipJudgement =
  | {
      readonly verdict: 'accept'
      readonly event: Unstamped<EventOf<'offerReceived'>> | Unstamped<EventOf<'callReceived'>>
    }
  | { readonly verdict: 'ignore' | 'reject' }

export interface GossipMessage {
  readonly topic: GossipTopic
  /** The author, as authenticated by the signature of the gossip message. */
  readonly from: SiteName
  readonly note: string
  readonly nowEpochMs: number
}

export function judgeGossip(
  view: View<CoreTables>,
  self: Self,
  message: GossipMessage,
): GossipJudgement {
  return message.topic === 'offers'
    ? judgeOffer(view, self, message)
    : judgeCall(view, self, message)
}

/** [GOSSIP-3] Returns whether an accepted note is forwarded. */
export function isForwarded({ event }: Extract<GossipJudgement, { verdict: 'accept' }>): boolean {
  return event.kind !== 'offerReceived' || event.kept.offer.flooded !== 1
}

function judgeOffer(view: View<CoreTables>, self: Self, message: GossipMessage): GossipJudgement {
  const considered = considerOffer(message.note, offerContext(view, self, message.nowEpochMs))
  if (considered.ok) {
    const kept = considered.value
    if (kept.offer.site !== message.from) return { verdict: 'reject' }
    return { verdict: 'accept', event: { kind: 'offerReceived', kept } }
  }
  switch (considered.refusal.reason) {
    case 'not_newer':
    case 'expired':
      return { verdict: 'ignore' }
    // The admission of a new site may not have arrived yet.
    case 'wrong_author':
      return { verdict: 'ignore' }
    default:
      return judgeUnreadable(view, self, message)
  }
}

function judgeCall(view: View<CoreTables>, self: Self, message: GossipMessage): GossipJudgement {
  const { from, note } = message
  const verifier = verifierOf(view, from)
  if (!verifier) return { verdict: 'ignore' }
  const read = readAnnouncement(note, {
    federation: self.federation,
    from,
    verifier,
    protocol: ownProtocol(self),
  })
  return read.ok
    ? { verdict: 'accept', event: { kind: 'callReceived', from, note } }
    : judgeUnreadable(view, self, message)
}

/** Ignores an authentic but unreadable note without penalty: its forwarder may be able to read it. */
function judgeUnreadable(
  view: View<CoreTables>,
  self: Self,
  { topic, from, note }: GossipMessage,
): GossipJudgement {
  const [kind, author] = topic === 'offers' ? ['offer', 'site'] : ['announce', 'home']
  const verifier = verifierOf(view, from)
  const sealed = parseSealed(note, { bytesMax: limits.offerBytes })
  if (!sealed.ok || !verifier || sealed.value.kind !== kind) return { verdict: 'reject' }
  const { body } = sealed.value
  const members = (typeof body === 'object' ? body : {}) as Readonly<Record<string, unknown>>
  const isTheirs =
    members['fed'] === self.federation &&
    members[author] === from &&
    verifySealed(sealed.value, verifier)
  return { verdict: isTheirs ? 'ignore' : 'reject' }
}
