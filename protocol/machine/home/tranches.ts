// Commits tasks to a host as a tranche, backs it with a credit hold, and acknowledges the host's
// reports with a lease. Releases the reservation when the tranche ends.

import { sha256Hex } from '../../base/crypto.ts'
import {
  trancheIdOf,
  type ContractId,
  type Sid,
  type SiteName,
  type TrancheId,
} from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import {
  emptyRanges,
  formatRanges,
  rangesSize,
  rangesValues,
  subtractRanges,
  takeRanges,
  type Ranges,
} from '../../base/ranges.ts'
import { clampMicrocredits, zeroMicrocredits } from '../../base/units.ts'
import { trancheTasksMax } from '../../rules/jobs/data/data-needs.ts'
import { traitsOf } from '../../rules/jobs/platform/scheduler-traits.ts'
import { addUsage, maxUsage, noUsage } from '../../rules/jobs/run.ts'
import { holdValidMs } from '../../rules/ledger/billing-time.ts'
import { trancheCommitment, trancheDocument } from '../../rules/market/contract.ts'
import { issue, outboxFull } from '../ledger/delivery.ts'
import { noteHeld } from '../ledger/spending.ts'
import { whyNoWorkWith } from '../links/readiness.ts'
import type {
  Checkpoint,
  HomeContract,
  HomeTask,
  HomeTranche,
  Job,
  SettledHow,
} from '../model/home-records.ts'
import type { Ack } from '../model/messages.ts'
import type { CopyMark } from '../model/race-records.ts'
import { taskKey } from '../model/tables.ts'
import { change, count, isUp, send, sendBehind, setTimer, type Turn } from '../model/turn.ts'
import { leftInTime, scheduleStartCheck } from './deadlines.ts'
import { avoidedNodes } from './failures/avoidance.ts'
import { inheritedInputs, inputBytes } from './inherited-inputs.ts'
import { leaseUntil, renewWithHeartbeats } from './leases.ts'
import { asOwnerFor } from './locality/as-owner.ts'
import { oweProof } from './proofs.ts'
import { trackTranche } from './queue/backlog.ts'
import {
  affordable,
  allocationOf,
  changeJob,
  documentOf,
  nothingReported,
  placeAgain,
} from './records.ts'
import { expectedStart } from './sharing.ts'
import { awaitsReportOf } from './silence/waiting-time.ts'
import { promisedUntil } from './stall-timeout.ts'
import { childBudgetOf } from './users/children.ts'

const startGraceSeconds = 30
const leaseAfterRentalMs = 3_600_000
const rampTasksMin = 64
/** Copying inputs of this size takes about as long as creating the task's directory. */
const quickInputBytesMax = 256 * 1024

/**
 * [TRANCHE-1] Commits up to `requested` pending tasks under a contract. The credit hold is in the
 * ledger before the host receives any task. Returns the number of tasks that could be funded.
 */
export function commitTasks(turn: Turn, id: ContractId, requested: number): number {
  const limit = Math.min(requested, limits.tasksPerTranche)
  let committed = 0
  for (let more = 1; more > 0 && committed < limit; committed += more) {
    more = commitTranche(turn, id, limit - committed)
  }
  return committed
}

/** [RUN-12] A task with a checkpoint has its own inputs, and therefore its own tranche. */
function nextTranche(
  turn: Turn,
  job: Job,
  sizeMax: number,
): { readonly size: number; readonly checkpoint?: Checkpoint } {
  let size = 0
  for (const task of rangesValues(takeRanges(job.waiting, sizeMax).taken)) {
    const checkpoint = turn.view.get('homeTasks', taskKey(job.id, task))?.checkpoint
    if (checkpoint) return size === 0 ? { size: 1, checkpoint } : { size }
    size++
  }
  return { size }
}

function commitTranche(turn: Turn, id: ContractId, requested: number): number {
  const { view } = turn
  const contract = view.get('homeContracts', id)
  const job = contract && view.get('jobs', contract.job)
  if (!contract || !job || !mayCommit(turn, job, contract)) return 0
  const limit = Math.min(
    affordable(turn, contract, job),
    leftInTime(turn, contract),
    trancheTasksMax(documentOf(turn, job.id).data),
    rampLimit(turn, contract),
  )
  const { size, checkpoint } = nextTranche(turn, job, Math.min(requested, limit))
  const { taken: tasks, rest } = takeRanges(job.waiting, size)
  const tranche = tasks.length > 0 && openTranche(turn, job, contract, { tasks, checkpoint })
  if (!tranche) return 0
  for (const task of rangesValues(tasks)) commitTask(turn, tranche, task)
  trackTranche(turn, tranche.id)
  const reserved = clampMicrocredits(job.reserved + tranche.cap)
  changeJob(turn, job.id, { waiting: rest, reserved })
  scheduleStartCheck(turn, contract)
  return rangesSize(tasks)
}

/** [COPY-1] Commits a task that stays queued elsewhere. The caller reserves its cost [RACE-5]. */
export function commitCopy(
  turn: Turn,
  id: ContractId,
  task: number,
  copy: CopyMark,
): TrancheId | undefined {
  const contract = turn.view.get('homeContracts', id)!
  const job = turn.view.get('jobs', contract.job)!
  if (!mayCommit(turn, job, contract)) return undefined
  const { checkpoint } = turn.view.get('homeTasks', taskKey(job.id, task))!
  return openTranche(turn, job, contract, { tasks: [[task, task]], checkpoint, copy })?.id
}

function mayCommit(turn: Turn, job: Job, { host, sid }: HomeContract): boolean {
  if (outboxFull(turn, host) || turn.view.get('otherProtocols', host)) return false
  return (sid === '' || whyNoWorkWith(turn, host) === undefined) && !awaitsReportOf(turn, job, host)
}

interface NewTranche {
  readonly tasks: Ranges
  readonly checkpoint: Checkpoint | undefined
  readonly copy?: CopyMark
}

/** Issues the credit hold and sends the documents. Returns undefined if the ledger refuses. */
function openTranche(
  turn: Turn,
  job: Job,
  contract: HomeContract,
  { tasks, checkpoint, copy }: NewTranche,
): HomeTranche | undefined {
  const { view, self, now } = turn
  const { id } = contract
  const cap = clampMicrocredits(contract.taskCap * BigInt(rangesSize(tasks)))
  const turns = `${id} ${contract.committed} ${formatRanges(tasks)}`
  const { nonce, rental, walltime_seconds: walltime } = documentOf(turn, job.id)
  const rentalEnd = rental && rental.start_ms + walltime * 1000
  const salt = sha256Hex('gridnode/v1/salt\n', `${nonce} ${turns}`).slice(0, 32)
  const inputs = checkpoint
    ? { tree: checkpoint.tree, bytes: checkpoint.bytes }
    : inheritedInputs(turn, job.id)
  const given = { salt, tasks, ...(inputs && { inputs }) }
  let hold: Sid | '' = ''
  if (contract.sid !== '') {
    const issued = issue(turn, {
      kind: 'hold',
      to: contract.host,
      contract: contract.sid,
      amount: cap,
      tasks: rangesSize(tasks),
      valid_until: rentalEnd ? rentalEnd + self.market.acceptSeconds * 1000 : now + holdValidMs,
      doc: trancheCommitment(trancheDocument(given)),
      grant: allocationOf(turn, job.id)?.sid ?? '',
    })
    if (!issued.ok) {
      count(turn, `hold_refused_${issued.refusal.reason}`)
      return undefined
    }
    hold = issued.value.sid
    if (allocationOf(turn, job.id)) oweProof(turn, { sid: hold, host: contract.host })
  }
  // Nothing below can fail.
  const named = hold === '' ? sha256Hex('gridnode/v1/own\n', turns) : hold
  const asOwner = asOwnerFor(turn, contract, tasks)
  const tranche: HomeTranche = {
    id: trancheIdOf(named),
    contract: id,
    job: job.id,
    host: contract.host,
    hold,
    ...given,
    ...(inputs && { ownerInputs: documentOf(turn, job.id).inputs }),
    ...(checkpoint && { restarts: checkpoint.restarts }),
    ...(asOwner && { asOwner }),
    ...(rentalEnd && {
      machine: { stage: 'requested', leaseUntilEpochMs: rentalEnd + leaseAfterRentalMs },
    }),
    start: expectedStart(turn, job, contract, rangesSize(tasks)),
    ...(copy && { copy, ceded: tasks }),
    cap: copy ? zeroMicrocredits : cap,
    open: tasks,
    taken: emptyRanges,
    reported: nothingReported,
    accepted: noUsage,
    claimedEpochMs: 0,
    trouble: '',
    revision: 0,
    stop: false,
    movedEpochMs: now,
    state: { kind: 'awarded' },
  }
  view.put('homeTranches', tranche.id, tranche)
  noteHeld(turn, tranche, tranche.cap)
  change(turn, 'homeContracts', id, {
    outstanding: contract.outstanding + rangesSize(tasks),
    committed: contract.committed + rangesSize(tasks),
    ...(copy && { ceded: (contract.ceded ?? 0) + 1 }),
    tranches: [...contract.tranches, tranche.id],
  })
  setTimer(turn, `lease/${tranche.id}`, now + self.market.awardWithinSeconds * 1000)
  sendDocuments(turn, tranche.id)
  return tranche
}

/**
 * A host creates all directories of a tranche before it starts a task. When tasks turn out to be
 * short [CONTRACT-7], the tranches therefore grow by doubling, so that the slots do not stay idle.
 */
function rampLimit(turn: Turn, contract: HomeContract): number {
  const { committed, ran } = contract
  if (ran.tasks === 0 || prefersFewTranches(turn, contract)) return limits.tasksPerTranche
  return Math.max(rampTasksMin, committed)
}

/**
 * Returns whether a further tranche costs the host more than staging a larger one. A
 * cluster's scheduler starts a job in every slot for each tranche, however short the tasks are.
 */
export function prefersFewTranches(turn: Turn, { host, job }: HomeContract): boolean {
  const scheduler = turn.view.get('offers', host)?.offer.scheduler ?? ''
  return (
    traitsOf(scheduler).tasksRun === 'cluster' &&
    documentOf(turn, job).data === undefined &&
    inputBytes(turn, job) <= quickInputBytesMax
  )
}

export function commitTask(turn: Turn, tranche: HomeTranche, task: number): void {
  const key = taskKey(tranche.job, task)
  const known = turn.view.get('homeTasks', key)
  const fresh: HomeTask = {
    job: tranche.job,
    task,
    tranche: tranche.id,
    contract: tranche.contract,
    host: tranche.host,
    attempts: known?.attempts ?? 0,
    state: 'queued',
    detail: '',
    tries: 0,
    ...(tranche.asOwner?.in_place && { inPlace: true }),
    ...(known?.checkpoint && { checkpoint: known.checkpoint }),
    ...(known?.preempted && { preempted: known.preempted }),
    ...(known?.recalled && { recalled: known.recalled }),
    ...(known?.sourceFailedAt && { sourceFailedAt: known.sourceFailedAt }),
    ...(known?.failedAt && { failedAt: known.failedAt }),
    ...(known?.discarded && { discarded: known.discarded }),
    ...(known?.lapsedRuns && { lapsedRuns: known.lapsedRuns }),
  }
  turn.view.put('homeTasks', key, fresh)
}

function sendDocuments(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('homeTranches', id)
  const notes = tranche && turn.view.get('jobNotes', tranche.job)
  if (!tranche || !notes) return
  const document = trancheDocument(tranche)
  const { contract, restarts = 0 } = tranche
  const checkpoint = turn.view.get('jobOrders', tranche.job)?.changed.checkpoint
  const job = turn.view.get('jobs', tranche.job)
  const { number, firstTaskNumber } = job ?? {}
  const nodes = job ? avoidedNodes(turn, job, tranche.host) : []
  sendBehind(turn, tranche.host, {
    kind: 'documents',
    contract,
    tranche: id,
    job: notes.note,
    document,
    restarts,
    ...(checkpoint && { checkpoint }),
    ...(childBudgetOf(turn.view, tranche.job) && { children: 1 }),
    ...(number && { number }),
    ...(firstTaskNumber && { first_task_number: firstTaskNumber }),
    ...(nodes.length > 0 && { avoid_nodes: nodes }),
    ...(job?.isUnrecorded && { unrecorded: 1 }),
    ...(tranche.copy && { copy: 1 }),
  })
}

/**
 * [TRANCHE-5] Resumes a tranche after startup. Repeats a lost local award, since messages within a
 * site are never resent, and extends a lease that expired while the daemon was down, so that the
 * host can report.
 */
export function resumeAward(turn: Turn, found: HomeTranche): void {
  const { id, hold, host, state } = found
  const { awardWithinSeconds, leaseSeconds } = turn.self.market
  const own = hold === ''
  if (state.kind === 'awarded' && own) {
    setTimer(turn, `lease/${id}`, turn.now + awardWithinSeconds * 1000)
    sendDocuments(turn, id)
  }
  if (state.kind !== 'live') return
  const grace = turn.now + (own ? leaseSeconds : Math.min(leaseSeconds, startGraceSeconds)) * 1000
  renewWithHeartbeats(turn, id, host)
  if (leaseUntil(turn.view, found) >= grace) return
  change(turn, 'homeTranches', id, { state: { kind: 'live', leaseUntilEpochMs: grace } })
  setTimer(turn, `lease/${id}`, grace)
}

export function onDocumentsWanted(turn: Turn, from: SiteName, id: TrancheId): void {
  if (turn.view.get('homeTranches', id)?.host === from) sendDocuments(turn, id)
}

export function renew(turn: Turn, tranche: HomeTranche): void {
  const usual = turn.now + turn.self.market.leaseSeconds * 1000
  const leaseUntilEpochMs = Math.max(usual, promisedUntil(tranche))
  change(turn, 'homeTranches', tranche.id, { state: { kind: 'live', leaseUntilEpochMs } })
  setTimer(turn, `lease/${tranche.id}`, leaseUntilEpochMs)
  renewWithHeartbeats(turn, tranche.id, tranche.host)
  turn.toAck.add(tranche.id)
}

/** Removes tasks from a tranche and requeues those that it had the right to run. */
export function recallTasks(turn: Turn, tranche: HomeTranche, tasks: Ranges, detail: string): void {
  if (rangesSize(tasks) === 0) return
  removeOpenTasks(turn, tranche.id, tasks)
  placeAgain(turn, tranche.job, subtractRanges(tasks, tranche.ceded ?? []), detail)
}

/** Marks tasks as no longer open at the host. */
export function removeOpenTasks(turn: Turn, id: TrancheId, tasks: Ranges): void {
  const { view } = turn
  const tranche = view.get('homeTranches', id)
  const contract = tranche && view.get('homeContracts', tranche.contract)
  if (!tranche || !contract) return
  const open = subtractRanges(tranche.open, tasks)
  const removed = rangesSize(tranche.open) - rangesSize(open)
  change(turn, 'homeTranches', id, { open })
  change(turn, 'homeContracts', contract.id, { outstanding: contract.outstanding - removed })
}

/** Releases the unspent part of the reservation after the credit hold has ended. */
export function freeReservation(
  turn: Turn,
  tranche: HomeTranche,
  how: SettledHow,
  paid: bigint,
): void {
  const { view } = turn
  const now = view.get('homeTranches', tranche.id) ?? tranche
  if (now.state.kind === 'settled') return
  noteHeld(turn, tranche, paid - tranche.cap)
  change(turn, 'homeTranches', tranche.id, { state: { kind: 'settled', how } })
  setTimer(turn, `lease/${tranche.id}`, undefined)
  if (view.get('liveTranches', tranche.id)) view.remove('liveTranches', tranche.id)
  const contract = view.get('homeContracts', tranche.contract)
  if (contract) {
    change(turn, 'homeContracts', contract.id, {
      tranches: contract.tranches.filter((id) => id !== tranche.id),
      accepted: clampMicrocredits(contract.accepted + paid),
      ...(contract.prices &&
        paid > 0n && {
          charged: addUsage(contract.charged ?? noUsage, maxUsage(now.reported, now.accepted)),
        }),
    })
  }
  const job = view.get('jobs', tranche.job)
  if (!job) return
  changeJob(turn, job.id, {
    reserved: clampMicrocredits(job.reserved - tranche.cap),
    spent: clampMicrocredits(job.spent + paid),
  })
}

/** Tells every host of a cancelled job to stop. Each acknowledgment repeats this until it has. */
export function stopTranches(turn: Turn, job: Job): void {
  for (const id of job.contracts) {
    for (const tranche of turn.view.get('homeContracts', id)?.tranches ?? []) {
      const known = turn.view.get('homeTranches', tranche)
      if (!known || known.state.kind === 'settled') continue
      change(turn, 'homeTranches', tranche, { stop: true, movedEpochMs: turn.now })
      turn.toAck.add(tranche)
    }
  }
}

/** Runs at the end of a step and sends each host its acknowledgments in batches. */
export function ackMarked(turn: Turn): void {
  const byHost = new Map<SiteName, Ack[]>()
  for (const id of turn.toAck) {
    const tranche = turn.view.get('homeTranches', id)
    if (!tranche || tranche.state.kind === 'awarded' || !isUp(turn, tranche.host)) continue
    // [ADOPT-3] Any directive would decide the undecided tasks.
    if (tranche.adoption) continue
    byHost.getOrInsert(tranche.host, []).push(ackOf(turn, tranche))
  }
  for (const [host, acks] of byHost) {
    for (let at = 0; at < acks.length; at += 256) {
      send(turn, host, { kind: 'acks', acks: acks.slice(at, at + 256) })
    }
  }
}

function ackOf(turn: Turn, tranche: HomeTranche): Ack {
  const lapsed = tranche.state.kind === 'lapsed' || tranche.state.kind === 'settled'
  const promisedSeconds = Math.floor((promisedUntil(tranche) - turn.now) / 1000)
  return {
    tranche: tranche.id,
    revision: tranche.revision,
    directive: lapsed ? 'lapsed' : tranche.stop ? 'stop' : 'go',
    lease_seconds: Math.max(turn.self.market.leaseSeconds, promisedSeconds),
    taken: formatRanges(tranche.taken),
    ...(!lapsed && tranche.dropped && { dropped: formatRanges(tranche.dropped) }),
    ...(tranche.lossReason && { loss: tranche.lossReason }),
    ...(tranche.copy?.isGranted && !tranche.dropped && { start: 1 }),
  }
}
