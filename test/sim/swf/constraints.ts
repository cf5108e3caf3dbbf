// Assigns constraints to the users of a workload: some pay any price, some only a low price, and
// some can wait. The logs lack this information, so each job's position modulo four selects a type
// of user.

import { microcredits, zeroMicrocredits, type Microcredits } from '../../../protocol/base/units.ts'
import { capFor } from '../../../protocol/rules/ledger/tariff.ts'
import { flatCoreHour } from '../actors/strategies.ts'
import type { TraceJob } from './workload.ts'

export const anyPrice = microcredits(1_000_000_000_000_000n)
const flatRates = { task: zeroMicrocredits, core_hour: flatCoreHour, gib_hour: zeroMicrocredits }
const noHurryMs = 12 * 3_600_000

/**
 * Of every four users, two pay any price, one at most the flat price, and one at most three
 * quarters of it. Jobs at the home are free.
 */
export function thrifty(job: TraceJob, at: number): TraceJob {
  const payPermille = [undefined, undefined, 1_000, 750][at % 4]
  return payPermille === undefined ? job : { ...job, payPermille }
}

/**
 * Every second user has a deadline twelve hours beyond the job's run time, and wants the lowest
 * price.
 */
export function withDeadline(job: TraceJob, at: number): TraceJob {
  const { submitMs, walltimeSeconds } = job
  return at % 2 === 0 ? job : { ...job, deadlineMs: submitMs + walltimeSeconds * 1_000 + noHurryMs }
}

export function budgetOf(job: TraceJob): Microcredits {
  const { payPermille, cores, walltimeSeconds, tasks = 1 } = job
  if (payPermille === undefined) return anyPrice
  const flat = capFor(flatRates, 1_000, { tasks, cores, walltimeSeconds, memoryMib: 0 })
  return microcredits((flat * BigInt(payPermille)) / 1_000n)
}
