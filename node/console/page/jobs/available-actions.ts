// Which orders fit a job as it is now.

import type { JobDetail, JobSummary } from '../../../http/api/jobs.ts'

/** Those of protocol/rules/jobs/request.ts. */
export type Verb =
  | 'hold'
  | 'release'
  | 'alter'
  | 'signal'
  | 'suspend'
  | 'resume'
  | 'requeue'
  | 'move'
  | 'cancel'

/** Those of the same file, the usual ones first. */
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

/** In the order in which they are shown. */
export function ordersFor(
  { state, tasks, endedEpochMs, isOthers }: JobSummary,
  detail?: Pick<JobDetail, 'heldTasks' | 'taskRows'>,
): readonly Verb[] {
  if (endedEpochMs !== undefined || isOthers) return []
  const isHeld = state === 'held' || detail?.heldTasks !== undefined
  const waits = tasks.waiting + tasks.queued > 0 && state !== 'held'
  const runs = tasks.running > 0
  const isStopped = detail?.taskRows.some((row) => row.state === 'suspended') === true
  const verbs: readonly (readonly [Verb, boolean])[] = [
    ['release', isHeld],
    ['hold', waits],
    ['resume', isStopped],
    ['suspend', runs && !isStopped],
    ['requeue', runs || tasks.queued > 0],
    ['move', runs || tasks.queued > 0],
    // This one has to be told more, of one job.
    ['signal', detail !== undefined && runs],
    ['cancel', true],
  ]
  return verbs.filter(([, fits]) => fits).map(([verb]) => verb)
}
