// Distributes a job's pending tasks among its hosts according to the task runtime at each host.

import { compareBytes, type ContractId } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { rangesSize, rangesValues } from '../../base/ranges.ts'
import type { TaskReport } from '../../rules/jobs/run.ts'
import { lanesOf, sharesOf, type Lanes } from '../../rules/market/late-binding.ts'
import { unknownWaitSeconds } from '../../rules/market/queue-wait.ts'
import { outboxFull } from '../ledger/delivery.ts'
import { reach } from '../links/reach.ts'
import { whyNoWorkWith } from '../links/readiness.ts'
import type { ExpectedStart, HomeContract, Job } from '../model/home-records.ts'
import { taskKey } from '../model/tables.ts'
import { change, type Turn } from '../model/turn.ts'
import { leftInPlan } from './job-plan.ts'
import { affordable, atOnceLeft, documentOf } from './records.ts'

/**
 * Maximum number of tasks inspected individually. The rest are assumed to be queued at the host.
 */
const inspectedMax = 2_000
const briefMsMax = 60_000

/** Adds the runtime of a completed task to its contract's mean. */
export function noteRan(turn: Turn, id: ContractId, { started_ms, ended_ms }: TaskReport): void {
  const contract = turn.view.get('homeContracts', id)
  const job = contract && turn.view.get('jobNotes', contract.job)
  if (!contract || !job) return
  const walltimeMs = job.document.walltime_seconds * 1000
  const ms = Math.min(walltimeMs, Math.max(1, ended_ms - started_ms))
  const { ran } = contract
  change(turn, 'homeContracts', id, { ran: { tasks: ran.tasks + 1, ms: ran.ms + ms } })
}

export interface Shared {
  readonly contract: HomeContract
  /** Maximum number of pending tasks that the host may receive. */
  readonly share: number
}

/** [AWARD-5] Returns the contracts that can take tasks now, best first by the job's policy. */
export function sharedOut(turn: Turn, job: Job, contracts: readonly HomeContract[]): Shared[] {
  const { policy } = documentOf(turn, job.id)
  const able = contracts.filter((contract) => canTake(turn, contract, job))
  const total = ranSoFar(turn, job)
  const paces = new Map(able.map((one) => [one.id, paceOf(turn, job, one, total)]))
  const pace = ({ id }: HomeContract): number => paces.get(id)!
  const price = ({ taskCap: left }: HomeContract, { taskCap: right }: HomeContract): number =>
    left < right ? -1 : left > right ? 1 : 0
  const cost = (one: HomeContract): bigint => (one.taskCap + 1n) * BigInt(pace(one))
  const byPolicy = (a: HomeContract, b: HomeContract): number => {
    const [time, money] = [pace(a) - pace(b), price(a, b)]
    if (policy === 'cheapest') return money || time
    const both = cost(a) < cost(b) ? -1 : cost(a) > cost(b) ? 1 : 0
    return policy === 'soonest' ? time || money : both || time
  }
  able.sort((a, b) => byPolicy(a, b) || compareBytes(a.host, b.host))
  const waiting = Math.min(rangesSize(job.waiting), atOnceLeft(turn, job))
  if (policy === 'cheapest') return able.map((contract) => ({ contract, share: waiting }))
  const shares = sharesOf(
    waiting,
    able.map((one) => lanesOfContract(turn, one, pace(one))),
  )
  return able.map((contract, at) => ({ contract, share: shares[at]! }))
}

/** No tasks are set aside for a host that cannot take any now. */
export function canTake(turn: Turn, contract: HomeContract, job: Job): boolean {
  const { host, sid } = contract
  if (!reach(turn, host) || outboxFull(turn, host)) return false
  if (sid !== '' && whyNoWorkWith(turn, host) !== undefined) return false
  return affordable(turn, contract, job) > 0 && leftInPlan(turn, job, contract) > 0
}

/** Returns whether the completed tasks took little longer than a round trip plus staging. */
export function isBrief(turn: Turn, job: Job): boolean {
  const { tasks, referenceMs } = ranSoFar(turn, job)
  return tasks > 0n && referenceMs <= tasks * BigInt(briefMsMax) * 1000n
}

function ranSoFar(turn: Turn, job: Job): { tasks: bigint; referenceMs: bigint } {
  let [tasks, referenceMs] = [0n, 0n]
  for (const id of job.contracts) {
    const contract = turn.view.get('homeContracts', id)
    if (!contract) continue
    tasks += BigInt(contract.ran.tasks)
    referenceMs += BigInt(contract.ran.ms) * BigInt(contract.speedPermille)
  }
  return { tasks, referenceMs }
}

/**
 * Estimates the task runtime at a host: the mean of the tasks completed there, or else the mean
 * over all hosts scaled to this host's speed, or else the walltime, which refers to the reference
 * core.
 */
export function paceOf(
  turn: Turn,
  job: Job,
  { ran, speedPermille }: Pick<HomeContract, 'ran' | 'speedPermille'>,
  total = ranSoFar(turn, job),
): number {
  if (ran.tasks > 0) return Math.max(1, Math.floor(ran.ms / ran.tasks))
  const { tasks, referenceMs } = total
  const walltimeMs = documentOf(turn, job.id).walltime_seconds * 1000
  const ms = tasks > 0n ? Number(referenceMs / tasks) : walltimeMs * 1000
  return Math.max(1, Math.floor(ms / speedPermille))
}

/** Estimates when `tasks` more tasks start under a contract, from its bid and the task runtime. */
export function expectedStart(
  turn: Turn,
  job: Job,
  contract: HomeContract,
  tasks: number,
): ExpectedStart {
  const { slots, queueSeconds = 0, stagedEpochMs = 0, outstanding, committed } = contract
  if (slots === 0 && queueSeconds >= unknownWaitSeconds) {
    return { awardedEpochMs: turn.now, dueEpochMs: turn.now + unknownWaitSeconds * 1_000 }
  }
  const isFirst = committed === 0
  const first =
    Math.max(turn.now, stagedEpochMs) + (isFirst && slots === 0 ? queueSeconds * 1_000 : 0)
  // Without free slots in the bid, the tasks that are still open show what the job can get.
  const lanes = Math.max(1, slots, slots === 0 ? Math.max(outstanding, tasks) : 0)
  const waves = Math.floor((outstanding + tasks - 1) / lanes)
  return {
    awardedEpochMs: turn.now,
    dueEpochMs: first + (waves === 0 ? 0 : waves * paceOf(turn, job, contract)),
    ...(isFirst && { promisedEpochMs: first }),
  }
}

/** [BID-16] Tasks with an unknown wait are never overdue, and their host has promised no start. */
export function isStartKnown(start: Pick<ExpectedStart, 'awardedEpochMs' | 'dueEpochMs'>): boolean {
  return start.dueEpochMs - start.awardedEpochMs < unknownWaitSeconds * 1_000
}

/** Returns when each slot of the host is free. No slot is free before the inputs are staged. */
export function lanesOfContract(turn: Turn, contract: HomeContract, taskMs: number): Lanes {
  const { view, now } = turn
  const ranMs: number[] = []
  let inspected = 0
  for (const id of contract.tranches) {
    const tranche = view.get('homeTranches', id)
    if (!tranche || inspected > inspectedMax) continue
    inspected += rangesSize(tranche.open)
    for (const task of rangesValues(tranche.open)) {
      const known = view.get('homeTasks', taskKey(tranche.job, task))
      if (known?.tranche !== id || known.state !== 'running') continue
      ranMs.push(now - (known.runsSinceEpochMs ?? now))
    }
  }
  const queued = Math.max(0, contract.outstanding - ranMs.length)
  const slots = Math.min(contract.slots, limits.tasksPerTranche)
  const { freeMs } = lanesOf({ slots, ranMs, queued, taskMs })
  const stagingMs = Math.max(0, (contract.stagedEpochMs ?? 0) - now)
  return { taskMs, freeMs: freeMs.map((ms) => ms + stagingMs) }
}
