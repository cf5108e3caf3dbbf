// Response types of the local API for price lists. Amounts are microcredits as decimal strings.

import type { PriceTerms } from '../../../protocol/accounting/price-list.ts'
import type { OffsetChange } from '../../../protocol/rules/jobs/hours.ts'

export interface PriceRowResponse extends PriceTerms {
  readonly name: string
  /** Hours in which the prices apply, such as `mon-fri 18:00-08:00`. Empty means always. */
  readonly hours: readonly string[]
  readonly task: string
  readonly coreHour: string
  readonly gibHour: string
  readonly gpuHour: string
  /** Price factor at full load, in thousandths. */
  readonly factorPermilleMax: number
}

export interface PricesResponse {
  readonly site: string
  readonly own: boolean
  readonly epochMs: number
  /** Current offset east of UTC. Absent for an older site, which has no price list. */
  readonly offsetMinutes?: number
  /** Time zone, such as `Europe/Berlin`. Absent if the offset is fixed. */
  readonly timeZone?: string
  /** Upcoming changes of the offset. */
  readonly offsetChanges?: readonly OffsetChange[]
  /** Current price for a small task from this site. In this site's own list, for a guest task. */
  readonly now: {
    readonly row: string
    readonly coreHour: string
    /** `coreHour` multiplied by the load factor. */
    readonly askedCoreHour: string
    readonly factorPermille: number
    /** The factor was set by the site's pricing program, not by its load. */
    readonly factorByProgram?: true
  }
  /** The current or next period in which guest jobs may run there, and their core limit. */
  readonly guests?: {
    readonly fromEpochMs: number
    readonly untilEpochMs?: number
    readonly cores?: number
  }
  /**
   * Only for this site: why its scheduler provides less than configured, such as a problem with a
   * row's queue.
   */
  readonly reasons?: readonly string[]
  /** The first matching row applies. The last row is the fallback. */
  readonly rows: readonly PriceRowResponse[]
}
