// Stores the routes that members publish in their offers, and selects this site's relays [RELAY-5].
// Routes are stored with the member, because they are needed before any offer can arrive.

import { sha256Hex } from '../../base/crypto.ts'
import { compareBytes, type SiteName } from '../../base/ids.ts'
import { viaMax, type ClusterOffer, type OfferHeader } from '../../rules/market/offer.ts'
import type { MemberRecord, MemberRoutes } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'
import { rosterOf } from './directory.ts'
import { isNear, type LinkContext } from './reach.ts'

const urlPattern = /^https:\/\/[^\s/?#@]+\/([^\s?#]*\/)?$/

/** Returns the route fields of this site's offer. */
export function offeredRoutes({ view, self }: Turn): Pick<ClusterOffer, 'url' | 'relay' | 'via'> {
  const { url, relay, via } = view.get('members', self.site) ?? {}
  return { ...(url && { url }), ...(relay && { relay: 1 }), ...(via && { via }) }
}

/** Stores the routes of another site's offer. Returns true if they have changed. */
export function rememberRoutes(turn: Turn, { site, url = '', relay, via }: OfferHeader): boolean {
  const wasRelay = turn.view.get('members', site)?.relay === true
  const routes = { url: urlPattern.test(url) ? url : '', relay: relay === 1, via: via ?? [] }
  if (!storeRoutes(turn, site, routes)) return false
  if (wasRelay !== routes.relay) chooseRelays(turn)
  return true
}

/** Stores this site's own routes. Without `network.via`, a hash spreads the sites over the relays. */
export function chooseRelays(turn: Turn): void {
  const { view, self } = turn
  const { url = '', relay = false, via: configured } = self.routes ?? {}
  const isRelay = (site: SiteName): boolean =>
    site !== self.site &&
    view.get('members', site)?.relay === true &&
    view.get('departed', site)?.kind !== 'retired'
  const rankOf = (site: SiteName): string => sha256Hex(`${self.site} ${site}`)
  const relays =
    configured?.filter(isRelay) ??
    rosterOf(view)
      .filter(isRelay)
      .toSorted((a, b) => compareBytes(rankOf(a), rankOf(b)))
  storeRoutes(turn, self.site, { url, relay, via: relays.slice(0, viaMax) })
}

function storeRoutes({ view }: Turn, site: SiteName, next: Required<MemberRoutes>): boolean {
  const member = view.get('members', site)
  if (!member) return false
  const { url = '', relay = false, via = [], ...rest } = member
  if (url === next.url && relay === next.relay && via.join() === next.via.join()) return false
  const record: MemberRecord = {
    ...rest,
    ...(next.url !== '' && { url: next.url }),
    ...(next.relay && { relay: true }),
    ...(next.via.length > 0 && { via: next.via }),
  }
  view.put('members', site, record)
  return true
}

/** Other members also pass on the last offer of a site that has stopped since. */
export function whyNotLinked(context: LinkContext, site: SiteName): string | undefined {
  const why = whyUnreachable(context, site)
  return why && `the site is down; if it is running, ${why}`
}

/** Explains why an unlinked neighbor is unreachable, if it is known to be running. */
export function whyUnreachable(context: LinkContext, site: SiteName): string | undefined {
  const { view, self } = context
  if (!view.get('offers', site)?.isSecondhand || !isNear(context, site)) return undefined
  const [own, other] = [self.site, site].map((one) => view.get('members', one)?.via ?? [])
  return own!.length + other!.length === 0
    ? 'neither site can reach the other, and no member relays: one that both reach can set network.relay'
    : 'neither site can reach the other, directly or through a relay: both must reach one, and allow it in network.via'
}
