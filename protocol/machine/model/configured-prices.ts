// The price list that a site's configuration defines, for its bids and its jobs' default budgets.

import { zeroMicrocredits } from '../../base/units.ts'
import { defaultRowName, type HostPriceRow, type HostPrices } from '../../rules/market/prices.ts'
import type { Self } from './tables.ts'

/** Returns the configured price rows, followed by the default tariff. */
export function priceListOf({
  prices,
  tariff,
}: { readonly prices?: HostPrices | undefined } & Pick<Self, 'tariff'>): HostPrices {
  const otherwise: HostPriceRow = {
    name: defaultRowName,
    task: tariff.task,
    core_hour: tariff.coreHour,
    gib_hour: tariff.gibHour,
    gpu_hour: tariff.gpuHour ?? zeroMicrocredits,
    factor_permille_max: tariff.loadFactorMaxPermille,
  }
  return { offset_minutes: 0, ...prices, rows: [...(prices?.rows ?? []), otherwise] }
}
