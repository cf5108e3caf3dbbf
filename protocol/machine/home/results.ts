// Fetches the results of finished tasks from their hosts, with exponential backoff after failed
// attempts. While the home has no space for them, the results wait at the host.

import { clip } from '../../base/clip.ts'
import { parseHash, type JobId, type SiteName, type TrancheId } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { addRanges } from '../../base/ranges.ts'
import type { Checked } from '../../rules/jobs/data/lookups.ts'
import { spoiledTexts } from '../../rules/jobs/data/spoiled-runs.ts'
import { withUpload } from '../../rules/jobs/data/upload-report.ts'
import { rentalVerdictOf, verdictOf, type Verdict } from '../../rules/jobs/run.ts'
import type { EventOf } from '../model/events.ts'
import type { HomeTask } from '../model/home-records.ts'
import { taskKey } from '../model/tables.ts'
import { provenNow } from '../model/time-doubt.ts'
import { change, count, isUp, setTimer, type Turn } from '../model/turn.ts'
import { acceptIfDue, hasAllResults } from './claims.ts'
import {
  awaitCheck,
  endCheck,
  lapsedCheck,
  missText,
  needsCheck,
  repeatsForMiss,
  revokeSuccess,
  uncheckedIn,
} from './failures/file-check.ts'
import { deferFailure, noteSuccess } from './failures/outcomes.ts'
import { hasConnected } from './failures/series.ts'
import { blockedBy, obstructedBy, repeatsSpoiled } from './failures/spoiled-runs.ts'
import { firstInputs } from './inherited-inputs.ts'
import { endOwnTranche } from './local-work.ts'
import { notePieces } from './locality/site-pieces.ts'
import { noteResultRate } from './locality/staging.ts'
import { returnsHome } from './native/return-home.ts'
import { changeJob, placeAgain, withoutTree } from './records.ts'
import { countDiscardedRun, countRun } from './run-usage.ts'
import { isStalled } from './stall-timeout.ts'
import { noteTimeout } from './users/notices.ts'

const resultTriesMax = 12
const resultRetryMsMin = 1_000
const resultRetryMsMax = 60_000
/** Covers a weekend, and is far below the 30 days for which hosts keep results by default. */
const spaceWaitMsMax = 3 * 24 * 3_600_000

export function fetchResult(turn: Turn, known: HomeTask): void {
  const { job, task, tranche, host, report, undecided } = known
  if (!report || undecided || uncheckedIn(known)) return
  turn.effects.push({ kind: 'collectResult', job, task, tranche, host, tree: report.tree })
}

function verdictFor({ view }: Pick<Turn, 'view'>, { job, report }: HomeTask): Verdict {
  const judge = view.get('jobs', job)?.rental ? rentalVerdictOf : verdictOf
  return judge(report!)
}

/** Completes a task once its results have arrived, or if it has none. */
export function finish(turn: Turn, task: HomeTask, verdict = verdictFor(turn, task)): void {
  if (verdict.kind === 'again') return restart(turn, task, verdict.detail)
  closeRun(turn, task)
  decide(turn, task, verdict)
  releaseTranche(turn, task)
}

function decide(turn: Turn, task: HomeTask, verdict: Exclude<Verdict, { kind: 'again' }>): void {
  if (repeatsForMiss(turn, task)) return
  if (verdict.kind !== 'cancelled' && repeatsSpoiled(turn, task)) return
  const flaw =
    (hasConnected(turn, task) ? task.miss : undefined) ??
    (verdict.kind === 'cancelled' ? undefined : (blockedBy(task) ?? obstructedBy(turn, task))) ??
    (verdict.kind === 'done' && task.report?.spoiled === 'space' ? spoiledTexts.space : undefined)
  if (flaw !== undefined) {
    const detail = missText(task.host, flaw)
    return conclude(turn, task, { kind: 'failed', reason: 'invalid_run', detail })
  }
  const isOpen =
    verdict.kind === 'failed' &&
    (returnsHome(turn, task, verdict) || deferFailure(turn, task, verdict))
  if (verdict.kind === 'done') noteSuccess(turn, task)
  if (!isOpen) conclude(turn, task, verdict)
}

/** [MISS-2] Decides a task whose owner has checked it, or has not done so in time. */
export function onChecked(turn: Turn, job: JobId, checked: Checked): void {
  const task = endCheck(turn, job, checked)
  if (!task) return revokeSuccess(turn, job, checked)
  const [verdict, { fails }] = [verdictFor(turn, task), checked]
  // The owner can name the file that has stopped the task.
  const isOwnersVerdict =
    verdict.kind === 'done' || (verdict.kind === 'failed' && task.report?.spoiled === 'file')
  if (fails && isOwnersVerdict && task.miss === undefined) {
    const detail = missText(task.host, fails.detail)
    conclude(turn, task, { kind: 'failed', reason: fails.reason, detail })
  } else if (verdict.kind !== 'again') decide(turn, task, verdict)
}

/** [COMMIT-1] Returns whether only the commit of its results remains for the task to be done. */
export function awaitsCommit(view: Turn['view'], task: HomeTask): boolean {
  return uncheckedIn(task) !== undefined && verdictFor({ view }, task).kind === 'done'
}

/** Records the final state of a task. */
export function conclude(
  turn: Turn,
  task: HomeTask,
  verdict: Exclude<Verdict, { kind: 'again' }>,
): void {
  const why =
    verdict.kind === 'failed' ? { reason: verdict.reason, detail: verdict.detail } : { detail: '' }
  const key = taskKey(task.job, task.task)
  turn.view.put('homeTasks', key, { ...task, state: verdict.kind, ...why })
  const job = turn.view.get('jobs', task.job)
  if (!job) return
  // [FORWARD-5] The job has returned during this run.
  if (job.proxy?.returnedBecause !== undefined) countDiscardedRun(turn, task)
  const { tasks = 0, first = task.task } = job.incomplete ?? {}
  const upload = task.report?.upload
  changeJob(turn, job.id, {
    [verdict.kind]: job[verdict.kind] + 1,
    ...(task.report?.unreturned && { incomplete: { tasks: tasks + 1, first } }),
    ...(upload && { uploads: withUpload(job.uploads, task.task, upload) }),
  })
  if (verdict.kind === 'failed' && verdict.reason === 'walltime') noteTimeout(turn, job.id)
}

/** [RUN-12] Requeues a task with its checkpoint, once the checkpoint has arrived. */
function restart(turn: Turn, task: HomeTask, why: string): void {
  const tree = parseHash(task.report?.tree ?? '')
  if (!task.report || !tree) return
  const restarts = (task.checkpoint?.restarts ?? 0) + 1
  const first = firstInputs(turn.view, task)
  const checkpoint = {
    tree,
    bytes: task.report.tree_bytes,
    restarts,
    ...(first && { firstInputs: first }),
  }
  if (restarts > limits.taskRestarts) {
    const detail = `requeued more than ${limits.taskRestarts} times`
    const verdict = { kind: 'failed', reason: 'restarts_exhausted', detail } as const
    return finish(turn, { ...task, checkpoint }, verdict)
  }
  turn.view.put('homeTasks', taskKey(task.job, task.task), { ...task, checkpoint })
  closeRun(turn, task)
  const { how } = task.report
  const ended = how === 'requeued' ? `requeued at ${task.host}` : `${task.host}: ${why}`
  // [RUN-14] A lost run is not charged, so only the limit on attempts bounds its repetition.
  placeAgain(turn, task.job, [[task.task, task.task]], ended, { isAttempt: how === 'lost' })
  releaseTranche(turn, task)
}

/** Records that the results of one run have arrived, and accounts for its usage. */
function closeRun(turn: Turn, task: HomeTask): void {
  endRetries(turn, task)
  const tranche = turn.view.get('homeTranches', task.tranche)
  if (!tranche || !turn.view.get('jobs', task.job)) return
  const taken = addRanges(tranche.taken, [[task.task, task.task]])
  change(turn, 'homeTranches', tranche.id, { taken })
  countRun(turn, task)
}

/** If the results of other tasks still wait, their next attempt states the reason again. */
function endRetries(turn: Turn, { job, task }: HomeTask): void {
  setTimer(turn, `result/${taskKey(job, task)}`, undefined)
  if (turn.view.get('jobs', job)?.resultsWait) changeJob(turn, job, { resultsWait: '' })
}

function releaseTranche(turn: Turn, { job, tranche }: HomeTask): void {
  if (turn.view.get('homeTranches', tranche)?.state.kind === 'live') turn.toAck.add(tranche)
  freeIfLocalDone(turn, tranche)
  acceptIfDue(turn, tranche)
  turn.toPlace.add(job)
}

/** Settles a local tranche with its last task. A home that is its own host issues no claim. */
export function freeIfLocalDone(turn: Turn, id: TrancheId): void {
  const tranche = turn.view.get('homeTranches', id)
  if (!tranche || tranche.hold !== '' || tranche.state.kind === 'settled') return
  if (hasAllResults(turn, tranche)) endOwnTranche(turn, tranche)
}

/** Returns whether the results of the task's run in this tranche have yet to arrive. */
export function awaitsResult(task: HomeTask | undefined, tranche: TrancheId): boolean {
  if (task?.state !== 'returning' || task.tranche !== tranche) return false
  return !task.undecided && !uncheckedIn(task)
}

export function onResultTaken(turn: Turn, event: EventOf<'resultTaken'>): void {
  const known = turn.view.get('homeTasks', taskKey(event.job, event.task))
  if (!known || !awaitsResult(known, event.tranche)) return
  notePieces(turn, known.host, event.pieces ?? [])
  if (event.bytesPerMs !== undefined) noteResultRate(turn, known.host, event.bytesPerMs)
  const { displacedBytes } = event
  const task = displacedBytes ? { ...known, displacedBytes } : known
  const verdict = verdictFor(turn, task)
  const hasOutcome =
    (verdict.kind === 'done' || verdict.kind === 'failed') && task.miss === undefined
  const run = { isDone: verdict.kind === 'done', hasLookups: event.hasLookups === true }
  if (!hasOutcome || !needsCheck(turn, task, run)) return finish(turn, task, verdict)
  closeRun(turn, task)
  awaitCheck(turn, task)
  releaseTranche(turn, task)
}

export function onResultFailed(turn: Turn, event: EventOf<'resultFailed'>): void {
  const key = taskKey(event.job, event.task)
  const known = turn.view.get('homeTasks', key)
  if (!known || !awaitsResult(known, event.tranche)) return
  count(turn, 'result_failed')
  const detail = clip(event.detail, 500)
  const isOpen = turn.view.get('jobs', event.job)?.state.kind === 'open'
  if (isOpen && event.here === true) return waitForSpace(turn, known, detail)
  // Attempts count only while the host is linked. While it is unreachable, the lease applies.
  const tries = known.tries + (isUp(turn, known.host) ? 1 : 0)
  if (tries >= resultTriesMax || !isOpen) return abandonResult(turn, { ...known, detail })
  change(turn, 'homeTasks', key, { tries, detail })
  const wait = Math.min(resultRetryMsMax, resultRetryMsMin * 2 ** Math.min(10, tries))
  setTimer(turn, `result/${key}`, turn.now + wait)
}

/** [TRANCHE-4] Leaves the results at the host. Running the task elsewhere would not help. */
function waitForSpace(turn: Turn, known: HomeTask, why: string): void {
  const tranche = turn.view.get('homeTranches', known.tranche)
  const waitedMs = provenNow(turn) - (tranche?.movedEpochMs ?? 0)
  // A stalled tranche lapses, and its tasks would run again.
  const soon = { ...turn, now: turn.now + 2 * resultRetryMsMax }
  if (!tranche || waitedMs >= spaceWaitMsMax || isStalled(soon, tranche)) {
    const detail = `cannot store the results: ${why}`
    const verdict = { kind: 'failed', reason: 'results_not_stored', detail } as const
    return finish(turn, withoutTree(known), verdict)
  }
  const key = taskKey(known.job, known.task)
  const detail = `the results wait at ${known.host}: ${why}`
  if (detail !== known.detail || !turn.view.get('jobs', known.job)?.resultsWait) {
    change(turn, 'homeTasks', key, { detail })
    changeJob(turn, known.job, { resultsWait: detail })
  }
  const waitMs = Math.min(resultRetryMsMax, Math.max(resultRetryMsMin, waitedMs))
  setTimer(turn, `result/${key}`, turn.now + waitMs)
}

/** [TRANCHE-4] Requeues a task whose results could not be fetched from its host. */
function abandonResult(turn: Turn, known: HomeTask): void {
  const { job, task, tranche, host, detail } = known
  // [RUN-14] A host with nothing to claim keeps the credit hold until the checkpoint is dismissed.
  if (known.report?.how === 'lost' || known.report?.started_ms === 0) closeRun(turn, known)
  count(turn, 'results_given_up')
  endRetries(turn, known)
  placeAgain(turn, job, [[task, task]], `cannot fetch the results from ${host}: ${detail}`)
  freeIfLocalDone(turn, tranche)
  acceptIfDue(turn, tranche)
  turn.toPlace.add(job)
}

export function onResultRetry(turn: Turn, key: string): void {
  const known = turn.view.get('homeTasks', key)
  if (known && uncheckedIn(known)) {
    const checked = lapsedCheck(turn, known)
    if (checked) onChecked(turn, known.job, checked)
  } else if (known?.state === 'returning') fetchResult(turn, known)
}

/** Continues the failed transfers from a host that is linked again, without their backoff. */
export function retryResultsFrom(turn: Turn, host: SiteName): void {
  for (const [key] of turn.view.having('homeTasks', hostIfReturning, host)) {
    if (turn.view.get('timers', `result/${key}`) !== undefined)
      setTimer(turn, `result/${key}`, turn.now)
  }
}

function hostIfReturning(task: HomeTask): string | undefined {
  return awaitsResult(task, task.tranche) ? task.host : undefined
}
