// Defines the terms on which a simulated site offers rentals, interruptible capacity and accounts.

import { microcredits } from '../../../protocol/base/units.ts'
import type { Self } from '../../../protocol/machine/model/tables.ts'
import type { PriceRow } from '../../../protocol/rules/market/prices.ts'
import type { SiteProfile } from '../profile.ts'

const rowDefaults = {
  task: microcredits(0n),
  gpu_hour: microcredits(0n),
  factor_permille_max: 1_000,
}

/** The only row without a price for memory, by which the checks recognize it. */
export const spareRow: PriceRow = {
  ...rowDefaults,
  name: 'spare',
  for: 'interruptible',
  notice_s: 10,
  core_hour: microcredits(30_000n),
  gib_hour: microcredits(0n),
}

export const rentRow: PriceRow = {
  ...rowDefaults,
  name: 'rent',
  for: 'rentals',
  core_hour: microcredits(2_000_000n),
  gib_hour: microcredits(2_000n),
}

/** Returns the `[rentals]` settings and the price rows of a site. */
export function termsOf({
  rentals,
  sellsSpare,
}: Pick<SiteProfile, 'rentals' | 'sellsSpare'>): Pick<Self, 'rentals' | 'prices'> {
  const rows = [
    ...(sellsSpare ? [spareRow] : []),
    ...(rentals && rentals.cores % 2 === 0 ? [rentRow] : []),
  ]
  return {
    ...(rentals && { rentals }),
    ...(rows.length > 0 && { prices: { offset_minutes: 0, rows } }),
  }
}

/** Returns the settings of a site that runs all jobs under a pool of accounts. */
export function poolOf(size: number): Pick<Self, 'accounts'> {
  return {
    accounts: {
      map: [{ home: '*', user: '*', project: '*', account: 'pool' }],
      pool: Array.from({ length: size }, (_, at) => `g${at + 1}`),
      export: [{ user: '*', project: '*', site: '*' }],
    },
  }
}
