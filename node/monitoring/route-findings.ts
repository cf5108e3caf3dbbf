// The health check for members that are running but cannot be reached by any route.

import { type Finding } from '../../protocol/api/health.ts'
import type { PeerRow } from '../../protocol/api/jobs.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { sorted } from '../loop/tables.ts'
import { unreachableOf } from '../views/site/routes.ts'
import type { HealthFacts } from './health-facts.ts'

/** Long enough for a dial by every route. */
const unlinkedMsMax = 15_000

export function checkRoutes(
  facts: HealthFacts & { readonly peers: readonly PeerRow[] },
): Omit<Finding, 'check' | 'severity'> | undefined {
  const found = facts.peers.flatMap((row) => {
    const site = row.site as SiteName
    const downMs = facts.unlinkedMs?.(site) ?? 0
    if (row.state !== 'down' || row.closed || downMs < unlinkedMsMax) return []
    const why = unreachableOf(facts, site, { ...facts.routeTo?.(site), downMs })
    return why ? [{ site, why, downMs }] : []
  })
  const [first] = found
  if (!first) return undefined
  const others = found.length > 1 ? ` (+${found.length - 1})` : ''
  return {
    text: `no route to ${first.site}${others}: ${first.why.text}`,
    todo: 'gridnode sites peers --addresses',
    count: found.length,
    sinceEpochMs: Math.round(facts.now - first.downMs),
  }
}

export function checkTwoCopies({
  tables,
  runsTwice = () => false,
}: HealthFacts): Pick<Finding, 'text' | 'todo' | 'count'> | undefined {
  const sites = sorted(tables, 'members').flatMap(([, { site }]) => (runsTwice(site) ? site : []))
  if (sites.length === 0) return undefined
  return {
    text: `two processes are connecting alternately with the key of ${sites.join(', ')}`,
    todo: "ask that site's administrator to stop the copy of its data directory",
    count: sites.length,
  }
}
