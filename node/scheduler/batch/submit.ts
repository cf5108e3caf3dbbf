// Submits a tranche to the scheduler, and finds out whether it was taken.
//
// When the submitting command fails, the job may have been refused, the scheduler may be down, or
// the job may be there although its id was lost. The error text does not tell which, because sites
// have texts of their own. So the scheduler is asked for the job by its name:
//
//   no answer                       it is down: a failure, the submission is looked up later
//   it knows the job                the job was taken
//   it knows no such job, twice     the job was refused, for the reason that the command gave

import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import { SchedulerFailure, type SubmitRefusal } from '../driver.ts'
import type { RunResult } from '../processes/exec.ts'
import type { BatchCommand } from './dialect.ts'
import { lockTasks } from './job-of-task.ts'
import type { BatchTask } from './task-state.ts'
import type { Scheduler } from './tranches.ts'

const triesMax = 2

interface Asked {
  readonly command: BatchCommand
  readonly tasks: readonly BatchTask[]
  /**
   * The id of the job that has the submission's name.
   *
   * @throws SchedulerFailure when the scheduler does not answer
   */
  readonly find: () => Promise<string | undefined>
}

type Taken = Outcome<{ readonly jobId: string }, SubmitRefusal>

/** @throws SchedulerFailure when it is not known what became of the submission */
export async function handIn(
  scheduler: Scheduler,
  { command, tasks, find }: Asked,
  signal: AbortSignal,
): Promise<Taken> {
  for (let tries = 1; ; tries++) {
    const { taken, words, waits } = await tryOnce(scheduler, command, signal)
    if (taken) return taken
    const jobId = await find()
    if (jobId !== undefined) return ok({ jobId })
    if (!waits && tries < triesMax) continue
    // A slow scheduler may still take the job. Then that job must run nothing.
    const { account } = command
    await lockTasks(scheduler.shell, { tasks, state: 'cancelled', account }, signal)
    return refuse(waits ?? { reason: 'refused', words })
  }
}

/** Leaves out `taken` when the output is not clear. Then `words` is what the command printed. */
async function tryOnce(
  { dialect, shell }: Scheduler,
  command: BatchCommand,
  signal: AbortSignal,
): Promise<{
  readonly taken?: Taken
  readonly words: string
  readonly waits?: SubmitRefusal | undefined
}> {
  let result: RunResult
  try {
    result = await shell.run(command, signal)
  } catch (cause) {
    const words = cause instanceof SchedulerFailure && cause.code === 'timeout' ? cause.message : ''
    const waits = dialect.readWaiting?.(words)
    if (waits) return { words, waits }
    throw cause
  }
  try {
    return { taken: dialect.readSubmitted(result), words: '' }
  } catch (cause) {
    if (cause instanceof SchedulerFailure) return { words: cause.message }
    throw cause
  }
}
