// Decides how many sites an auction round calls. A job of few tasks needs only a choice among the
// best sites, whereas a wide array needs as many sites as it can fill.

import { limits } from '../../base/limits.ts'
import type { Microcredits } from '../../base/units.ts'
import type { JobDocument } from '../jobs/job.ts'
import type { Candidate } from './announce.ts'

interface Demand {
  readonly job: Pick<JobDocument, 'cores' | 'memory_mib' | 'gpus' | 'walltime_seconds'>
  /** Number of tasks that could start now. */
  readonly tasks: number
  readonly budgetLeft: Microcredits
}

/** Estimates from a site's offer how many tasks it can start now, within the home's credit. */
export function freeSlots(job: Demand['job'], { offer, creditLeft, taskCap }: Candidate): number {
  return Math.floor(
    Math.min(
      offer.cores_free / job.cores,
      offer.memory_mib_free / job.memory_mib,
      job.gpus ? (offer.gpus_free ?? 0) / job.gpus : Infinity,
      creditLeft === undefined ? Infinity : tasksCovered(creditLeft, taskCap),
    ),
  )
}

/**
 * [ANNOUNCE-19] Returns the first `shortlist` of the `ranked` sites, followed by further sites with
 * free slots until every task has one.
 */
export function sitesToFill(
  ranked: readonly Candidate[],
  shortlist: number,
  { job, tasks, budgetLeft }: Demand,
): Candidate[] {
  const called: Candidate[] = []
  const sitesMax = Math.max(shortlist, Math.min(tasks, limits.sitesPerRound))
  let [tasksLeft, budget, transferSeconds] = [tasks, budgetLeft as bigint, 0]
  for (const site of ranked) {
    if (called.length >= sitesMax) break
    const slots = Math.min(tasksLeft, freeSlots(job, site), tasksCovered(budget, site.taskCap))
    if (called.length >= shortlist) {
      // Concurrent transfers share the home's connection, so their times add up.
      const seconds = transferSeconds + (site.transferSeconds ?? 0)
      if (slots === 0 || seconds > job.walltime_seconds) continue
      transferSeconds = seconds
    }
    called.push(site)
    tasksLeft -= slots
    budget -= site.taskCap * BigInt(slots)
  }
  return called
}

function tasksCovered(amount: bigint, taskCap: Microcredits): number {
  return taskCap === 0n ? Infinity : Number(amount / taskCap)
}
