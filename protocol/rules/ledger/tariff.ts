// Computes prices: the amount for a usage, and the most that tasks can cost. Invariants: a charge
// is rounded down, so the payer gains the fraction, and a cap is rounded up. The price of any usage
// within a cap's resources is at most that cap.

import {
  microcredits,
  microcreditsMax,
  mulDivDown,
  mulDivUp,
  type Microcredits,
} from '../../base/units.ts'
import type { TariffFields, Usage } from './statement.ts'

export type Rates = Pick<TariffFields, 'task' | 'core_hour' | 'gib_hour'>

/** The most that tasks may use. Cores and memory are for each task. */
export interface Resources {
  readonly tasks: number
  readonly cores: number
  readonly memoryMib: number
  readonly walltimeSeconds: number
}

const secondsPerHour = 3_600n
const mibPerGib = 1_024n
const permille = 1_000n

/** The price of a usage: (rates × usage) × factor, rounded down once; at most 2^63 - 1. */
export function price(rates: Rates, factorPermille: number, usage: Usage): Microcredits {
  const hourly =
    rates.task * BigInt(usage.tasks) * secondsPerHour +
    rates.core_hour * BigInt(usage.core_s) +
    rates.gib_hour * BigInt(usage.gib_s)
  return bounded(mulDivDown(hourly, BigInt(factorPermille), secondsPerHour * permille))
}

/** The most that tasks within `resources` can cost, rounded up; at most 2^63 - 1. */
export function capFor(rates: Rates, factorPermille: number, resources: Resources): Microcredits {
  const tasks = BigInt(resources.tasks)
  const walltime = BigInt(resources.walltimeSeconds)
  const hourly =
    rates.task * tasks * secondsPerHour * mibPerGib +
    rates.core_hour * tasks * BigInt(resources.cores) * walltime * mibPerGib +
    rates.gib_hour * tasks * BigInt(resources.memoryMib) * walltime
  const divisor = secondsPerHour * mibPerGib * permille
  return bounded(mulDivUp(hourly, BigInt(factorPermille), divisor))
}

function bounded(value: bigint): Microcredits {
  return microcredits(value > microcreditsMax ? microcreditsMax : value)
}
