// Computes the maximum cost of one task of a job at the given rates.

import type { Microcredits } from '../../../base/units.ts'
import type { JobDocument } from '../../../rules/jobs/job.ts'
import { capFor, type Rates } from '../../../rules/ledger/tariff.ts'
import { perRequestedCore, type Allocated } from '../../../rules/market/allocation-unit.ts'

export function taskCapOf(
  document: JobDocument,
  rates: Rates,
  factor: number,
  allocated?: Allocated,
): Microcredits {
  return capFor(perRequestedCore(rates, { cores: document.cores, allocated }), factor, {
    tasks: 1,
    cores: document.cores,
    memoryMib: document.memory_mib,
    walltimeSeconds: document.walltime_seconds,
  })
}
