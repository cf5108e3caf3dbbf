// Reads and updates the host's contract, tranche and task records. Shared by all files in this
// directory.

import type { ContractId, TrancheId } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { rangesValues, subtractRanges } from '../../base/ranges.ts'
import type { JobDocument } from '../../rules/jobs/job.ts'
import type { TaskReport } from '../../rules/jobs/run.ts'
import { tasksPerSlot } from '../../rules/market/contract.ts'
import type { HostContract, HostTask, HostTranche } from '../model/host-records.ts'
import { taskKey } from '../model/tables.ts'
import { change, setTimer, type Turn } from '../model/turn.ts'
import { removeJob } from './home-limits.ts'

export const retryMsMin = 2_000
/** An unacknowledged report is resent at least this often. */
export const reportMsMax = 15_000

/** Returns the heartbeat interval for a contract: a quarter of its lease. */
export function heartbeatMs(turn: Turn, contract: ContractId): number {
  const lease = turn.view.get('hostContracts', contract)?.leaseSeconds
  return Math.max(1_000, Math.floor(((lease ?? turn.self.market.leaseSeconds) * 1000) / 4))
}

/** Returns the part of a task's record that goes into the meter of a claim. */
export function reportOfTask(task: HostTask): TaskReport {
  const { tranche: _, revision: __, seenEpochMs: ___, expected_ms: _expected, ...sent } = task
  const {
    refusal: _refusal,
    unreturned: _unreturned,
    upload: _upload,
    metrics: _metrics,
    peer: _peer,
    ...known
  } = sent
  const { node: _node, setup_failed: _setup, at_gate: _gate, spoiled: _spoiled, ...report } = known
  return report
}

/** [RUN-12] Returns whether a requeued task sends its directory to the home for its next run. */
export function keepsCheckpoints(
  job: Pick<JobDocument, 'inherits' | 'rerun'> | undefined,
): boolean {
  return job?.inherits === 1 && job.rerun !== 0
}

export function isLeaseValid(turn: Turn, tranche: HostTranche): boolean {
  return tranche.directive === 'go' && turn.now < leaseEndOf(turn, tranche)
}

/** Returns the end of the tranche's own lease or of the heartbeat's, whichever is later. */
export function leaseEndOf({ view }: Turn, tranche: HostTranche): number {
  const together = view.get('pulsesAnswered', tranche.home)?.leaseUntilEpochMs ?? 0
  return Math.max(tranche.leaseUntilEpochMs, together)
}

/** Updates a tranche, increments its revision and marks it for reporting. */
export function changeTranche(turn: Turn, id: TrancheId, fields: Partial<HostTranche> = {}): void {
  const revision = (turn.view.get('hostTranches', id)?.revision ?? 0) + 1
  change(turn, 'hostTranches', id, { ...fields, revision })
  turn.toReport.add(id)
}

export function endTask(
  turn: Turn,
  tranche: TrancheId,
  task: number,
  fields: Partial<TaskReport>,
): void {
  const known = turn.view.get('hostTasks', taskKey(tranche, task))
  const revision = (turn.view.get('hostTranches', tranche)?.revision ?? 0) + 1
  if (!known || known.state === 'ended') return
  change(turn, 'hostTasks', taskKey(tranche, task), { ...fields, revision })
}

/** Returns whether the home has received the outcome and results of every task. */
export function resultsTaken(turn: Turn, tranche: HostTranche): boolean {
  const expected = subtractRanges(tranche.tasks, tranche.dropped ?? [])
  for (const task of rangesValues(subtractRanges(expected, tranche.taken))) {
    const known = turn.view.get('hostTasks', taskKey(tranche.id, task))
    if (known && (known.tree !== '' || known.revision > tranche.ackedRevision)) return false
  }
  return true
}

export function releaseSlots(turn: Turn, id: HostContract['id'], ended: number, ran: number): void {
  const contract = turn.view.get('hostContracts', id)
  if (!contract) return
  change(turn, 'hostContracts', id, {
    outstanding: contract.outstanding - ended,
    running: contract.running - ran,
  })
}

/**
 * Returns how many slots the contract's open tasks occupy, given that short tasks share one. The
 * margin allows for a home that has seen fewer completions and assumes shorter tasks.
 */
export function slotsUsedBy({ outstanding, ran }: HostContract, more = 0): number {
  const each = ran ? 2 * tasksPerSlot(ran, limits.tasksPerPlace) : 1
  return Math.ceil((outstanding + more) / each)
}

/**
 * Returns whether a contract uses capacity. Finished contracts remain only until they are settled.
 */
export function usesCapacity({ open, outstanding, running }: HostContract): boolean {
  return open || outstanding > 0 || running > 0
}

/** Adds a task's runtime to the mean that determines how many tasks share a slot. */
export function noteRanHere(turn: Turn, id: HostContract['id'], ms: number): void {
  const contract = turn.view.get('hostContracts', id)
  if (!contract) return
  const { ran = { tasks: 0, ms: 0 } } = contract
  change(turn, 'hostContracts', id, {
    ran: { tasks: ran.tasks + 1, ms: ran.ms + Math.max(0, ms) },
  })
}

export function deleteContract(turn: Turn, id: HostContract['id']): void {
  removeJob(turn, id)
  turn.view.remove('hostContracts', id)
  setTimer(turn, `idle/${id}`, undefined)
  setTimer(turn, `peers/${id}`, undefined)
}
