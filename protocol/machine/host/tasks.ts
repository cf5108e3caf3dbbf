// Tracks individual tasks at the host from the scheduler's reports: running, finished, results
// stored. A task ends only when its end has been observed [RUN-1].

import { clip } from '../../base/clip.ts'
import type { TrancheId } from '../../base/ids.ts'
import { rangesHave, rangesValues, subtractRanges, type Ranges } from '../../base/ranges.ts'
import { reportedMetrics } from '../../rules/jobs/metrics/task-metrics.ts'
import { isInterrupted, type TaskReport } from '../../rules/jobs/run.ts'
import { gatherLocal } from '../ledger/daily.ts'
import { countGuestTask } from '../ledger/usage-months.ts'
import type { EventOf, ObservedTask } from '../model/events.ts'
import type { HostTask, HostTranche } from '../model/host-records.ts'
import { taskKey } from '../model/tables.ts'
import { change, count, setTimer, type Turn } from '../model/turn.ts'
import { claimIfDue } from './claims.ts'
import { onGateExpired } from './copies/gates.ts'
import { noteExit, noteSetupFailure } from './failures/local-faults.ts'
import { changeTranche, keepsCheckpoints, noteRanHere, releaseSlots } from './records.ts'
import { usageOfRun } from './routing/units.ts'
import { requeuedIn } from './task-control.ts'

/** Maximum number of missing outputs listed per task. */
const missingMax = 8
const missingBytesMax = 256

export function onTasksObserved(turn: Turn, event: EventOf<'tasksObserved'>): void {
  for (const seen of event.tasks) observe(turn, seen)
}

function observe(turn: Turn, seen: ObservedTask): void {
  const { view } = turn
  const tranche = view.get('hostTranches', seen.tranche)
  if (!tranche) return cancelLost(turn, seen)
  const found = view.get('hostTasks', taskKey(seen.tranche, seen.task))
  if (!found || (tranche.phase !== 'submitting' && tranche.phase !== 'running')) return
  const before = found.state
  if (before === 'collecting' || before === 'ended') return
  if (seen.status.kind === 'queued') return observeQueued(turn, tranche, found, seen.status)
  const key = taskKey(seen.tranche, seen.task)
  const revision = tranche.revision + 1
  // [RUN-16] The reason for a delay applies only while the task is queued.
  const {
    halt: was,
    expected_ms: _,
    at_gate: __,
    ...task
  } = before === 'queued' ? { ...found, detail: '' } : found
  if (seen.status.kind === 'running') {
    const isSuspended = seen.status.suspended === true
    if (before === 'running' && isSuspended === (was === 'suspended')) return
    const halt = isSuspended && { halt: 'suspended' as const }
    if (before === 'running') {
      view.put('hostTasks', key, { ...task, ...halt, revision })
      return changeTranche(turn, tranche.id)
    }
    const started_ms = seen.status.startedEpochMs
    const seenEpochMs = turn.now
    view.put('hostTasks', key, {
      ...task,
      ...halt,
      ...(seen.status.node !== undefined && { node: seen.status.node }),
      state: 'running',
      started_ms,
      revision,
      seenEpochMs,
    })
    releaseSlots(turn, tranche.contract, 0, -1)
    return changeTranche(turn, tranche.id)
  }
  const { exitCode, startedEpochMs, endedEpochMs, words: message = '', node } = seen.status
  const setup = seen.status.isSetupFailure && noteSetupFailure(turn, tranche, seen.status)
  if (seen.status.how === 'exited') noteExit(turn, tranche, seen.status)
  // [RUN-6] A task that this site stopped must not be reported as cancelled by its user.
  const notice = tranche.notice || (before === 'queued' ? tranche.givenBack : undefined)
  const noticed = notice !== undefined && notice !== '' && seen.status.how === 'cancelled'
  const isAgain =
    seen.status.how === 'cancelled' &&
    tranche.directive === 'go' &&
    rangesHave(requeuedIn(turn, tranche.id), seen.task)
  const how = noticed ? 'stopped' : isAgain ? 'requeued' : (setup ?? seen.status.how)
  // Schedulers report whole seconds, and a task can exhaust its memory in less.
  const ran = !setup && (endedEpochMs > startedEpochMs || how === 'exited' || how === 'memory')
  const contract = view.get('hostContracts', tranche.contract)
  const meter = contract && ran ? usageOfRun(contract, seen.status) : { core_s: 0, gib_s: 0 }
  const keeps = keepsCheckpoints(view.get('hostJobs', tranche.contract)?.document)
  // [RUN-14] A scheduler may report no times for a lost task, whose directory still exists.
  const collect =
    isInterrupted(how) && !setup
      ? (ran || before === 'running') && keeps && !!tranche.checkpoint && tranche.directive === 'go'
      : ran && (how !== 'requeued' || keeps)
  view.put('hostTasks', key, {
    ...task,
    ...meter,
    ...(ran && reportedMetrics(seen.status)),
    ...(node !== undefined && { node }),
    ...(setup && { setup_failed: 1 }),
    state: collect ? 'collecting' : 'ended',
    how,
    detail: noticed ? notice : isInterrupted(how) || setup ? clip(message, 500) : task.detail,
    exit_code: exitCode,
    started_ms: ran ? startedEpochMs : 0,
    ended_ms: ran ? endedEpochMs : 0,
    revision,
  })
  releaseSlots(turn, tranche.contract, 1, before === 'running' ? 1 : 0)
  if (ran) noteRanHere(turn, tranche.contract, endedEpochMs - startedEpochMs)
  changeTranche(turn, tranche.id, { open: tranche.open - 1 })
  if (tranche.gate === 'closed' && seen.status.how === 'stopped') onGateExpired(turn, tranche)
  if (collect) {
    turn.effects.push({ kind: 'collectTask', tranche: tranche.id, task: task.task })
  } else {
    gatherEnded(turn, tranche.id, task.task)
    checkEnd(turn, tranche.id, task.task)
  }
}

function observeQueued(
  turn: Turn,
  tranche: HostTranche,
  { halt: was, expected_ms: expected, at_gate: wasAtGate, ...task }: HostTask,
  status: Extract<ObservedTask['status'], { kind: 'queued' }>,
): void {
  const halt = status.held && 'held'
  const detail = status.isDelayed ? clip(status.words ?? '', 500) : ''
  const expected_ms = status.expectedEpochMs
  const at_gate = status.isAtGate && 1
  const isSame = halt === was && detail === task.detail && at_gate === wasAtGate
  if (task.state === 'running' || (isSame && expected_ms === expected)) return
  turn.view.put('hostTasks', taskKey(tranche.id, task.task), {
    ...task,
    ...(halt && { halt }),
    ...(expected_ms && { expected_ms }),
    ...(at_gate && { at_gate }),
    detail,
    revision: tranche.revision + 1,
  })
  changeTranche(turn, tranche.id)
}

/**
 * [CONTROL-5] Cancels a held task or a rented machine that has no record because the database is
 * stale. The task could never be released, and the machine occupies time that is sold again.
 */
function cancelLost(turn: Turn, { tranche, status, isRental }: ObservedTask): void {
  const isHeld = status.kind === 'queued' && status.held === true
  if (!isHeld && (!isRental || status.kind === 'ended')) return
  const isRequested = turn.effects.some(
    (effect) => effect.kind === 'cancelTranche' && effect.tranche === tranche,
  )
  if (!isRequested) turn.effects.push({ kind: 'cancelTranche', tranche })
}

export function onTaskCollected(turn: Turn, event: EventOf<'taskCollected'>): void {
  const { tree, treeBytes: tree_bytes, unreturned, upload, how, spoiled, peer } = event
  const missing = event.missing.slice(0, missingMax).map((name) => clip(name, missingBytesMax))
  collected(turn, event, {
    tree,
    tree_bytes,
    missing,
    ...(unreturned && { unreturned }),
    ...(upload && { upload }),
    ...(how && { how }),
    ...(spoiled && { spoiled: spoiled.by }),
    ...(peer && { peer }),
    ...(spoiled?.isFree && { core_s: 0, gib_s: 0 }),
  })
}

/** Marks a task as lost if it ran but its results cannot be read. */
export function onTaskCollectFailed(turn: Turn, event: EventOf<'taskCollectFailed'>): void {
  count(turn, 'collect_failed')
  const task = turn.view.get('hostTasks', taskKey(event.tranche, event.task))
  // [RUN-15] An interrupted task is charged and placed again as without a checkpoint.
  if (task && isInterrupted(task.how)) {
    const why = `cannot collect the checkpoint: ${event.detail}`
    const detail = task.detail === '' ? why : `${clip(task.detail, 250)}; ${why}`
    return collected(turn, event, { detail: clip(detail, 500) })
  }
  const detail = clip(`cannot collect the results: ${event.detail}`, 500)
  collected(turn, event, { how: 'lost', detail })
}

function collected(
  turn: Turn,
  { tranche: id, task: index }: { tranche: TrancheId; task: number },
  fields: Partial<TaskReport>,
): void {
  const tranche = turn.view.get('hostTranches', id)
  const task = turn.view.get('hostTasks', taskKey(id, index))
  if (!tranche || task?.state !== 'collecting') return
  const revision = tranche.revision + 1
  change(turn, 'hostTasks', taskKey(id, index), { ...fields, state: 'ended', revision })
  changeTranche(turn, tranche.id)
  gatherEnded(turn, id, index)
  checkEnd(turn, id, index)
}

function gatherEnded(turn: Turn, id: TrancheId, index: number): void {
  const tranche = turn.view.get('hostTranches', id)
  const task = turn.view.get('hostTasks', taskKey(id, index))
  if (!tranche || !task) return
  gatherLocal(turn, tranche, task)
  countGuestTask(turn, tranche, task)
}

/**
 * Makes the tranche claimable once its last task has ended. This waits for the scheduler's response
 * to the submission, which could otherwise start tasks whose files were deleted. `last` is the task
 * that has just ended.
 */
export function checkEnd(turn: Turn, id: TrancheId, last = 0): void {
  const tranche = turn.view.get('hostTranches', id)
  if (tranche?.phase !== 'running' || tranche.open > 0) return
  // Tasks end roughly in order, so an unfinished one most likely comes shortly after `last`.
  const before: Ranges = [[0, last]]
  const behind = subtractRanges(tranche.tasks, before)
  for (const tasks of [behind, subtractRanges(tranche.tasks, behind)]) {
    for (const task of rangesValues(tasks)) {
      if (turn.view.get('hostTasks', taskKey(id, task))?.state !== 'ended') return
    }
  }
  setTimer(turn, `stop/${id}`, undefined)
  changeTranche(turn, tranche.id, { phase: 'settling', endedEpochMs: turn.now })
  claimIfDue(turn, id)
}
