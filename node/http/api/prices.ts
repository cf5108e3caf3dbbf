// Types of the local API for price lists. Amounts are microcredits as texts.

import type { PriceTerms } from '../../../protocol/accounting/price-list.ts'
import type { OffsetChange } from '../../../protocol/rules/jobs/hours.ts'

export interface PriceRowResponse extends PriceTerms {
  readonly name: string
  /** Such as `mon-fri 18:00-08:00`; empty: always. */
  readonly hours: readonly string[]
  readonly task: string
  readonly coreHour: string
  readonly gibHour: string
  readonly gpuHour: string
  /** So many thousandths of that when the site is full. */
  readonly factorPermilleMax: number
}

export interface PricesResponse {
  readonly site: string
  readonly own: boolean
  readonly epochMs: number
  /** East of Greenwich, at present. Left out by an older site, which has no list. */
  readonly offsetMinutes?: number
  /** Such as `Europe/Berlin`; absent: the offset is fixed. */
  readonly timeZone?: string
  /** The next changes of the offset. */
  readonly offsetChanges?: readonly OffsetChange[]
  /** What a small task pays now: of this site, or at this site one of others. */
  readonly now: {
    readonly row: string
    readonly coreHour: string
    /** That, with the factor for the load. */
    readonly askedCoreHour: string
    readonly factorPermille: number
    /** The site's bidding program has set the factor, not its load. */
    readonly factorByProgram?: true
  }
  /** When jobs of other sites may run there, now or next, and on how many cores. */
  readonly guests?: {
    readonly fromEpochMs: number
    readonly untilEpochMs?: number
    readonly cores?: number
  }
  /** Of this site only: why its scheduler gives less than was set up, such as a queue of a row. */
  readonly reasons?: readonly string[]
  /** The first that matches counts; the last one is for all else. */
  readonly rows: readonly PriceRowResponse[]
}
