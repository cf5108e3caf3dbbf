// Finds the sites that could take a job if they upgraded, or could record.

import { hostGapOf, type HostGap } from '../../rules/market/host-versions.ts'
import { isBuyerOnly } from '../../rules/market/offer.ts'
import type { ConstrainedJob } from '../model/current-job.ts'
import type { Turn } from '../model/turn.ts'
import { isAllowed } from './obstacle.ts'
import { candidateOf } from './shortlist.ts'

/** [ANNOUNCE-21] Returns the allowed sites that are large enough, but too old or unable to record. */
export function gapsOfHosts(
  turn: Turn,
  document: ConstrainedJob,
  isSibling: boolean,
): (HostGap & { readonly site: string })[] {
  return [...turn.view.entries('offers')].flatMap(([site, cached]) => {
    const isHost = site !== turn.self.site && !isBuyerOnly(cached.offer)
    if (!isHost || cached.expiresEpochMs <= turn.now || !isAllowed(turn, document, site)) return []
    const candidate = candidateOf(turn, document, cached)
    const gap = candidate.mayGo && hostGapOf({ ...candidate, job: document, isSibling })
    // What an outdated site lacks would hide its size.
    const { cores, memory_mib, walltime_seconds, chunks } = document
    const size = chunks?.[0] ?? { cores, memory_mib }
    const { offer } = candidate
    const fits =
      size.cores <= (offer.cores_per_task_max || offer.cores_total) &&
      size.memory_mib <= (offer.memory_mib_per_task_max || offer.memory_mib_total) &&
      walltime_seconds <= (offer.walltime_seconds_max || walltime_seconds)
    return gap && fits ? { site, ...gap } : []
  })
}
