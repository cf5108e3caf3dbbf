// Determines which actions apply to a job in its current state.

import type { JobDetail, JobSummary } from '../../../../protocol/api/jobs.ts'
import type { jobActions } from '../../../../protocol/rules/jobs/request.ts'

export type JobAction = Exclude<(typeof jobActions)[number], 'purge'>

/** The signals defined in protocol/rules/jobs/request.ts, common ones first. */
export const signals: readonly string[] = [
  'TERM',
  'INT',
  'HUP',
  'USR1',
  'USR2',
  'QUIT',
  'KILL',
  'STOP',
  'CONT',
  'ABRT',
  'ALRM',
  'PIPE',
  'PWR',
  'TSTP',
  'URG',
  'WINCH',
  'XCPU',
  'XFSZ',
]

/** [RENT-14] The daemon rejects the others. */
const rentalActions: readonly JobAction[] = ['signal', 'cancel']

/** Returns the actions that apply to a job, in display order. */
export function actionsFor(
  { state, tasks, endedEpochMs, isOthers, rental }: JobSummary,
  detail?: Pick<JobDetail, 'heldTasks' | 'taskRows'>,
): readonly JobAction[] {
  if (endedEpochMs !== undefined || isOthers) return []
  const isHeld = state === 'held' || detail?.heldTasks !== undefined
  const waits = tasks.waiting + tasks.queued > 0 && state !== 'held'
  const runs = tasks.running > 0
  const isStopped = detail?.taskRows.some((row) => row.state === 'suspended') === true
  const actions: readonly (readonly [JobAction, boolean])[] = [
    ['release', isHeld],
    ['hold', waits],
    ['resume', isStopped],
    ['suspend', runs && !isStopped],
    ['requeue', runs || tasks.queued > 0],
    ['move', runs || tasks.queued > 0],
    // This action needs an argument, so it is offered for a single job only.
    ['signal', detail !== undefined && runs],
    ['cancel', true],
  ]
  return actions
    .filter(([action, applies]) => applies && (!rental || rentalActions.includes(action)))
    .map(([action]) => action)
}
