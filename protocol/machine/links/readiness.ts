// When this site may issue ledger statements. Each statement number may be used only once. After a
// restore from a backup the site would use numbers again. So after each start it first asks every
// peer for the last number that the peer has seen.

import type { SiteName } from '../../base/ids.ts'
import type { View } from '../../base/tables.ts'
import { directionOf } from '../../rules/ledger/ledger.ts'
import { openHead } from '../../rules/ledger/tables.ts'
import type { CoreTables } from '../model/tables.ts'
import { change, setTimer, type Turn } from '../model/turn.ts'
import { isQuarantined } from './quarantine.ts'

/** Why no statement can be issued now. It can be tried again later. */
export type NotReady = { readonly reason: 'quarantine' } | { readonly reason: 'not_heard' }

/** [DELIVER-5] */
export function whyNoStatementsTo(turn: Turn, peer: SiteName): NotReady | undefined {
  if (isQuarantined(turn)) return { reason: 'quarantine' }
  return turn.view.get('heardPeers', peer) ? undefined : { reason: 'not_heard' }
}

/** Longer than the time from one exchange with a peer to the next. */
const sureMs = 20_000
/** After this time a site goes on with its work, even if all its peers are away. */
const aloneMs = 60_000

/** The part of a step that the reasons depend on. */
export type Time = Pick<Turn, 'now'> & { readonly view: View<CoreTables> }

/**
 * [DELIVER-8] A site that has never spoken with another one need not wait: nobody holds its log.
 */
export function noteStart(turn: Turn): void {
  const { view, self, now } = turn
  const others = [...view.entries('ledgerMembers')]
    .map(([peer]) => peer as SiteName)
    .filter((peer) => peer !== self.site)
  const isStrange = (peer: SiteName): boolean =>
    directionOf(view, self.site, peer).n === 0 && directionOf(view, peer, self.site).n === 0
  const hasShown = [...view.entries('cosigned')].length + [...view.entries('heads')].length > 0
  const isNew =
    others.length === 0 || (openHead(view).epoch === 1 && !hasShown && others.every(isStrange))
  view.put('begun', 'own', { epochMs: now, isNew, heardEpochMs: 0 })
  if (!isNew) setTimer(turn, 'speak/own', now + aloneMs)
}

/** [DELIVER-5] The peer has told how many of our statements it holds. */
export function noteHeard(turn: Turn, peer: SiteName): void {
  const { view, now } = turn
  view.put('heardPeers', peer, { epochMs: now })
  const begun = view.get('begun', 'own')
  if (!begun || begun.isNew || begun.heardEpochMs > 0) return
  // Set only once: a peer that takes its counter back stops nothing.
  change(turn, 'begun', 'own', { heardEpochMs: now })
  setTimer(turn, 'speak/own', Math.min(now + sureMs, view.get('timers', 'speak/own') ?? Infinity))
}

/** When public statements may be issued; undefined while no peer was heard. */
export function publicFrom({ view }: Time): number | undefined {
  const { heardEpochMs = 0 } = view.get('begun', 'own') ?? {}
  return heardEpochMs > 0 ? heardEpochMs + sureMs : undefined
}

/** [DELIVER-8] Why nothing can be issued to everybody now. */
export function whyNoPublicStatements(turn: Time): NotReady | undefined {
  const { view, now } = turn
  if (isQuarantined(turn)) return { reason: 'quarantine' }
  const { isNew = false, heardEpochMs = 0 } = view.get('begun', 'own') ?? {}
  return isNew || (heardEpochMs > 0 && now >= heardEpochMs + sureMs)
    ? undefined
    : { reason: 'not_heard' }
}

/**
 * The same for prices and admissions. A site whose peers are all away issues those after a minute.
 */
export function whyNoUrgentStatements(turn: Time): NotReady | undefined {
  const silent = whyNoPublicStatements(turn)
  const startedEpochMs = turn.view.get('begun', 'own')?.epochMs ?? turn.now
  return silent?.reason === 'not_heard' && turn.now >= startedEpochMs + aloneMs ? undefined : silent
}

/** Whether the peer has yet to close our sequence of an earlier epoch. */
export function isRecovering(view: View<CoreTables>, peer: SiteName): boolean {
  const { site, epoch } = openHead(view)
  return directionOf(view, site, peer).e < epoch
}

/** Whether we have yet to close the peer's sequence of an earlier epoch. */
export function awaitsOurClose(view: View<CoreTables>, peer: SiteName): boolean {
  const { site } = openHead(view)
  const epoch = view.get('ledgerMembers', peer)?.epoch ?? 1
  return directionOf(view, peer, site).e < epoch
}

/** [DELIVER-6] Why no work is begun with a peer now; undefined when it may be. */
export function whyNoWorkWith(turn: Turn, peer: SiteName): string | undefined {
  const { view, self } = turn
  if (isQuarantined(turn)) return 'this site is in quarantine: gridnode ledger recover'
  if (peer === self.site) return undefined
  if (view.get('departed', peer)?.kind === 'retired') return `${self.site} has retired ${peer}`
  if (isRecovering(view, peer)) return 'our ledger begins anew, and the site has not agreed yet'
  if (awaitsOurClose(view, peer)) return 'its ledger begins anew'
  // A site that is not linked tells its counter as soon as there is a link.
  return view.get('heardPeers', peer) || !view.get('links', peer)
    ? undefined
    : 'it has not said how far its ledger goes'
}
