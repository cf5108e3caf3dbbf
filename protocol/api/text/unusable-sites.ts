// Describes the sites that a waiting job cannot use, for `status`, `why` and the console.

import { gapAdvice } from '../../rules/market/host-gaps.ts'
import type { JobDetail } from '../jobs.ts'

export const unusableSitesMax = 16

/** Returns one sentence with its remedy for each site. */
export function unusableSiteTexts({
  unusableSites = [],
}: Pick<JobDetail, 'unusableSites'>): string[] {
  return unusableSites.map((row) => `${row.detail}; ${gapAdvice(row)}`)
}
