// [NATIVE-4] The placeholder of a native job: its own entry in the scheduler, held and deferred.

import {
  addRanges,
  commonRanges,
  emptyRanges,
  formatRanges,
  subtractRanges,
  type Ranges,
} from '../../../protocol/base/ranges.ts'
import type { NativeRow } from '../../../protocol/rules/jobs/native/native-job.ts'
import type { Context } from '../../base/command.ts'
import { messageOf, staying } from '../../base/failure.ts'
import { userName } from '../../base/user-key.ts'
import type { OwnerScheduler } from '../../jobs/native/owner-scheduler.ts'
import { taskRanges } from '../../jobs/task-rows.ts'
import type { Placeholder } from '../placeholder.ts'
import type { JobName } from './actions.ts'
import { notify, resolveDependents } from './dependents.ts'

export function heldJob(
  context: Context,
  scheduler: OwnerScheduler,
  { id, array, taskIndices }: JobName,
): Placeholder {
  const { dialect, shell, signal, observeJobs } = scheduler
  const user = userName(context.terminal)
  const targetOf = (tasks: Ranges) => ({ id, taskIndices, tasks: array ? tasks : undefined })
  const control = (verb: 'hold' | 'release', tasks: Ranges): Promise<string | undefined> =>
    dialect.control(shell, { ...targetOf(tasks), verb, signal: '' }, signal)

  /** Returns a function that selects those of the tasks that are in the given states. */
  async function statesOf(tasks: Ranges): Promise<(...states: NativeRow['state'][]) => Ranges> {
    const watched = [{ id, user, tasks, taskIndices, submittedEpochMs: 0 }]
    const [seen] = await observeJobs(scheduler, watched, { readsHistory: false, signal })
    return (...states) => {
      let [left, found] = [tasks, emptyRanges]
      for (const row of seen!.rows) {
        const own = array && row.tasks !== '' ? commonRanges(left, taskRanges(row.tasks)) : left
        if (states.includes(row.state)) found = addRanges(found, own)
        left = subtractRanges(left, own)
      }
      return found
    }
  }

  return {
    observe: async (tasks) => (await statesOf(tasks))('ready', 'new'),
    async claim(tasks) {
      if (array && dialect.pauses) {
        const refusal = await dialect.pauses.begin(shell, id, signal)
        if (refusal !== undefined)
          throw staying('submit_filter', `the array cannot be paused: ${refusal}`)
        return (await statesOf(tasks))('ready')
      }
      const error = await control('hold', tasks)
      const inState = await statesOf(tasks)
      const held = inState('held')
      if (held.length === 0) {
        if (error !== undefined && inState('ready', 'new').length > 0) throw unmodifiable(error)
        return held
      }
      const refusal = await dialect.defer?.(shell, targetOf(held), true, signal)
      // Such a scheduler would not let the owner release the job's dependents either [NATIVE-7].
      if (refusal !== undefined) throw unmodifiable(refusal)
      return held
    },
    async release(tasks) {
      // A deferred task is `blocked` after a release by hand. Any change resets a task's age in Slurm.
      const inState = await statesOf(tasks)
      const claimed = inState('held', 'blocked')
      // A task may have started just before its hold. LSF has then suspended it, and other schedulers
      // would hold it after a requeue. They may refuse this if the hold never arrived.
      const started = inState('running', 'suspended')
      const unresumed = started.length > 0 ? await control('release', started) : undefined
      if (unresumed !== undefined && (await statesOf(started))('suspended').length > 0) {
        throw new Error(`job ${id} is suspended, and cannot be resumed: ${unresumed}`)
      }
      if (claimed.length === 0) return
      const stillDeferred = await dialect.defer?.(shell, targetOf(claimed), false, signal)
      const error = (await control('release', claimed)) ?? stillDeferred
      if (error === undefined || (await statesOf(claimed))('held', 'blocked').length === 0) return
      throw new Error(`job ${id} is held, and cannot be released: ${error}`)
    },
    async resume(away, { unsuccessful }) {
      if (unsuccessful.length > 0) {
        await resolveDependents(context, scheduler, [{ id, user, taskIndices, unsuccessful }])
        notify(
          context,
          `tasks ${formatRanges(unsuccessful)} of job ${id} have not succeeded at other sites; the scheduler ignores that for afternotok`,
        )
      }
      const error = await dialect.pauses!.end(shell, targetOf(away), signal)
      if (error !== undefined) throw new Error(`job ${id} is paused, and cannot continue: ${error}`)
    },
    throttle: (tasks) =>
      dialect.throttle!(shell, id, tasks, signal).catch((error: unknown) => {
        // Only the failure of a command that got no response has a code.
        throw error instanceof Error && 'code' in error ? error : unmodifiable(messageOf(error))
      }),
    async finish(tasks, { unsuccessful }) {
      const finished = { ...targetOf(tasks), user, unsuccessful }
      await resolveDependents(context, scheduler, [finished])
      const dependent = await dialect
        .unsafeDependent?.(shell, finished, signal)
        .catch((error: unknown): undefined => {
          if (!dialect.resolveDependents) throw error
          notify(
            context,
            `cannot check whether other users' jobs depend on job ${id}: ${messageOf(error)}`,
          )
        })
      if (dependent) {
        const advice = dialect.resolveDependents
          ? 'check that job'
          : "submit that job again, and cancel both with the scheduler's own command"
        notify(
          context,
          `job ${id} has ended at another site, but job ${dependent.id} depends on it, and ${dependent.why}; ${advice}`,
        )
        // [NATIVE-10] Cancelling the placeholder could delete that job, or start it wrongly.
        if (!dialect.resolveDependents) return
      }
      await dialect.settle(shell, finished, signal)
      await resolveDependents(context, scheduler, [{ ...finished, isRemoved: true }])
    },
  }
}

/** Slurm repeats the cause in the lines after the first. */
function unmodifiable(refusal: string): Error {
  const cause = refusal.split('\n', 1)[0]
  return staying('submit_filter', `the scheduler does not let its owner modify it: ${cause}`)
}
