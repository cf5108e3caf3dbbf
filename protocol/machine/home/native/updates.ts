// Handles the reports of a user's agent about native jobs: tasks get copies, leave the home's
// scheduler for them, or have been controlled.

import type { JobId } from '../../../base/ids.ts'
import { limits } from '../../../base/limits.ts'
import {
  addRanges,
  commonRanges,
  parseRanges,
  rangesSize,
  rangesValues,
  subtractRanges,
  takeRanges,
  type Ranges,
} from '../../../base/ranges.ts'
import type { Checked } from '../../../rules/jobs/data/lookups.ts'
import { ownInputBytes } from '../../../rules/jobs/platform/home-software.ts'
import { emptyJobControl } from '../../model/control-records.ts'
import type { EventOf } from '../../model/events.ts'
import type { Job } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import { answer, change, type Turn } from '../../model/turn.ts'
import { checkCheckpoint, checkSubmitConstraints } from '../constraints.ts'
import { dropCopies } from '../copies/right-to-run.ts'
import { acceptsMiss } from '../failures/file-check.ts'
import { setJobPieces } from '../locality/site-pieces.ts'
import { changeJob, documentOf, tasksOf } from '../records.ts'
import { onChecked } from '../results.ts'
import { countQueues } from '../users/queues.ts'
import { commitBlock, endBlocks, nextBlock, sharesOfBlock } from './blocks.ts'
import { noteExecuted } from './commands.ts'
import { discardSnapshot, hasFixedInputs, tasksAtGate, withdrawCopies } from './copies.ts'
import { callForCopies, hasUngatedSlot } from './copy-rounds.ts'
import { changeNative } from './native-tasks.ts'
import { applyRows } from './observation.ts'
import { endForwarded } from './proxy-end.ts'

type Update = EventOf<'nativeUpdated'>

export function onNativeUpdated(turn: Turn, event: Update): void {
  const { request, update } = event
  const job = turn.view.get('jobs', event.job)
  const refuse = (code: string, detail: string): void =>
    answer(turn, request, { kind: 'refused', code, detail })
  if (job && update.checked) return respondToCheck(turn, event, update.checked)
  if (!job?.native) return refuse('not_found', `job ${event.job} is not in this site's scheduler`)
  if (job.proxy && update.stays !== undefined) {
    endForwarded(turn, job, update.stays)
    return answer(turn, request, { kind: 'done', detail: 'recorded' })
  }
  const error = (update.leave ?? update.copy) && whyNoDeparture(turn, job, event)
  if (error !== undefined) return refuse('state', error)
  if (event.isReconsidered && !job.native.snapshots) {
    const { staysBecause: _, ...native } = job.native
    changeJob(turn, job.id, { native })
  }
  if (update.withdraw === 'stale') discardSnapshot(turn, job.id)
  if (update.withdraw === 'unheld') raiseFence(turn, job, update.unheld)
  if (update.stays !== undefined) withdrawCopies(turn, job.id)
  if (update.waits !== undefined) changeNative(turn, job.id, { waitsBecause: update.waits })
  if (job.proxy && update.copy)
    changeNative(turn, job.id, { expectedEpochMs: update.copy.expected_ms })
  if (update.leave ?? update.copy) applyNotes(turn, job, event)
  if (update.leave) depart(turn, job, update.leave)
  else if (update.copy) callForCopies(turn, job.id, update.copy.tasks_max)
  if (update.signalled) changeNative(turn, job.id, { isSignalled: true })
  if (update.executed) noteExecuted(turn, job.id, update.executed)
  if (update.stays !== undefined) changeNative(turn, job.id, { staysBecause: update.stays })
  for (const { task, tree, bytes } of event.trees ?? []) {
    const { report } = turn.view.get('homeTasks', taskKey(job.id, task))!
    change(turn, 'homeTasks', taskKey(job.id, task), {
      report: { ...report!, tree, tree_bytes: bytes },
    })
  }
  // An owner could otherwise understate the usage that the daemon has seen.
  const isHidden = job.native.unseenEpochMs !== undefined && job.state.kind !== 'ended'
  if (update.rows && isHidden) applyRows(turn, job.id, update.rows)
  answer(turn, request, { kind: 'done', detail: 'recorded' })
}

/** [MISS-2] The owner of any job may report this. A miss is refused if the task will not run again. */
function respondToCheck(turn: Turn, { request, job }: Update, checked: Checked): void {
  const isRefused = checked.miss !== undefined && !acceptsMiss(turn, job, checked)
  onChecked(turn, job, checked)
  answer(
    turn,
    request,
    isRefused
      ? { kind: 'refused', code: 'state', detail: `task ${checked.task} cannot run again` }
      : { kind: 'done', detail: 'recorded' },
  )
}

function whyNoDeparture(turn: Turn, job: Job, { signed, alter }: Update): string | undefined {
  if (job.state.kind !== 'open') return `job ${job.id} is no longer open`
  if (!signed) return job.native!.idAtHosts ? undefined : `job ${job.id} has no inputs yet`
  if (hasFixedInputs(turn, job)) return `the inputs of job ${job.id} can no longer be replaced`
  const before = documentOf(turn, job.id)
  const { document } = signed
  const isSame = (['user', 'key', 'tasks', 'array', 'project'] as const).every(
    (name) => before[name] === document[name],
  )
  const waits = document.after ?? document.hold ?? document.begin_ms
  if (!isSame || waits !== undefined || document.data || document.place !== 'remote') {
    return `expected job ${job.id} itself, for other sites and without start conditions`
  }
  const constraints = alter?.change ?? {}
  if (constraints.rental ?? constraints.may_submit) return 'such a job cannot be in the scheduler'
  return (
    checkSubmitConstraints(turn, constraints) ?? checkCheckpoint({ ...document, ...constraints })
  )
}

function tasksIn(text: string): Ranges {
  return parseRanges(text, { last: limits.taskNumberMax }) ?? []
}

function applyNotes(
  turn: Turn,
  { id, native }: Job,
  { update, signed, alter, pieces }: Update,
): void {
  const { view } = turn
  const ready = tasksOf(documentOf(turn, id))
  const control = view.get('jobOrders', id) ?? { ...emptyJobControl, ready }
  view.put('jobOrders', id, { ...control, changed: { ...alter?.change, ...control.changed } })
  if (signed) {
    const { note, document, sid } = signed
    const { defaulted = [] } = update.copy ?? {}
    discardSnapshot(turn, id)
    view.put('jobNotes', id, { note, document })
    changeJob(turn, id, { sid, inputBytes: ownInputBytes(document, document.inputs_bytes) })
    const snapshots = (native!.snapshots ?? 0) + 1
    const copyRounds = { count: 0, epochMs: 0 }
    changeNative(turn, id, {
      idAtHosts: signed.id,
      defaulted,
      snapshots,
      copyRounds,
      isStale: false,
    })
    setJobPieces(turn, id, pieces)
    // The size of the signed job counts toward its owner's share.
    countQueues(turn)
  }
}

/** [NATIVE-13] The agent may release the tasks afterward: no earlier `leave` can still count. */
function raiseFence(turn: Turn, job: Job, unheld: string | undefined): void {
  const { id, native } = job
  // [NATIVE-19] The agent would be offered the same block again.
  if (commonRanges(nextBlock(turn, job), tasksIn(unheld ?? '')).length > 0) endBlocks(turn, job)
  if (unheld === undefined) withdrawCopies(turn, id)
  else dropCopies(turn, id, tasksIn(unheld))
  changeNative(turn, id, { fence: (native!.fence ?? 0) + 1 })
}

/** [NATIVE-13] The agent releases the tasks that do not leave. */
function depart(turn: Turn, { id }: Job, leave: NonNullable<Update['update']['leave']>): void {
  const job = turn.view.get('jobs', id)!
  const { native } = job
  if (leave.fence !== (native!.fence ?? 0)) return
  // A command that is on its way to the scheduler would miss the tasks.
  if (native!.commands.length > 0) return
  const held = commonRanges(tasksIn(leave.tasks), native!.here)
  const placed = hasUngatedSlot(turn, job) ? held : commonRanges(held, tasksAtGate(turn, job))
  const others = subtractRanges(held, placed)
  if (others.length > 0) {
    const shares = sharesOfBlock(turn, job, rangesSize(others))
    const size = shares.reduce((sum, [, tasks]) => sum + tasks, 0)
    takeAway(turn, id, takeRanges(others, size).taken)
    commitBlock(turn, shares)
  }
  takeAway(turn, id, placed)
}

function takeAway(turn: Turn, id: JobId, tasks: Ranges): void {
  const { view } = turn
  const { native, waiting } = view.get('jobs', id)!
  if (tasks.length === 0) return
  for (const task of rangesValues(tasks)) {
    const { isNative: _, report: __, ...known } = view.get('homeTasks', taskKey(id, task))!
    view.put('homeTasks', taskKey(id, task), { ...known, state: 'waiting', detail: '' })
  }
  changeNative(turn, id, {
    here: subtractRanges(native!.here, tasks),
    away: addRanges(native!.away, tasks),
  })
  changeJob(turn, id, { waiting: addRanges(waiting, tasks), lastProgressEpochMs: turn.now })
  turn.toPlace.add(id)
}
