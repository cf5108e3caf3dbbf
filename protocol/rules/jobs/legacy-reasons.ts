// Maps the messages of released versions to reason codes, for stored records and for sites that
// provide only the text. No other file may match a message. These strings are history: they stay
// as they are when a current message is reworded.

import type { TaskReason } from './task-reason.ts'

const taskMessages: readonly (readonly [RegExp, TaskReason])[] = [
  [/^exit code -?\d+$/, 'exit_code'],
  [/^killed at its walltime$/, 'walltime'],
  [/^killed for using more memory than it asked for$/, 'memory'],
  [/^promised outputs are not there: /, 'missing_output'],
  [/^results not kept: /, 'results_not_stored'],
  [/^gave up after \d+ attempts: /, 'attempts_exhausted'],
  [/^it has run, and may not be run again: /, 'not_rerunnable'],
]

/** Why a task failed, from its record or its row in the API. Undefined if it has not failed. */
export function taskReasonOf(
  task: { readonly state: string; readonly reason?: TaskReason; readonly detail?: string },
): TaskReason | undefined {
  if (task.state !== 'failed') return undefined
  return task.reason ?? taskMessages.find(([pattern]) => pattern.test(task.detail ?? ''))?.[1]
}
