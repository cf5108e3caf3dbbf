// Holds what a bid asks against the ceilings that a job's owner has set for it.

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

export type Category = keyof Ceilings
export type Asked = { readonly [category in Category]-?: Microcredits }

const words: Readonly<Record<Category, string>> = {
  task: 'a task',
  core_hour: 'a core-hour',
  gib_hour: 'a GiB-hour',
  gpu_hour: 'a GPU-hour',
}

/**
 * [AWARD-7] What a bid asks, rate times factor. Its GPU-hour is the part of its core-hour above
 * that of the same row of the price list without graphics processors.
 */
export function askedBy(
  rates: Rates,
  factorPermille: number,
  row: PriceRow | undefined,
  task: Pick<PricedTask, 'cores' | 'gpus'>,
): Asked {
  const { core_hour, gpu_hour } = row
    ? coresAndGpus(rates.core_hour, row, task)
    : { core_hour: rates.core_hour, gpu_hour: zeroMicrocredits }
  const asked = (rate: Microcredits): Microcredits =>
    clampMicrocredits(mulDivUp(rate, BigInt(factorPermille), 1_000n))
  return {
    task: asked(rates.task),
    core_hour: asked(core_hour),
    gib_hour: asked(rates.gib_hour),
    gpu_hour: asked(gpu_hour),
  }
}

/** [AWARD-7] `asks 2.40 a core-hour`, of the first that is above its ceiling. */
export function tooExpensive(atMost: Ceilings, asked: Asked): string | undefined {
  const above = (Object.keys(words) as Category[]).find(
    (category) => asked[category] > (atMost[category] ?? asked[category]),
  )
  if (above === undefined) return undefined
  return `asks ${formatCredits(asked[above]).replace(' cr', '')} ${words[above]}`
}
