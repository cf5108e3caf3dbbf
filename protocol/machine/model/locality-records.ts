// Defines the records by which a home knows which inputs each site has, and how fast it fetches the
// others [PLACE-1] [PLACE-2].

import type { JobPieces } from '../../rules/market/locality/pieces.ts'
import type { Staged } from '../../rules/market/locality/staged.ts'
import type { ByOrigin } from '../../rules/market/locality/transfer.ts'

export interface RateSample {
  /** The tranche or contract that was measured, so that a repeated report is counted once. */
  readonly of: string
  readonly bytesPerMs: number
}

export type SiteRates = ByOrigin<readonly RateSample[]>

export interface LocalityTables {
  /** By job. Absent if the inputs are small. */
  jobPieces: JobPieces
  /** By `site/piece`: when the site was last known to use the piece. */
  sitePieces: { readonly epochMs: number }
  /** By site: the latest samples, oldest first. */
  siteRates: SiteRates
  /** Volatile. By job, then by tranche: the progress of the tranches that are being staged. */
  stagings: Readonly<Record<string, Staged>>
}
