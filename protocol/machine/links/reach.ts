// Determines which sites are linked. Links to neighbors are permanent. A link to any other site is
// opened when there is something to send, and closed after a period of inactivity.

import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { View } from '../../base/tables.ts'
import { lastIssued } from '../../rules/ledger/ledger.ts'
import type { CoreTables, Self } from '../model/tables.ts'
import { isUp, type Turn } from '../model/turn.ts'
import { namesOn, rosterIndexOf, rosterOf, type Page } from './directory.ts'
import { areNeighbors, neighborsOf } from './neighbors.ts'
import { isRecovering } from './readiness.ts'

const backoffMsMin = 15_000
const backoffMsMax = 600_000
/** Maximum backoff for sites with work in progress, so that many attempts fit within a lease. */
const backoffMsMaxWorking = 30_000
/** After a failed connection, a site is considered possibly down for this long. */
const missedMs = 300_000
const closersPerPage = 16

export interface LinkContext {
  readonly view: View<CoreTables>
  readonly self: Pick<Self, 'site' | 'linkedToAll'>
}

/** Returns whether every member is linked to every other. */
export function isMesh({ view, self: { linkedToAll = limits.linkedToAll } }: LinkContext): boolean {
  return rosterOf(view).length <= linkedToAll
}

/** [LINK-1] Returns whether two members are neighbors. `other` defaults to this site. */
export function isNear(context: LinkContext, site: SiteName, other = context.self.site): boolean {
  const { view } = context
  return (
    isMesh(context) ||
    areNeighbors(rosterIndexOf(view, site), rosterIndexOf(view, other), rosterOf(view).length)
  )
}

/** Returns all sites that this site stays linked to, sorted by name. */
export function nearSites(context: LinkContext): readonly SiteName[] {
  const names = rosterOf(context.view)
  return isMesh(context) ? names : neighborsOf(names, names.indexOf(context.self.site))
}

/** Returns whether a site is linked or is believed to be reachable. */
export function mayBeReachable(context: LinkContext & Pick<Turn, 'now'>, site: SiteName): boolean {
  const { view, self, now } = context
  if (site === self.site || view.get('links', site) !== undefined) return true
  if (!view.get('members', site) || isNear(context, site)) return false
  return (view.get('unreached', site)?.untilEpochMs ?? 0) <= now
}

/**
 * Returns true if the site is linked. Otherwise starts connecting, if possible; `peerCameUp`
 * follows.
 */
export function reach(turn: Turn, site: SiteName): boolean {
  if (isUp(turn, site)) return true
  if (mayBeReachable(turn, site)) turn.effects.push({ kind: 'reach', site })
  return false
}

/** [LINK-2] Reconnects to sites with open work or statements, at startup and on each exchange. */
export function reachOpen(turn: Turn): void {
  if (isMesh(turn)) return
  for (const site of openWith(turn)) reach(turn, site)
}

/** [LINK-2] Reconnects a broken link if anything is still open with that site. */
export function onPeerDown(turn: Turn, site: SiteName): void {
  if (!isNear(turn, site) && openWith(turn).has(site)) reach(turn, site)
}

export function onPeerUp({ view }: Turn, site: SiteName): void {
  if (view.get('unreached', site)) view.remove('unreached', site)
}

/** [LINK-3] Backs off from an unreachable site for a time that doubles with each attempt. */
export function onNotReached(turn: Turn, site: SiteName): void {
  const { view, now } = turn
  if (isUp(turn, site) || !view.get('members', site)) return
  const tries = (view.get('unreached', site)?.tries ?? 0) + 1
  const maxMs = workingWith(turn).has(site) ? backoffMsMaxWorking : backoffMsMax
  const untilEpochMs = now + Math.min(maxMs, backoffMsMin * 2 ** Math.min(10, tries - 1))
  view.put('unreached', site, { tries, untilEpochMs, epochMs: now })
}

/** Returns whether a connection to the site failed recently, so that no new attempt is needed. */
export function wasMissed({ view, now }: Turn, site: SiteName): boolean {
  const missed = view.get('unreached', site)
  return missed !== undefined && now < Math.max(missed.untilEpochMs, missed.epochMs + missedMs)
}

/**
 * [LINK-4] In a new epoch, a site starts no work and spends no allocation until the members have
 * closed the old one. It therefore connects to some members of each page for that purpose alone.
 */
export function seekClosers(turn: Turn, page: Page): void {
  if (isMesh(turn)) return
  const left = namesOn(turn.view, page).filter(
    (site) => isRecovering(turn.view, site) && !isUp(turn, site) && mayBeReachable(turn, site),
  )
  for (const site of left.slice(0, closersPerPage)) reach(turn, site)
}

/**
 * Returns the sites with open statements or tranches, or with configured credit not yet granted.
 */
function openWith(turn: Turn): Set<SiteName> {
  const { view, self } = turn
  const sites = workingWith(turn)
  for (const [peer, { acked }] of view.entries('delivery')) {
    if (lastIssued(view, self.site, peer as SiteName) > acked) sites.add(peer as SiteName)
  }
  for (const site of self.credit.limits.keys()) if (owesCredit(turn, site)) sites.add(site)
  return sites
}

const isOpenAtHome = ({ state }: CoreTables['homeTranches']): boolean => state.kind !== 'settled'
const isOpenAtHost = ({ phase }: CoreTables['hostTranches']): boolean => phase !== 'settled'

function workingWith({ view }: Turn): Set<SiteName> {
  const sites = new Set<SiteName>()
  for (const { host } of view.where('homeTranches', isOpenAtHome)) sites.add(host)
  for (const { home } of view.where('hostTranches', isOpenAtHost)) sites.add(home)
  return sites
}

/** Returns whether the site has yet to be granted its configured credit limit. */
function owesCredit({ view, self }: Turn, site: SiteName): boolean {
  const configured = self.credit.limits.get(site)
  if (configured === undefined || view.get('ledgerFrozen', site)) return false
  if (view.get('departed', site)) return false
  return configured !== (view.get('ledgerCredits', `${self.site}>${site}`)?.limit ?? 0n)
}
