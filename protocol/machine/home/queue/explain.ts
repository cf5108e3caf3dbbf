// Tells the jobs of a class what they wait for. Only a new reason is written, and only to the first
// jobs, because a class may have thousands.

import type { JobId } from '../../../base/ids.ts'
import type { Job } from '../../model/home-records.ts'
import type { JobClass } from '../../model/queue-records.ts'
import { change, type Turn } from '../../model/turn.ts'
import { labelOf } from '../archive/job-numbers.ts'
import { obstacleOf } from '../obstacle.ts'
import { changeJob, openContracts } from '../records.ts'
import { classOf, jobsOf } from './classes.ts'
import { obstacleWait } from './idle-round.ts'

export type Why = NonNullable<JobClass['why']>

const jobsToldMax = 64

export const waitsForSlot: Why = {
  note: 'waiting for a free slot: all eligible sites are busy',
  wait: { reason: 'resources' },
}

export function waitsBehind(turn: Turn, first: JobId, tier: number): Why {
  const note =
    tier < 0
      ? `job ${labelOf(turn.view, first)} has priority: this job's allocation is exhausted`
      : `job ${labelOf(turn.view, first)} has higher priority`
  return { note, wait: { reason: 'priority', jobs: [first] } }
}

export function explainClass(turn: Turn, key: string, why: Why): void {
  const jobClass = turn.view.get('jobClasses', key)
  if (!jobClass || jobClass.why?.note === why.note) return
  change(turn, 'jobClasses', key, { why })
  let told = 0
  for (const job of jobsOf(turn, jobClass)) {
    // The job that is ahead changes with every placement.
    const isNews = told === 0 && why.wait.reason !== 'priority' && job.note !== why.note
    if (isNews || job.wait?.reason !== why.wait.reason) explainJob(turn, job, why)
    if (++told === jobsToldMax) return
  }
}

/** Gives a job that has just joined its class the reason of that class. */
export function explainNewJob(turn: Turn, id: JobId): void {
  const why = classOf(turn, id)?.why
  if (why) explainJob(turn, turn.view.get('jobs', id)!, why)
}

function explainJob(turn: Turn, job: Job, why: Why): void {
  if (openContracts(turn, job).length > 0) {
    if (job.wait?.reason !== why.wait.reason) changeJob(turn, job.id, { wait: why.wait })
    return
  }
  // The advice of an obstacle names the job.
  const obstacle = why.wait.obstacle && obstacleOf(turn, job)
  changeJob(turn, job.id, obstacle ? obstacleWait(obstacle) : why)
}
