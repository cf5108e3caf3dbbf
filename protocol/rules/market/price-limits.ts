// Compares the prices of a bid with the maximum prices that a job's owner has set.

import {
  clampMicrocredits,
  formatCredits,
  mulDivUp,
  zeroMicrocredits,
  type Microcredits,
} from '../../base/units.ts'
import type { Ceilings } from '../jobs/constraints.ts'
import type { Rates } from '../ledger/tariff.ts'
import { coresAndGpus, type PricedTask, type PriceRow } from './prices.ts'

type Category = keyof Ceilings
export type BidPrices = { readonly [category in Category]-?: Microcredits }

const unitTexts: Readonly<Record<Category, string>> = {
  task: 'per task',
  core_hour: 'per core-hour',
  gib_hour: 'per GiB-hour',
  gpu_hour: 'per GPU-hour',
}

/**
 * [AWARD-7] Returns a bid's prices: rate times factor. The GPU-hour price is derived from the
 * excess of the bid's core-hour rate over that of the same price list row without GPUs.
 */
export function bidPricesOf(
  rates: Rates,
  factorPermille: number,
  row: PriceRow | undefined,
  task: Pick<PricedTask, 'cores' | 'gpus'>,
): BidPrices {
  const { core_hour, gpu_hour } = row
    ? coresAndGpus(rates.core_hour, row, task)
    : { core_hour: rates.core_hour, gpu_hour: zeroMicrocredits }
  const scaled = (rate: Microcredits): Microcredits =>
    clampMicrocredits(mulDivUp(rate, BigInt(factorPermille), 1_000n))
  return {
    task: scaled(rates.task),
    core_hour: scaled(core_hour),
    gib_hour: scaled(rates.gib_hour),
    gpu_hour: scaled(gpu_hour),
  }
}

/** [AWARD-7] Describes the first price above its limit, as in `charges 2.40 per core-hour`. */
export function tooExpensive(atMost: Ceilings, prices: BidPrices): string | undefined {
  const above = (Object.keys(unitTexts) as Category[]).find(
    (category) => prices[category] > (atMost[category] ?? prices[category]),
  )
  if (above === undefined) return undefined
  return `charges ${formatCredits(prices[above]).replace(' cr', '')} ${unitTexts[above]}`
}
