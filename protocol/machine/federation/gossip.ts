// Decides what happens to a note that arrives by gossip: accept it and pass it on, ignore it, or
// reject it and blame the peer that passed it on. [GOSSIP-1] [GOSSIP-2]

import { parseSealed, verifySealed } from '../../base/envelope.ts'
import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { View } from '../../base/tables.ts'
import { readAnnouncement } from '../../rules/market/announce.ts'
import { considerOffer } from '../../rules/market/offer.ts'
import { verifierOf } from '../links/directory.ts'
import type { EventOf } from '../model/events.ts'
import type { CoreTables, Self } from '../model/tables.ts'
import { offerContext } from './offers.ts'

export type GossipTopic = 'offers' | 'announcements'

type Unstamped<E> = Omit<E, 'at'>

export type GossipJudgement =
  | {
      readonly verdict: 'accept'
      readonly event: Unstamped<EventOf<'offerHeard'>> | Unstamped<EventOf<'callHeard'>>
    }
  | { readonly verdict: 'ignore' | 'reject' }

export interface Heard {
  readonly topic: GossipTopic
  /** Its author, by the signature of the gossip message. */
  readonly from: SiteName
  readonly note: string
  readonly nowEpochMs: number
}

export function judgeGossip(view: View<CoreTables>, self: Self, heard: Heard): GossipJudgement {
  return heard.topic === 'offers' ? judgeOffer(view, self, heard) : judgeCall(view, self, heard)
}

function judgeOffer(view: View<CoreTables>, self: Self, heard: Heard): GossipJudgement {
  const considered = considerOffer(heard.note, offerContext(view, self, heard.nowEpochMs))
  if (considered.ok) {
    const kept = considered.value
    if (kept.offer.site !== heard.from) return { verdict: 'reject' }
    return { verdict: 'accept', event: { kind: 'offerHeard', kept } }
  }
  switch (considered.refusal.reason) {
    case 'not_newer':
    case 'expired':
      return { verdict: 'ignore' }
    // The admission of a new site may not have reached us yet.
    case 'wrong_author':
      return { verdict: 'ignore' }
    default:
      return notUnderstood(view, self, heard)
  }
}

function judgeCall(view: View<CoreTables>, self: Self, heard: Heard): GossipJudgement {
  const { from, note } = heard
  const verifier = verifierOf(view, from)
  if (!verifier) return { verdict: 'ignore' }
  const read = readAnnouncement(note, { federation: self.federation, from, verifier })
  return read.ok
    ? { verdict: 'accept', event: { kind: 'callHeard', from, note } }
    : notUnderstood(view, self, heard)
}

/** A site of a later version may write notes that we cannot read. That is nobody's fault. */
function notUnderstood(
  view: View<CoreTables>,
  self: Self,
  { topic, from, note }: Heard,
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
