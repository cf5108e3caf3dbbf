// Describes the route to a member, or why there is none, for `peers` and `health`.

import type { PeerRow } from '../../../protocol/api/jobs.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { LinkContext } from '../../../protocol/machine/links/reach.ts'
import { whyUnreachable } from '../../../protocol/machine/links/routes.ts'
import { get, viewOf } from '../../loop/tables.ts'
import type { Network, RouteStatus } from '../../net/interface.ts'

interface RouteFacts {
  readonly tables: Tables
  readonly self: LinkContext['self']
  readonly now: number
}

export function routeFields(
  facts: RouteFacts,
  row: PeerRow,
  network: Pick<Network, 'routeTo' | 'unlinkedMs' | 'wasLinked'>,
): Pick<PeerRow, 'route' | 'via' | 'url' | 'relay' | 'unreachable' | 'disconnectedSeconds'> {
  const site = row.site as SiteName
  const { url, relay } = get(facts.tables, 'members', site) ?? {}
  const route = network.routeTo(site)
  const unreachable =
    row.state === 'down' &&
    unreachableOf(facts, site, { ...route, downMs: network.unlinkedMs(site) })
  return {
    ...(route.kind && { route: route.kind }),
    ...(route.via && { via: route.via }),
    ...(url && { url }),
    ...(relay && { relay }),
    ...(unreachable && { unreachable }),
    ...(row.state !== 'up' &&
      network.wasLinked(site) && {
        disconnectedSeconds: Math.floor(network.unlinkedMs(site) / 1_000),
      }),
  }
}

/** Explains a missing link. Returns undefined if the site may just have stopped. */
export function unreachableOf(
  { tables, self, now }: RouteFacts,
  site: SiteName,
  { failure, downMs }: RouteStatus & { readonly downMs: number },
): PeerRow['unreachable'] {
  if (failure && failure.code !== 'relay') return { code: failure.code, text: failure.message }
  const stored = get(tables, 'offers', site)
  const isRunning = stored && stored.expiresEpochMs > now && stored.offer.at > now - downMs
  const why = isRunning && whyUnreachable({ view: viewOf(tables), self }, site)
  if (!why) return undefined
  return { code: 'unreachable', text: failure ? `${why} (${failure.message})` : why }
}
