// [NATIVE-2] Applies what the home's scheduler reports about a native job, and charges its finished
// tasks.

import type { JobId } from '../../../base/ids.ts'
import { limits } from '../../../base/limits.ts'
import {
  addRanges,
  commonRanges,
  emptyRanges,
  parseRanges,
  rangesOf,
  rangesValues,
  subtractRanges,
  type Ranges,
} from '../../../base/ranges.ts'
import { clampMicrocredits } from '../../../base/units.ts'
import { isEndedRow, isPendingRow, type NativeRow } from '../../../rules/jobs/native/native-job.ts'
import {
  chargeable,
  meteredUsage,
  unstartedTask,
  type TaskReport,
} from '../../../rules/jobs/run.ts'
import { price } from '../../../rules/ledger/tariff.ts'
import { noteHeld } from '../../ledger/spending.ts'
import { countOwnTask, countOwnWork } from '../../ledger/usage-months.ts'
import type { EventOf } from '../../model/events.ts'
import type { HomeTask } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import type { Turn } from '../../model/turn.ts'
import { dropCopies } from '../copies/right-to-run.ts'
import { noteUsed } from '../queue/priority.ts'
import { changeJob, documentOf, isOver } from '../records.ts'
import { cancelTasks } from '../requests.ts'
import { noteJobStart } from '../users/notices.ts'
import { dropCommands } from './commands.ts'
import { changeNative } from './native-tasks.ts'
import { endForwarded } from './proxy-end.ts'

export function onNativeObserved(turn: Turn, event: EventOf<'nativeObserved'>): void {
  const job = turn.view.get('jobs', event.job)
  if (job?.proxy) {
    const isMoved = !event.rows.every(isEndedRow)
    const why = job.native?.here.length
      ? 'it has started at this cluster'
      : 'it has left the proxy partition'
    return endForwarded(turn, job, isMoved ? why : undefined)
  }
  if (!job?.native || job.state.kind === 'ended') return
  applyRows(turn, job.id, event.rows)
  const { unseenEpochMs, ...native } = turn.view.get('jobs', job.id)!.native!
  if (event.isIncomplete === (unseenEpochMs !== undefined)) return
  changeJob(turn, job.id, {
    native: { ...native, ...(event.isIncomplete && { unseenEpochMs: turn.now }) },
  })
}

export function applyRows(turn: Turn, id: JobId, rows: readonly NativeRow[]): void {
  const { here, away, ready: wasReady } = turn.view.get('jobs', id)!.native!
  const expectedEpochMs = rows.find(({ state }) => state === 'ready')?.expected_ms
  const isArray = documentOf(turn, id).array === 1
  let left = addRanges(here, away)
  let [ready, ended, withdrawn]: [Ranges, Ranges, Ranges] = [wasReady, emptyRanges, emptyRanges]
  for (const row of rows) {
    const named =
      isArray && row.tasks !== '' ? parseRanges(row.tasks, { last: limits.taskNumberMax }) : left
    const tasks = commonRanges(left, named ?? emptyRanges)
    left = subtractRanges(left, tasks)
    if (row.state === 'cancelled') withdrawn = addRanges(withdrawn, commonRanges(tasks, away))
    const own = commonRanges(tasks, here)
    ready = row.state === 'ready' ? addRanges(ready, own) : subtractRanges(ready, own)
    if (row.state === 'blocked') dropCopies(turn, id, own)
    if (isEndedRow(row)) ended = addRanges(ended, own)
    for (const task of rangesValues(own)) {
      const stored = turn.view.get('homeTasks', taskKey(id, task))!
      const known = row.task_id === undefined ? stored : { ...stored, nativeId: row.task_id }
      if (isEndedRow(row)) endTask(turn, known, row)
      else updateTask(turn, known, row)
    }
  }
  changeNative(turn, id, { here: subtractRanges(here, ended), ready, expectedEpochMs })
  dropCommands(turn, id)
  cancelWithdrawn(turn, id, withdrawn)
  turn.toPlace.add(id)
}

/** [NATIVE-4] The scheduler's own command cancels only the placeholder of a task that has left. */
function cancelWithdrawn(turn: Turn, id: JobId, tasks: Ranges): void {
  const job = turn.view.get('jobs', id)!
  if (job.state.kind !== 'open' || tasks.length === 0) return
  const fresh = subtractRanges(tasks, turn.view.get('jobOrders', id)?.dropped ?? emptyRanges)
  const open = [...rangesValues(fresh)].filter((task) => {
    const known = turn.view.get('homeTasks', taskKey(id, task))
    return !known || !isOver(known)
  })
  if (open.length > 0) cancelTasks(turn, job, rangesOf(open))
}

function updateTask(turn: Turn, known: HomeTask, row: NativeRow): void {
  const isPending = isPendingRow(row)
  const state = isPending ? 'queued' : 'running'
  const halt = row.state === 'held' || row.state === 'suspended' ? row.state : undefined
  const report: TaskReport = {
    ...unstartedTask,
    task: known.task,
    state,
    detail: isPending && !halt ? (row.detail ?? '') : '',
    started_ms: isPending ? 0 : (row.started_ms ?? known.report?.started_ms) || turn.now,
    ...(halt && { halt }),
  }
  const before = known.report ?? { ...unstartedTask, halt: undefined }
  const isSame = (['state', 'detail', 'started_ms', 'halt'] as const).every(
    (name) => before[name] === report[name],
  )
  if (isSame) return
  turn.view.put('homeTasks', taskKey(known.job, known.task), { ...known, state, report })
  if (!isPending) noteJobStart(turn, known.job)
}

function endTask(turn: Turn, known: HomeTask, row: NativeRow): void {
  const { job: id, task } = known
  const document = documentOf(turn, id)
  // Without accounting, the last observation is all that is known.
  const startedMs = row.started_ms ?? known.report?.started_ms ?? 0
  const endedMs = Math.min(row.ended_ms ?? turn.now, turn.now)
  const isMetered = startedMs > 0 && row.state !== 'gone' && !row.forwarded
  const { cores, memory_mib: memoryMib } = document
  const report: TaskReport = {
    ...unstartedTask,
    task,
    state: 'ended',
    how: row.state === 'gone' ? 'lost' : (row.state as TaskReport['how']),
    exit_code: row.exit_code ?? -1,
    started_ms: startedMs,
    ended_ms: endedMs,
    ...(isMetered && meteredUsage({ startedMs, endedMs, cores, memoryMib })),
    ...(!row.forwarded && row.cpu_ms !== undefined && { cpu_ms: row.cpu_ms }),
    ...(!row.forwarded && row.memory_kib !== undefined && { memory_kib: row.memory_kib }),
  }
  const outcome = outcomeOf(row)
  const record = { ...known, ...outcome, report }
  turn.view.put('homeTasks', taskKey(id, task), record)
  if (startedMs > 0) noteJobStart(turn, id)
  noteUsed(turn, document, report.core_s)
  if (!row.forwarded) countOwnTask(turn, record, report, outcome.state === 'failed')
  const paid = row.forwarded ? 0n : charge(turn, id, report)
  const job = turn.view.get('jobs', id)!
  const spent = clampMicrocredits(job.spent + paid)
  changeJob(turn, id, { [outcome.state]: job[outcome.state] + 1, spent })
}

/** [ALLOW-4] The scheduler enforces its own limits, so the charge can exceed the reservation. */
function charge(turn: Turn, id: JobId, report: TaskReport): bigint {
  const own = turn.view.get('jobs', id)!.native!.price
  const paid = own ? price(own.rates, own.factorPermille, chargeable([report])) : 0n
  if (paid === 0n) return paid
  // `countOwnWork` takes the amount from the reservation, which `changeNative` releases in full.
  noteHeld(turn, { job: id }, paid)
  countOwnWork(turn, id, clampMicrocredits(paid))
  return paid
}

type TaskOutcome = Pick<HomeTask, 'reason' | 'detail'> & {
  readonly state: 'done' | 'failed' | 'cancelled'
}

function outcomeOf({ state, exit_code: code = 0, detail = '' }: NativeRow): TaskOutcome {
  switch (state) {
    case 'walltime':
    case 'memory':
      return { state: 'failed', reason: state, detail: `killed: ${state} limit exceeded` }
    case 'lost':
      return { state: 'failed', reason: 'not_rerunnable', detail: detail || 'the task was lost' }
    case 'cancelled':
      return { state, detail }
    case 'gone':
      return { state: 'cancelled', detail: 'left the queue; the scheduler has no record of how' }
    default:
      return code === 0
        ? { state: 'done', detail: '' }
        : { state: 'failed', reason: 'exit_code', detail: `exit code ${code}` }
  }
}
