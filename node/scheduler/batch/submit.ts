// Submits a tranche to the scheduler and determines whether it was accepted.
//
// If the submit command fails, the job may have been rejected, the scheduler may be down, or the
// job may exist although its ID was lost. The error text does not distinguish these cases, because
// sites customize their messages. The job is therefore looked up by name:
//
//   no response        the scheduler is down: throw, and look up the submission later
//   found              the job was accepted
//   not found, twice   the job was rejected, for the reason that the command printed

import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import { SchedulerFailure, type SubmitRefusal } from '../driver.ts'
import type { RunResult } from '../processes/exec.ts'
import type { BatchCommand } from './dialect.ts'
import { lockTasks } from './job-of-task.ts'
import type { BatchTask } from './task-state.ts'
import type { Scheduler } from './tranches.ts'

const triesMax = 2
/** Matches the output of Slurm, Grid Engine, PBS and LSF for an array above their limit. */
const arrayLimit = /\barrays?\b|more than \d+ tasks/i

interface SubmitRequest {
  readonly command: BatchCommand
  /** The command for the second attempt, which also follows a rejection. */
  readonly fallback?: BatchCommand | undefined
  readonly tasks: readonly BatchTask[]
  /**
   * Returns the ID of the job that has the submission's name.
   *
   * @throws SchedulerFailure if the scheduler does not respond
   */
  readonly find: () => Promise<string | undefined>
}

type SubmitOutcome = Outcome<{ readonly jobId: string }, SubmitRefusal>

/** @throws SchedulerFailure if the outcome of the submission is unknown */
export async function submitJob(
  scheduler: Scheduler,
  { command, fallback, tasks, find }: SubmitRequest,
  signal: AbortSignal,
): Promise<SubmitOutcome> {
  for (let tries = 1; ; tries++) {
    const attempt = { command: (tries > 1 && fallback) || command, tasks }
    const { outcome, message, waits } = await tryOnce(scheduler, attempt, signal)
    if (outcome && (outcome.ok || !fallback || tries > 1)) return outcome
    const jobId = await find()
    if (jobId !== undefined) return ok({ jobId })
    if (!waits && tries < triesMax) continue
    // A slow scheduler may still accept the job, which must then run no task.
    const { account } = command
    await lockTasks(scheduler.shell, { tasks, state: 'cancelled', account }, signal)
    return refuse({ ...(waits ?? { reason: 'refused', words: message }), isFinal: true })
  }
}

/** Omits `outcome` if the output is ambiguous. `message` then contains the command's output. */
async function tryOnce(
  { dialect, shell }: Scheduler,
  { command, tasks }: Omit<SubmitRequest, 'find'>,
  signal: AbortSignal,
): Promise<{
  readonly outcome?: SubmitOutcome
  readonly message: string
  readonly waits?: SubmitRefusal | undefined
}> {
  let result: RunResult
  try {
    result = await shell.run(command, signal)
  } catch (cause) {
    const message =
      cause instanceof SchedulerFailure && cause.code === 'timeout' ? cause.message : ''
    const waits = dialect.readWaiting?.(message)
    if (waits) return { message, waits }
    throw cause
  }
  try {
    const outcome = dialect.readSubmitted(result)
    if (outcome.ok || outcome.refusal.reason === 'full') return { outcome, message: '' }
    const isArrayLimit = tasks.length > 1 && arrayLimit.test(result.stderr || result.stdout)
    const refusal = { ...outcome.refusal, ...(isArrayLimit && { isArrayLimit }) }
    return { outcome: refuse(refusal), message: '' }
  } catch (cause) {
    if (cause instanceof SchedulerFailure) return { message: cause.message }
    throw cause
  }
}
