// Estimates the offset of this machine's clock from those of other sites, by comparing the
// timestamps of their signed offers with the arrival times.

import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { get, sorted } from '../../loop/tables.ts'

interface ClockOffset {
  readonly site: SiteName
  /** Positive if the local clock is ahead. */
  readonly aheadMs: number
}

/** Covers only linked sites, which send an offer as soon as they create it. */
export function clockOffsets(tables: Tables, own: SiteName): ClockOffset[] {
  return sorted(tables, 'links').flatMap(([name]): ClockOffset[] => {
    const site = name as SiteName
    const stored = site === own ? undefined : get(tables, 'offers', site)
    if (!stored) return []
    const ageMs = stored.receivedEpochMs - stored.offer.at
    // A new connection delivers the last offer, whose age may be up to a quarter of its validity.
    const oldMs = (stored.offer.valid_seconds * 1000) / 4
    return [{ site, aheadMs: ageMs > 0 ? Math.max(0, ageMs - oldMs) : ageMs }]
  })
}
