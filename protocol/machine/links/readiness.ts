// Determines when this site may issue ledger statements. Each statement number may be used only
// once, but a site restored from a backup would reuse numbers. After every startup, it therefore
// first asks each peer for the last number that the peer has received.

import type { SiteName } from '../../base/ids.ts'
import type { View } from '../../base/tables.ts'
import { directionOf } from '../../rules/ledger/ledger.ts'
import { openHead } from '../../rules/ledger/tables.ts'
import type { CoreTables } from '../model/tables.ts'
import { change, setTimer, type Turn } from '../model/turn.ts'
import { isQuarantined } from './quarantine.ts'

/**
 * Why no statement can be issued now; a retry may succeed. `not_heard`: no peer counter has
 * arrived.
 */
export type NotReady = { readonly reason: 'quarantine' } | { readonly reason: 'not_heard' }

/** [DELIVER-5] Returns why no statement can be issued to this peer now. */
export function whyNoStatementsTo(turn: Turn, peer: SiteName): NotReady | undefined {
  if (isQuarantined(turn)) return { reason: 'quarantine' }
  return turn.view.get('heardPeers', peer) ? undefined : { reason: 'not_heard' }
}

/** [DAY-3] While this is true, no record of the ledger may change or move. */
export function isWritingSnapshot({ view }: Turn): boolean {
  return view.get('pendingSnapshot', 'own') !== undefined
}

/** Longer than the interval between two exchanges with a peer. */
const settleMs = 20_000
/** After this time a site continues its work even if all of its peers are unreachable. */
const aloneMs = 60_000

/** The part of a turn that readiness depends on. */
export type Time = Pick<Turn, 'now'> & { readonly view: View<CoreTables> }

/** [DELIVER-8] A site that has never contacted another need not wait, since no peer has its log. */
export function noteStart(turn: Turn): void {
  const { view, self, now } = turn
  const others = [...view.entries('ledgerMembers')]
    .map(([peer]) => peer as SiteName)
    .filter((peer) => peer !== self.site)
  const isUncontacted = (peer: SiteName): boolean =>
    directionOf(view, self.site, peer).n === 0 && directionOf(view, peer, self.site).n === 0
  const hasShown = [...view.entries('cosigned')].length + [...view.entries('heads')].length > 0
  const isNew =
    others.length === 0 || (openHead(view).epoch === 1 && !hasShown && others.every(isUncontacted))
  view.put('begun', 'own', { epochMs: now, isNew, heardEpochMs: 0 })
  if (!isNew) setTimer(turn, 'speak/own', now + aloneMs)
}

/** [DELIVER-5] Records that the peer has reported how many of this site's statements it has. */
export function noteCounterReceived(turn: Turn, peer: SiteName): void {
  const { view, now } = turn
  view.put('heardPeers', peer, { epochMs: now })
  const begun = view.get('begun', 'own')
  if (!begun || begun.isNew || begun.heardEpochMs > 0) return
  // Set only once, so that a peer cannot block this site by retracting its counter.
  change(turn, 'begun', 'own', { heardEpochMs: now })
  setTimer(turn, 'speak/own', Math.min(now + settleMs, view.get('timers', 'speak/own') ?? Infinity))
}

/**
 * Returns when public statements may be issued, or undefined until a peer's counter has arrived.
 */
export function publicFrom({ view }: Time): number | undefined {
  const { heardEpochMs = 0 } = view.get('begun', 'own') ?? {}
  return heardEpochMs > 0 ? heardEpochMs + settleMs : undefined
}

/** [DELIVER-8] Returns why no public statement can be issued now. */
export function whyNoPublicStatements(turn: Time): NotReady | undefined {
  const { view, now } = turn
  if (isQuarantined(turn)) return { reason: 'quarantine' }
  const { isNew = false, heardEpochMs = 0 } = view.get('begun', 'own') ?? {}
  return isNew || (heardEpochMs > 0 && now >= heardEpochMs + settleMs) || isLastMember(turn)
    ? undefined
    : { reason: 'not_heard' }
}

/** A site that has retired all of its peers would wait for their counters forever. */
function isLastMember({ view, now }: Time): boolean {
  if (now < (view.get('begun', 'own')?.epochMs ?? now) + aloneMs) return false
  const { site } = openHead(view)
  for (const [peer] of view.entries('ledgerMembers')) {
    if (view.get('arrivals', peer)?.state === 'excluded') continue
    if (peer !== site && view.get('departed', peer)?.kind !== 'retired') return false
  }
  return true
}

/**
 * Like `whyNoPublicStatements`, for tariffs and admissions, which are allowed after one minute even
 * if no peer is reachable.
 */
export function whyNoUrgentStatements(turn: Time): NotReady | undefined {
  const notReady = whyNoPublicStatements(turn)
  const startedEpochMs = turn.view.get('begun', 'own')?.epochMs ?? turn.now
  return notReady?.reason === 'not_heard' && turn.now >= startedEpochMs + aloneMs
    ? undefined
    : notReady
}

/** Returns whether the peer has yet to close this site's sequence of an earlier epoch. */
export function isRecovering(view: View<CoreTables>, peer: SiteName): boolean {
  const { site, epoch } = openHead(view)
  return directionOf(view, site, peer).e < epoch
}

/** Returns whether this site has yet to close the peer's sequence of an earlier epoch. */
export function awaitsOurClose(view: View<CoreTables>, peer: SiteName): boolean {
  const { site } = openHead(view)
  const epoch = view.get('ledgerMembers', peer)?.epoch ?? 1
  return directionOf(view, peer, site).e < epoch
}

/** [DELIVER-6] Returns why no work can be started with a peer now, or undefined if it can. */
export function whyNoWorkWith(turn: Turn, peer: SiteName): string | undefined {
  const { view, self } = turn
  if (isQuarantined(turn)) return 'this site is in quarantine; run gridnode billing ledger recover'
  if (peer === self.site) return undefined
  if (view.get('departed', peer)?.kind === 'retired') return `${self.site} has retired ${peer}`
  if ((view.get('arrivals', peer)?.state ?? 'new') !== 'new')
    return `the administrator of ${self.site} has not approved ${peer}`
  if (isWritingSnapshot(turn)) return `${self.site} is writing a snapshot of its ledger`
  if (isRecovering(view, peer)) return "the peer has not yet confirmed this site's new ledger epoch"
  if (awaitsOurClose(view, peer)) return 'the peer is starting a new ledger epoch'
  // An unlinked site reports its counter as soon as it is linked.
  return view.get('heardPeers', peer) || !view.get('links', peer)
    ? undefined
    : 'the peer has not yet reported its ledger position'
}
