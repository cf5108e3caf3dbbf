// Builds the view of what a job's finished tasks used and were charged, with the request to use
// next time.

import { adviceFor } from '../../../protocol/accounting/efficiency/advice.ts'
import type { ChargeRow, JobUsage, UsageAdvice } from '../../../protocol/api/jobs.ts'
import { adviceLine } from '../../../protocol/api/text/usage-text.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { mulDivDown } from '../../../protocol/base/units.ts'
import { tallyProfile } from '../../../protocol/machine/home/archive/usage-profile.ts'
import { documentNow } from '../../../protocol/machine/model/current-job.ts'
import type { HomeContract, Job } from '../../../protocol/machine/model/home-records.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { addUsage, noUsage } from '../../../protocol/rules/jobs/run.ts'
import { storable } from '../../../protocol/rules/jobs/usage/usage-summary.ts'
import {
  directiveLines,
  optionsText,
  type RequestChange,
} from '../../../protocol/scripts/options/request-directives.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { overviewOf } from './overview.ts'

/** Returns undefined until a task has run to its end. */
export function jobUsage(tables: Tables, job: Job, document: JobDocument): JobUsage | undefined {
  const profile =
    overviewOf(tables)?.profileOf(job.id) ?? tallyProfile(viewOf(tables), job.id).profile()
  const { finished, outOfMemory, timedOut, elapsedMsTotal } = profile
  if (finished.tasks === 0) return undefined
  // A rented machine is expected to be idle at times and to reach its walltime.
  if (job.rental) return { finished }
  const { verdict, change } = adviceFor(document, profile, {
    tasks: job.total,
    cancelled: job.cancelled,
    isFinished: job.state.kind === 'ended',
  })
  const advice = change && {
    ...change,
    options: optionsText(change),
    directives: directiveLines(change, document),
    ...(verdict === 'oversized' &&
      change.memoryMib && { savings: savingsOf(tables, job, document, change, elapsedMsTotal) }),
  }
  return {
    finished,
    ...(outOfMemory > 0 && { outOfMemory }),
    ...(timedOut > 0 && { timedOut }),
    verdict,
    ...(advice && { advice }),
  }
}

/** Returns `adviceLine` of a finished job, for its notification. */
export function adviceLineOf(tables: Tables, id: JobId): string {
  const [job, document] = [get(tables, 'jobs', id), documentNow(viewOf(tables), id)]
  const usage = job?.state.kind === 'ended' && document && jobUsage(tables, job, document)
  if (!usage) return ''
  const { cores, gpus = 0, memory_mib: memoryMib, walltime_seconds: walltimeSeconds } = document
  return adviceLine({ cores, gpus, memoryMib, walltimeSeconds, usage })
}

/** Returns no rows for free work, and for a contract without stored prices. */
export function chargesOf(
  tables: Tables,
  { prices, charged = noUsage, tranches, allocated, committed, ceded }: HomeContract,
  { cores, gpus = 0 }: JobDocument,
): ChargeRow[] {
  if (!prices || ceded === committed) return []
  const usage = tranches
    .map((id) => get(tables, 'homeTranches', id)?.reported ?? noUsage)
    .reduce(addUsage, charged)
  if (usage.tasks === 0 && tranches.length === 0) return []
  const charge = (item: ChargeRow['item'], count: number, per = 1): ChargeRow => ({
    item,
    quantity: storable(Math.round(count / per)),
    price: String(prices[item]),
    amount: String(
      mulDivDown(prices[item], BigInt(count), BigInt(item === 'task' ? 1 : 3_600 * per)),
    ),
  })
  return [
    charge('task', usage.tasks),
    charge('core_hour', usage.core_s),
    charge('gib_hour', usage.gib_s),
    ...(gpus > 0 ? [charge('gpu_hour', usage.core_s * gpus, allocated?.cores ?? cores)] : []),
  ]
}

function savingsOf(
  tables: Tables,
  job: Job,
  document: JobDocument,
  change: RequestChange,
  elapsedMsTotal: number,
): NonNullable<UsageAdvice['savings']> {
  const cores = document.cores - (change.cores ?? document.cores)
  const mib = document.memory_mib - (change.memoryMib ?? document.memory_mib)
  const charges = job.contracts
    .flatMap((id) => get(tables, 'homeContracts', id) ?? [])
    .flatMap((contract) => chargesOf(tables, contract, document))
  const costOf = (item?: ChargeRow['item']): bigint =>
    charges.reduce((sum, row) => (item && row.item !== item ? sum : sum + BigInt(row.amount)), 0n)
  const saved =
    mulDivDown(costOf('core_hour'), BigInt(cores), BigInt(document.cores)) +
    mulDivDown(costOf('gib_hour'), BigInt(mib), BigInt(document.memory_mib))
  // After a refund or a reduced claim, the job has paid less than its calculated cost.
  const payable = job.spent + job.reserved - (job.refunded ?? 0n)
  const paid = payable > 0n ? payable : 0n
  return {
    amount: String(paid < costOf() ? mulDivDown(saved, paid, costOf()) : saved),
    coreSeconds: storable(Math.floor((elapsedMsTotal * cores) / 1_000)),
    gibSeconds: storable(Math.floor((elapsedMsTotal * mib) / 1_024_000)),
  }
}
