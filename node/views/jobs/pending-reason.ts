// Determines what a job waits for now: at the home, or in the queues of its hosts. The dispatcher
// stores a new reason in the job's class, but only in the first jobs of that class [QUEUE-9].

import { compareBytes, type SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { labelOf } from '../../../protocol/machine/home/archive/job-numbers.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import type { QueuedTranche } from '../../../protocol/machine/model/queue-records.ts'
import type { Copy } from '../../../protocol/machine/model/race-records.ts'
import { auctionKey } from '../../../protocol/machine/model/tables.ts'
import { get, viewOf } from '../../loop/tables.ts'

/** Returns the job with the `note` and `wait` of its class, unless its own are newer. */
export function withCurrentReason(tables: Tables, job: Job): Job {
  const jobClass = get(tables, 'jobClasses', get(tables, 'pendingJobs', job.id)?.jobClass ?? '')
  if (!jobClass) return job
  if (get(tables, 'auctions', auctionKey(job.id, job.round))?.closedEpochMs === 0) return job
  const { key, first, why } = jobClass
  // A class has no reason while it places its jobs, oldest first.
  if (!why) {
    if (first === job.id) return job
    const note = `job ${labelOf(viewOf(tables), first)} is ahead in the queue`
    return { ...job, note, wait: { reason: 'priority', jobs: [first] } }
  }
  // A note without a reason reports a later event, such as the return of tasks.
  if (key === job.id && !job.wait) return job
  const { obstacle, ...wait } = why.wait
  if (obstacle?.reason !== 'budget') return { ...job, ...why }
  // The advice for a budget names one job.
  return job.wait?.obstacle?.reason === 'budget' ? job : { ...job, note: why.note, wait }
}

/** Returns the hosts at which tasks of the job wait to start. */
export function queuingHosts(tables: Tables, job: Job): SiteName[] {
  const hosts = queuedTranchesOf(tables, job).map(({ host }) => host)
  const home =
    job.native && (hosts.length === 0 || job.native.ready.length > 0) ? [job.native.site] : []
  const copies = waitingCopies(job).map(({ host }) => host)
  return [...new Set([...home, ...hosts, ...copies])].sort(compareBytes)
}

/** A copy that has the right to run counts as an ordinary queued tranche instead. */
export function waitingCopies({ races = [] }: Job): (Copy & { readonly task: number })[] {
  return races
    .filter(({ stage }) => stage.kind !== 'granted')
    .flatMap(({ task, copies }) => copies.map((copy) => ({ ...copy, task })))
}

export function queuedTranchesOf(tables: Tables, job: Job): QueuedTranche[] {
  return job.contracts
    .flatMap((id) => get(tables, 'homeContracts', id)?.tranches ?? [])
    .flatMap((id) => get(tables, 'queuedTranches', id) ?? [])
}
