// Handles the reports of the process that looks after a user's native jobs: tasks leave the home's
// scheduler for other sites, return to it, or have been controlled.

import { limits } from '../../../base/limits.ts'
import {
  addRanges,
  commonRanges,
  parseRanges,
  rangesValues,
  subtractRanges,
} from '../../../base/ranges.ts'
import type { Checked } from '../../../rules/jobs/data/lookups.ts'
import { emptyJobControl } from '../../model/control-records.ts'
import type { EventOf } from '../../model/events.ts'
import type { Job } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import { answer, change, type Turn } from '../../model/turn.ts'
import { checkCheckpoint, checkSubmitConstraints } from '../constraints.ts'
import { acceptsMiss, noteOwnerAbsent } from '../failures/file-check.ts'
import { setJobPieces } from '../locality/site-pieces.ts'
import { wakeJob } from '../queue/classes.ts'
import { changeJob, documentOf, tasksOf } from '../records.ts'
import { onChecked } from '../results.ts'
import { countQueues } from '../users/queues.ts'
import { noteExecuted } from './commands.ts'
import { changeNative, takeHome } from './native-tasks.ts'
import { applyRows } from './observation.ts'

type Update = EventOf<'nativeUpdated'>

export function onNativeUpdated(turn: Turn, event: Update): void {
  const { request, update } = event
  const job = turn.view.get('jobs', event.job)
  const refuse = (code: string, detail: string): void =>
    answer(turn, request, { kind: 'refused', code, detail })
  if (job && update.checked) return respondToCheck(turn, event, update.checked)
  if (!job?.native) return refuse('not_found', `job ${event.job} is not in this site's scheduler`)
  const error = update.leave && whyNoDeparture(turn, job, event)
  if (error !== undefined) return refuse('state', error)
  if (update.leave) depart(turn, job, event)
  if (update.executed) noteExecuted(turn, job.id, update.executed)
  if (update.stays !== undefined) changeNative(turn, job.id, { staysBecause: update.stays })
  if (update.recall && job.state.kind === 'open') {
    takeHome(turn, job.id, turn.view.get('jobs', job.id)!.waiting)
  }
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
  noteOwnerAbsent(turn, job, false)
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
  // The results of all tasks are compared with the same inputs.
  if (job.contracts.length > 0) return `the inputs of job ${job.id} can no longer be replaced`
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

/** [NATIVE-4] */
function depart(turn: Turn, { id }: Job, { update, signed, alter, pieces }: Update): void {
  const { view } = turn
  const ready = tasksOf(documentOf(turn, id))
  const control = view.get('jobOrders', id) ?? { ...emptyJobControl, ready }
  view.put('jobOrders', id, { ...control, changed: { ...alter?.change, ...control.changed } })
  if (signed) {
    const { note, document, sid } = signed
    view.put('jobNotes', id, { note, document })
    changeJob(turn, id, { sid, inputBytes: document.inputs_bytes })
    changeNative(turn, id, { idAtHosts: signed.id, defaulted: update.leave!.defaulted })
    setJobPieces(turn, id, pieces)
    // The size of the signed job counts toward its owner's share.
    countQueues(turn)
  }
  const { native, waiting } = view.get('jobs', id)!
  const named = parseRanges(update.leave!.tasks, { last: limits.taskNumberMax }) ?? []
  // A command that is on its way to the scheduler would miss the tasks.
  const tasks = native!.commands.length > 0 ? [] : commonRanges(native!.here, named)
  for (const task of rangesValues(tasks)) {
    const { isNative: _, report: __, ...known } = view.get('homeTasks', taskKey(id, task))!
    view.put('homeTasks', taskKey(id, task), { ...known, state: 'waiting', detail: '' })
  }
  changeNative(turn, id, {
    here: subtractRanges(native!.here, tasks),
    away: addRanges(native!.away, tasks),
  })
  changeJob(turn, id, {
    waiting: addRanges(waiting, tasks),
    lastProgressEpochMs: turn.now,
    note: 'waiting for an auction',
    wait: { reason: 'auction' },
  })
  wakeJob(turn, id)
  turn.toPlace.add(id)
}
