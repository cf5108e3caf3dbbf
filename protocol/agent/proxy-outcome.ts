// Decides how a forwarded job ends once its run is over or lost: with an exit code, or by running again.
//
// Invariant: only a run whose results are in place gives the code 0. A missing job or record proves
// neither that the job has succeeded, nor that it has not run.

import { minuteMs } from '../base/units.ts'
import { uncommittedExitCode } from '../rules/jobs/task-reason.ts'
import { outcomeText } from './proxy-comments.ts'
import type { Delivery, Return } from './proxy-record.ts'
import { beginReturn, once, store, storedOf, waitedMs, type Next, type Turn } from './proxy-turn.ts'
import type { Run, SeenJob } from './proxy-types.ts'

/** Slurm checks time limits every 30 s, but OverTimeLimit may postpone that. */
const timeoutMsMax = 2 * minuteMs

/** [FORWARD-6] Gives the Slurm job the outcome of a run whose copy-back is complete. */
export function deliverRun(turn: Turn, job: SeenJob, run: Run): Next {
  const { record, seen, now } = turn
  const { task } = run
  const isLost = task?.reason === 'attempts_exhausted' || !record.hasStarted
  const text = outcomeText(task)
  const first =
    confirmState(turn) ??
    (isLost && run.state !== 'cancelled'
      ? repeat(turn, { why: task?.detail ?? run.note })
      : undefined) ??
    announce(turn, text)
  if (first) return first
  if (!task || task.state === 'cancelled') return once(turn, { kind: 'cancelJob' }) ?? 'soon'
  if (task.reason === 'walltime') {
    // A proxy that has been replaced is younger than the run.
    const elapsedMinutes = Math.max(1, Math.floor((now - job.startEpochMs) / minuteMs))
    const limit = Math.min(storedOf(turn).minutes ?? Infinity, elapsedMinutes)
    const lowering =
      record.since?.timeout === undefined
        ? once(turn, { kind: 'stopExtending' }, { kind: 'lowerLimit', minutes: limit })
        : undefined
    if (lowering) return lowering
    if (waitedMs(turn, 'timeout') < timeoutMsMax) return 'soon'
  }
  // Dependent jobs must not start without the files.
  const isComplete = task.state === 'done' && run.isPurged !== true
  const code = isComplete ? 0 : Math.max(1, task.exitCode ?? 1)
  // [COMMIT-6] Without its record, the copy-back does not know the error file.
  const isNoted = task.reason === 'results_not_applied' && seen.copiedTasks === undefined
  return deliver(turn, job, { code, text, isNoted })
}

/** [FORWARD-14] Handles a job that the daemon no longer has. */
export function endLostRun(turn: Turn, job: SeenJob): Next {
  const why = 'the daemon no longer has its results'
  if (turn.seen.copiedTasks === 0) return repeatOrFail(turn, job, { why, isTemporary: false })
  const text = 'the daemon has lost its exit code; check whether its results are in place'
  return deliver(turn, job, failure(text))
}

export function repeatOrFail(turn: Turn, job: SeenJob, returning: Return): Next {
  const text = `${returning.why}, and Slurm may not requeue it`
  return repeat(turn, returning) ?? deliver(turn, job, failure(text))
}

/** [FORWARD-14] Handles a proxy that was claimed for a run of which the agent has no record. */
export function failUnrecorded(turn: Turn): Next {
  const { id, seen } = turn
  const line =
    `job ${id} has failed, because its record in ${seen.recordDirectory} is missing or damaged; ` +
    `download its results with 'gridnode fetch ${id}'`
  const end = { kind: 'end', code: uncommittedExitCode } as const
  return once(turn, { kind: 'note', lines: [line] }, end) ?? 'later'
}

/** Stores the outcome, and gives it to the proxy. */
export function deliver(turn: Turn, job: SeenJob, given: Delivery): Next {
  const { record, done, now } = turn
  const { emptied, deliveredEpochMs } = storedOf(turn)
  const outcome =
    given.code === 0 && emptied?.length && !mayRestoreOutput(turn)
      ? failure(`${given.text}; Slurm has emptied its output files, which cannot be restored`)
      : given
  const first = confirmState(turn) ?? announce(turn, outcome.text)
  if (first) return first
  if (outcome.isNoted && deliveredEpochMs === undefined && !done.note)
    return { kind: 'note', lines: [`job ${turn.id} has failed: ${outcome.text}`] }
  if (deliveredEpochMs === undefined || outcome !== storedOf(turn).outcome)
    store(turn, { deliveredEpochMs: deliveredEpochMs ?? now, outcome })
  record.deliveryStartEpochMs = job.startEpochMs
  return once(turn, { kind: 'end', code: outcome.code }) ?? 'soon'
}

/**
 * [FORWARD-14] Begins the return of a job that has left. Returns undefined if it may have started and
 * must run only once, because the service requeues a job regardless of its flag.
 */
function repeat(turn: Turn, returning: Return): Next | undefined {
  const { record, done, seen } = turn
  if (record.hasStarted || !seen.run) {
    if (!storedOf(turn).mayRequeue) return undefined
    // The owner may have cleared the flag since the job was sent.
    if (!done.query) return { kind: 'query' }
    if (done.query.job?.mayRequeue === false) return undefined
  }
  return beginReturn(turn, returning)
}

/** [FORWARD-8] A proxy that is being terminated gets no signal for a second requeue. */
function confirmState(turn: Turn): Next | undefined {
  const isSignalled = turn.record.signalledPid === storedOf(turn).pid
  return isSignalled ? once(turn, { kind: 'observe', at: '' }) : undefined
}

function announce(turn: Turn, text: string): Next | undefined {
  const { emptied } = storedOf(turn)
  if (emptied && mayRestoreOutput(turn)) return { kind: 'restoreOutput', emptied }
  // The results may have arrived while this pass showed an earlier phase.
  const isShown = turn.done.comment && turn.record.hasOutcome
  return isShown ? undefined : { kind: 'comment', phase: text, isOutcome: true }
}

function mayRestoreOutput({ seen }: Turn): boolean {
  return !!seen.run && seen.isCopiedBack && seen.copiedTasks !== undefined
}

function failure(text: string): Delivery {
  return { code: uncommittedExitCode, text, isNoted: true }
}
