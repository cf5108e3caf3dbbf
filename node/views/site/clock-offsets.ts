// Estimates how far this machine's clock is from those of other sites. Their signed offers say when
// they were made, and we know when they arrived.

import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { get, sorted } from '../../loop/tables.ts'

export interface ClockOffset {
  readonly site: SiteName
  /** Positive: our clock is ahead of theirs. */
  readonly aheadMs: number
}

/** Only for linked sites, which send an offer as soon as it is made. */
export function clockOffsets(tables: Tables, own: SiteName): ClockOffset[] {
  return sorted(tables, 'links').flatMap(([name]): ClockOffset[] => {
    const site = name as SiteName
    const kept = site === own ? undefined : get(tables, 'offers', site)
    if (!kept) return []
    const ageMs = kept.receivedEpochMs - kept.offer.at
    // A new connection brings the last offer, which may be a quarter of its validity old.
    const oldMs = (kept.offer.valid_seconds * 1000) / 4
    return [{ site, aheadMs: ageMs > 0 ? Math.max(0, ageMs - oldMs) : ageMs }]
  })
}
