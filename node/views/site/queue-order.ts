// Computes the order in which the home serves its pending jobs [QUEUE-6], and one job's position
// and priority in it.
//
// Invariant: the order is reused for a time in proportion to its length, so the share of CPU time
// spent on sorting depends neither on the number of jobs nor on the number of requests.

import type { Scheduling } from '../../../protocol/api/jobs.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { rangesValues, takeRanges } from '../../../protocol/base/ranges.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import {
  compareRanks,
  inOrder,
  priorityInputsOf,
  ranker,
  type Ordering,
  type Rank,
} from '../../../protocol/machine/home/queue/priority.ts'
import { isSlow } from '../../../protocol/machine/home/users/allowances.ts'
import { documentNow } from '../../../protocol/machine/model/current-job.ts'
import type { Job } from '../../../protocol/machine/model/home-records.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { partitionPoint } from '../partition-point.ts'

export interface QueueSource {
  readonly tables: Tables
  readonly self: Ordering['self']
}

interface Order extends Ordering {
  readonly ranks: readonly Rank[]
  /** Indexes into `ranks`. */
  readonly indexes: ReadonlyMap<JobId, number>
  rank(job: Job): Rank
}

const orders = new WeakMap<Tables, Order>()
/** Ranking reads every pending job, and the recent usage of every user and project. */
const reuseMsPerRecord = 0.5
const reuseMsMax = 60_000
/** The order is also recomputed once the number of pending jobs has changed by this fraction. */
const driftMax = 1 / 16
/** Recalled tasks have lower numbers than those that were never placed. */
const tasksSearchedMax = 64
const urgentPriority = 1_000_000_000

export function pendingCount(tables: Tables): number {
  return tables.get('pendingJobs')?.size ?? 0
}

/** Returns the ranks of the first `max` pending jobs. */
export function firstPending(source: QueueSource, now: number, max: number): Rank[] {
  const { tables } = source
  const found: Rank[] = []
  for (const rank of orderOf(source, now).ranks) {
    if (found.length === max) break
    const { id } = rank.job
    if (get(tables, 'pendingJobs', id)) found.push({ ...rank, job: get(tables, 'jobs', id)! })
  }
  return found
}

/** Returns no field for a job that has no eligible task at the home. */
export function schedulingOf(
  source: QueueSource,
  job: Job,
  now: number,
): { readonly scheduling?: Scheduling } {
  const { tables } = source
  if (!get(tables, 'pendingJobs', job.id)) return {}
  const order = orderOf(source, now)
  const { tier, points, parts, urgentEpochMs } = rankIn(order, job)
  const pendingJobs = pendingCount(tables)
  const index = order.indexes.get(job.id) ?? countBefore(order.ranks, order.rank(job))
  const recalled = firstRecalled(tables, job)
  return {
    scheduling: {
      position: Math.min(index + 1, pendingJobs),
      pendingJobs,
      ...(parts && { points, parts }),
      ...(tier > 0 && { isUrgent: true }),
      ...(tier === 0 && urgentEpochMs !== undefined && { urgentEpochMs }),
      ...(tier < 0 && { isOverAllowance: true }),
      ...(recalled && { recalled }),
    },
  }
}

/**
 * Returns a positive integer that sorts like the job's rank, as the priority of Slurm does. Returns
 * undefined for a finished job, and if the site has no priorities.
 */
export function effectivePriority(source: QueueSource, job: Job, now: number): number | undefined {
  const { queues } = source.self
  if (!queues || job.state.kind === 'ended') return undefined
  const { tier, points } = rankIn(orderOf(source, now), job)
  // Without any bonus, a job with the full fair-share penalty has the value of its `--priority`.
  const value = Math.max(2, points + 1_024 + queues.fairPoints)
  return tier < 0 ? 1 : tier * urgentPriority + value
}

function rankIn({ ranks, indexes, rank }: Order, job: Job): Rank {
  return ranks[indexes.get(job.id) ?? -1] ?? rank(job)
}

function orderOf({ tables, self }: QueueSource, now: number): Order {
  const known = orders.get(tables)
  if (known && known.self.queues === self.queues && known.self.people === self.people) {
    const { length } = known.ranks
    const records = length + (tables.get('used')?.size ?? 0)
    const isRecent = Math.abs(now - known.now) <= Math.min(reuseMsMax, records * reuseMsPerRecord)
    if (isRecent && Math.abs(pendingCount(tables) - length) <= length * driftMax) return known
  }
  const turn = { view: viewOf(tables), self: { ...self }, now }
  const [byPoints, withAllowance] = [ranker(turn), allowanceTiers(turn)]
  const jobs = [...(tables.get('pendingJobs')?.keys() ?? [])].map((id) => get(tables, 'jobs', id)!)
  const ranks = inOrder(turn, jobs).map(withAllowance).sort(compareRanks)
  const rank = (job: Job): Rank =>
    withAllowance(byPoints(job, priorityInputsOf(turn, documentNow(turn.view, job.id)!)))
  const order = { ...turn, ranks, rank, indexes: new Map(ranks.map(({ job }, at) => [job.id, at])) }
  orders.set(tables, order)
  return order
}

/** [ALLOW-6] Like the dispatcher, ranks a job last if its allowance is exhausted. */
function allowanceTiers(turn: Ordering): (ranked: Rank) => Rank {
  const { view } = turn
  const slow = new Map<string, boolean>()
  return (ranked) => {
    const { job } = ranked
    const key = view.get('pendingJobs', job.id)?.jobClass ?? job.id
    const isLast = slow.get(key) ?? isSlow(turn, job)
    slow.set(key, isLast)
    return isLast ? { ...ranked, tier: -1 } : ranked
  }
}

function countBefore(ranks: readonly Rank[], rank: Rank): number {
  return partitionPoint(ranks, (one) => compareRanks(one, rank) < 0)
}

function firstRecalled(tables: Tables, job: Job): Scheduling['recalled'] {
  if (job.contracts.length === 0) return undefined
  for (const task of rangesValues(takeRanges(job.waiting, tasksSearchedMax).taken)) {
    const recalled = get(tables, 'homeTasks', taskKey(job.id, task))?.recalled
    if (recalled) return recalled
  }
  return undefined
}
