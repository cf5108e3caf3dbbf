// Finds the sites that could take a job after an upgrade, or if they could record.

import type { SiteName } from '../../base/ids.ts'
import { recordGapOf, type HostGap } from '../../rules/market/host-gaps.ts'
import { isBuyerOnly } from '../../rules/market/offer.ts'
import { protocolGaps } from '../links/protocols.ts'
import type { ConstrainedJob } from '../model/current-job.ts'
import type { Turn } from '../model/turn.ts'
import { isAllowed, isExportAllowed } from './shortlist.ts'

type SiteGap = HostGap & { readonly site: SiteName }

/** [ANNOUNCE-21] Returns the allowed sites that have another protocol number, or cannot record. */
export function gapsOfHosts(turn: Turn, document: ConstrainedJob): SiteGap[] {
  const outdated = protocolGaps(turn).map(({ site, detail, isNewer, version }): SiteGap => {
    const neededVersion = isNewer ? version : turn.self.version
    return {
      site,
      reason: 'outdated',
      detail,
      ...(neededVersion !== undefined && { neededVersion }),
    }
  })
  return [...outdated, ...unrecorded(turn, document)].filter(
    ({ site }) => isAllowed(turn, document, site) && isExportAllowed(turn, document, site),
  )
}

/** Omits the sites that are too small anyway. */
function unrecorded({ view, self, now }: Turn, document: ConstrainedJob): SiteGap[] {
  const { cores, memory_mib, walltime_seconds, chunks } = document
  const size = chunks?.[0] ?? { cores, memory_mib }
  return [...view.entries('offers')].flatMap(([, { offer, expiresEpochMs }]) => {
    if (offer.site === self.site || isBuyerOnly(offer) || expiresEpochMs <= now) return []
    const gap = recordGapOf(document, offer)
    const fits =
      size.cores <= (offer.cores_per_task_max || offer.cores_total) &&
      size.memory_mib <= (offer.memory_mib_per_task_max || offer.memory_mib_total) &&
      walltime_seconds <= (offer.walltime_seconds_max || walltime_seconds)
    return gap && fits ? { site: offer.site, ...gap } : []
  })
}
