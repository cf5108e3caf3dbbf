// Explains the cost of a job as quantity times price, for each site, resource and price.

import type { ChargeRow, ContractRow, JobDetail } from '../../../../protocol/api/jobs.ts'
import {
  formatBytes,
  formatCredits,
  formatDuration,
  mebibyte,
  plural,
} from '../../../../protocol/base/units.ts'

export interface CostTerm {
  readonly key: string
  readonly site: string
  readonly item: string
  readonly calculation: string
  readonly amount: bigint
}

type CostedJob = Pick<
  JobDetail,
  'contracts' | 'native' | 'spent' | 'sites' | 'cores' | 'memoryMib' | 'gpus'
>

/** Smaller differences between the calculation and the payment are due to rounding. */
const roundingMax = 5_000n

export function costTerms(job: CostedJob): readonly CostTerm[] {
  const byPrices = Map.groupBy(
    job.contracts,
    ({ site, charges = [] }) => `${site} ${charges.map(({ price }) => price).join()}`,
  )
  const terms = [...byPrices].flatMap(([key, contracts]) =>
    termsOf(job, contracts).map((term) => ({
      ...term,
      key: `${key} ${term.item}`,
      site: contracts[0]!.site,
    })),
  )
  return [...nativeTerms(job), ...terms]
}

/** The tasks in the home's own scheduler are charged without a contract. */
function nativeTerms({ native, spent, sites, contracts }: CostedJob): CostTerm[] {
  if (!native) return []
  const amount = BigInt(spent) - sum(contracts.map(({ accepted }) => accepted))
  const calculation = "The home's price for its own users, for the tasks in its scheduler"
  return amount > 0n
    ? [{ key: 'native', item: 'All', site: sites[0] ?? '', calculation, amount }]
    : []
}

/** The contracts have the same prices. */
function termsOf(
  { cores, memoryMib, gpus = 0 }: CostedJob,
  contracts: readonly ContractRow[],
): Omit<CostTerm, 'key' | 'site'>[] {
  const byItem = Map.groupBy(
    contracts.flatMap(({ charges = [] }) => charges),
    ({ item }) => item,
  )
  const quantityOf = (item: ChargeRow['item']): number =>
    (byItem.get(item) ?? []).reduce((total, { quantity }) => total + quantity, 0)
  const seconds = quantityOf('core_hour') / cores
  const elapsed =
    seconds < 60 ? `${Number(seconds.toFixed(2))}s` : formatDuration(Math.round(seconds))
  const tasks = quantityOf('task')
  const time = tasks === 0 ? 'elapsed time' : tasks > 1 ? `${elapsed} in total` : elapsed
  const texts = {
    task: ['Tasks', plural(tasks, 'task'), 'task'],
    core_hour: ['Cores', `${plural(cores, 'core')} × ${time}`, 'core-hour'],
    gib_hour: ['Memory', `${formatBytes(memoryMib * mebibyte)} × ${time}`, 'GiB-hour'],
    gpu_hour: ['GPUs', `${plural(gpus, 'GPU')} × ${time}`, 'GPU-hour'],
  } as const
  const terms = [...byItem].map(([name, rows]) => {
    const [item, quantity, unit] = texts[name]
    const calculation = `${quantity} × ${formatCredits(BigInt(rows[0]!.price))} per ${unit}`
    return { item, calculation, amount: sum(rows.map(({ amount }) => amount)) }
  })
  const rest =
    sum(contracts.map(({ accepted }) => accepted)) - sum(terms.map(({ amount }) => amount))
  if (terms.length === 0 && rest > 0n) {
    return [{ item: 'All', calculation: 'The prices were not recorded', amount: rest }]
  }
  const isSettled = contracts.every(({ held }) => held === '0')
  if (!isSettled || (rest < roundingMax && rest > -roundingMax)) return terms
  const calculation = 'The charge was capped at the reserved amount, or settled otherwise'
  return [...terms, { item: 'Adjustment', calculation, amount: rest }]
}

function sum(amounts: readonly (string | bigint)[]): bigint {
  return amounts.reduce<bigint>((total, amount) => total + BigInt(amount), 0n)
}
