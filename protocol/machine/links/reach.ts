// Decides which sites are linked. Links to neighbours are permanent. A link to any other site is
// made when there is something to send, and dropped when it has been silent for a while.

import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { View } from '../../base/tables.ts'
import { lastIssued } from '../../rules/ledger/ledger.ts'
import type { CoreTables, Self } from '../model/tables.ts'
import { isUp, type Turn } from '../model/turn.ts'
import { namesOn, placeOf, rosterOf, type Page } from './directory.ts'
import { areNeighbors, neighborsOf } from './neighbors.ts'
import { isRecovering } from './readiness.ts'

const awayMsMin = 15_000
const awayMsMax = 600_000
/** For sites that work for us, or we for them: a lease has time for many such attempts. */
const awayMsMaxWorking = 30_000
/** After a failed link a site counts as possibly gone for so long. */
const missedMs = 300_000
const auctionRequestAtOnce = 16

export interface Knowing {
  readonly view: View<CoreTables>
  readonly self: Pick<Self, 'site' | 'linkedToAll'>
}

/** Whether all members are linked to all. */
export function isMesh({ view, self: { linkedToAll = limits.linkedToAll } }: Knowing): boolean {
  return rosterOf(view).length <= linkedToAll
}

/** [LINK-1] Whether two members are neighbours. Without `other`: whether `site` is ours. */
export function isNear(knowing: Knowing, site: SiteName, other = knowing.self.site): boolean {
  const { view } = knowing
  return (
    isMesh(knowing) ||
    areNeighbors(placeOf(view, site), placeOf(view, other), rosterOf(view).length)
  )
}

/** All sites that this one stays linked to, sorted by name. */
export function nearSites(knowing: Knowing): readonly SiteName[] {
  const names = rosterOf(knowing.view)
  return isMesh(knowing) ? names : neighborsOf(names, names.indexOf(knowing.self.site))
}

/** Whether a site is linked, or can be linked as far as we know. */
export function isThere(knowing: Knowing & Pick<Turn, 'now'>, site: SiteName): boolean {
  const { view, self, now } = knowing
  if (site === self.site || view.get('links', site) !== undefined) return true
  if (!view.get('members', site) || isNear(knowing, site)) return false
  return (view.get('unreached', site)?.untilEpochMs ?? 0) <= now
}

/**
 * True when the site is linked. Otherwise a link is begun, if it can be, and `peerCameUp` follows.
 */
export function reach(turn: Turn, site: SiteName): boolean {
  if (isUp(turn, site)) return true
  if (isThere(turn, site)) turn.effects.push({ kind: 'reach', site })
  return false
}

/**
 * [LINK-2] Links again to sites with open work or statements: after a start and in each exchange.
 */
export function reachOpen(turn: Turn): void {
  if (isMesh(turn)) return
  for (const site of openWith(turn)) reach(turn, site)
}

/** [LINK-2] A link has broken, and is made again if something is open with that site. */
export function onPeerDown(turn: Turn, site: SiteName): void {
  if (!isNear(turn, site) && openWith(turn).has(site)) reach(turn, site)
}

export function onPeerUp({ view }: Turn, site: SiteName): void {
  if (view.get('unreached', site)) view.remove('unreached', site)
}

/** [LINK-3] Does not try that site for a time that doubles with each attempt. */
export function onNotReached(turn: Turn, site: SiteName): void {
  const { view, now } = turn
  if (isUp(turn, site) || !view.get('members', site)) return
  const tries = (view.get('unreached', site)?.tries ?? 0) + 1
  const most = workingWith(turn).has(site) ? awayMsMaxWorking : awayMsMax
  const untilEpochMs = now + Math.min(most, awayMsMin * 2 ** Math.min(10, tries - 1))
  view.put('unreached', site, { tries, untilEpochMs, epochMs: now })
}

/** Whether a link to the site has failed lately, so that nobody needs to try again. */
export function wasMissed({ view, now }: Turn, site: SiteName): boolean {
  const missed = view.get('unreached', site)
  return missed !== undefined && now < Math.max(missed.untilEpochMs, missed.epochMs + missedMs)
}

/**
 * [LINK-4] In a new epoch a site begins no work and spends no allocation before the members have
 * closed the old one. So it links to some members of each page only for that.
 */
export function seekClosers(turn: Turn, page: Page): void {
  if (isMesh(turn)) return
  const left = namesOn(turn.view, page).filter(
    (site) => isRecovering(turn.view, site) && !isUp(turn, site) && isThere(turn, site),
  )
  for (const site of left.slice(0, auctionRequestAtOnce)) reach(turn, site)
}

/** Sites with open statements or tranches, or with credit that the config names. */
function openWith(turn: Turn): Set<SiteName> {
  const { view, self } = turn
  const sites = workingWith(turn)
  for (const [peer, { acked }] of view.entries('delivery')) {
    if (lastIssued(view, self.site, peer as SiteName) > acked) sites.add(peer as SiteName)
  }
  for (const site of self.credit.limits.keys()) if (owesCredit(turn, site)) sites.add(site)
  return sites
}

function workingWith({ view }: Turn): Set<SiteName> {
  const sites = new Set<SiteName>()
  for (const [, { host, state }] of view.entries('homeTranches')) {
    if (state.kind !== 'settled') sites.add(host)
  }
  for (const [, { home, phase }] of view.entries('hostTranches')) {
    if (phase !== 'settled') sites.add(home)
  }
  return sites
}

/** Whether the site does not have the credit yet that our config names for it. */
function owesCredit({ view, self }: Turn, site: SiteName): boolean {
  const wanted = self.credit.limits.get(site)
  if (wanted === undefined || view.get('ledgerFrozen', site)) return false
  if (view.get('departed', site)) return false
  return wanted !== (view.get('ledgerCredits', `${self.site}>${site}`)?.limit ?? 0n)
}
