// Maps the messages of released versions to reason codes, for stored records and for sites that
// provide only the text. No other file may match on a message. These patterns are historical: do
// not update them when a current message is reworded.

import type { TaskReason } from './task-reason.ts'
import type { WaitReason } from './wait-reason.ts'

const taskMessages: readonly (readonly [RegExp, TaskReason])[] = [
  [/^exit code -?\d+$/, 'exit_code'],
  [/^killed at its walltime$/, 'walltime'],
  [/^killed for using more memory than it asked for$/, 'memory'],
  [/^promised outputs are not there: /, 'missing_output'],
  [/^results not kept: /, 'results_not_stored'],
  [/^gave up after \d+ attempts: /, 'attempts_exhausted'],
  [/^it has run, and may not be run again: /, 'not_rerunnable'],
  [/^the site was put back to an earlier state while this job was under way; /, 'home_restored'],
]

/** Job notes, and the `words` field of a job's control record. The first match wins. */
const waitMessages: readonly (readonly [RegExp, WaitReason])[] = [
  [/^\d+ running, .*\b\d+ waiting for others of the job, at most \d+ at once/, 'task_limit'],
  [/^\d+ running, .*\b\d+ waiting for budget that running tasks hold/, 'budget'],
  [/^(\d+ running, .* not yet: )?(held, and )?waits for its begin( at |$)/, 'begin_time'],
  [
    /^(\d+ running, .* not yet: )?(held, and )?waits for (job|the same task of job|.+ after job) /,
    'dependency',
  ],
  [/^held: its owner may release it$/, 'held'],
  [/^its inputs are put together with what the jobs before it left$/, 'inputs'],
  [/^waiting for (its first|an) auction$|^auction \d+: \d+ sites? asked$/, 'auction'],
  [/^no site can be seen; waiting for offers$/, 'site_unavailable'],
  [/^waits for witnesses: /, 'witnesses'],
  [/^queue \S+ is closed at this hour$/, 'queue_closed'],
  [/^queue \S+ is not there any more$/, 'queue_removed'],
  [/^queue \S+ has \d+ tasks under way, its most$/, 'queue_limit'],
  [/^\S+ has \d+ tasks of queue \S+ under way, a user's most$/, 'queue_user_limit'],
  [/^job [0-9a-f]{12} (is urgent and |of the same queue )?goes first/, 'priority'],
  [/^\S+ has .+ left until the end of |^it waits for \S+ to give its project more$/, 'allowance'],
  [/^a task may cost .+: ask for less --walltime/, 'allowance'],
]

/** Infers why a job waits from a note without a code. Returns undefined if no pattern matches. */
export function legacyWaitReason(note: string): WaitReason | undefined {
  return waitMessages.find(([pattern]) => pattern.test(note))?.[1]
}

/** Returns whether a job's note only repeats its task counts. Older daemons send no such flag. */
export function isCountsNote(job: {
  readonly note: string
  readonly noteRepeatsCounts?: true
}): boolean {
  return (
    job.noteRepeatsCounts ?? /^\d+ of \d+ tasks? done(, \d+ (failed|cancelled))*$/.test(job.note)
  )
}

/** Returns why a task failed, from its record or API row, or undefined if it has not failed. */
export function taskReasonOf(task: {
  readonly state: string
  readonly reason?: TaskReason
  readonly detail?: string
}): TaskReason | undefined {
  if (task.state !== 'failed') return undefined
  return task.reason ?? taskMessages.find(([pattern]) => pattern.test(task.detail ?? ''))?.[1]
}
