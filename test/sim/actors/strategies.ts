// Pricing strategies for market simulations: flat, by load, by time of day, or by a pricing
// program.

import { microcredits, type Microcredits } from '../../../protocol/base/units.ts'
import type { BidderQuery } from '../../../protocol/machine/model/effects.ts'
import type { BidderResponse } from '../../../protocol/machine/model/events.ts'
import type { PriceList, PriceRow } from '../../../protocol/rules/market/prices.ts'

export interface Strategy {
  readonly name: string
  /** The price of a core-hour at an idle site. */
  readonly coreHour: Microcredits
  /** The maximum price under load, in thousandths of the idle price. */
  readonly factorPermilleMax: number
  readonly prices?: PriceList
  readonly bid?: (about: BidderQuery) => BidderResponse
}

/** The price of a core-hour under flat pricing. */
export const flatCoreHour = microcredits(1_000_000n)
const halfCoreHour = microcredits(flatCoreHour / 2n)

export const strategyNames = ['flat', 'load', 'night', 'program'] as const
export type StrategyName = (typeof strategyNames)[number]

/** `offsetMinutes` is the offset of the site's local time from the simulation's time. */
export function strategyOf(name: StrategyName, offsetMinutes = 0): Strategy {
  switch (name) {
    case 'flat':
      return { name, coreHour: flatCoreHour, factorPermilleMax: 1_000 }
    case 'load':
      return { name, coreHour: halfCoreHour, factorPermilleMax: 4_000 }
    case 'night':
      return {
        name,
        coreHour: flatCoreHour,
        factorPermilleMax: 1_000,
        prices: { offset_minutes: offsetMinutes, rows: [night] },
      }
    case 'program':
      return {
        name,
        coreHour: flatCoreHour,
        factorPermilleMax: 2_000,
        bid: bidByUse,
      }
  }
}

const night: PriceRow = {
  name: 'night',
  hours: ['mon-sun 20:00-07:00'],
  task: microcredits(0n),
  core_hour: halfCoreHour,
  gib_hour: microcredits(0n),
  gpu_hour: microcredits(0n),
  factor_permille_max: 1_000,
}

/** Attracts work to an idle site, and keeps long guest jobs off a busy one. */
function bidByUse({ coresFree, coresTotal, walltimeSeconds }: BidderQuery): BidderResponse {
  const usedPermille = 1_000 - Math.floor((1_000 * coresFree) / Math.max(1, coresTotal))
  if (usedPermille > 900 && walltimeSeconds > 12 * 3_600) {
    return { kind: 'refuse', words: 'no long jobs while we are busy' }
  }
  return { kind: 'price', factorPermille: 500 + usedPermille }
}
