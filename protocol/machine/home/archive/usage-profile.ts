// Accumulates the usage profile of a job from the records of its finished tasks.

import type { JobId } from '../../../base/ids.ts'
import { metricsOf, spansNodes } from '../../../rules/jobs/metrics/task-metrics.ts'
import {
  newUsageTally,
  storable,
  type UsageProfile,
} from '../../../rules/jobs/usage/usage-summary.ts'
import type { HomeTask } from '../../model/home-records.ts'
import type { Turn } from '../../model/turn.ts'
import { taskRecordsOf } from './job-records.ts'

/** The profile of a job with fewer tasks is computed on demand and never retained. */
export const profileTasksMin = 16

export interface ProfileTally {
  /** Ignores a task that is unfinished or never started. */
  add(task: HomeTask): void
  profile(): UsageProfile
}

export function isProfiled({ state, report }: HomeTask): boolean {
  const isFinished = state === 'done' || state === 'failed' || state === 'cancelled'
  return isFinished && report !== undefined && report.started_ms > 0 && report.ended_ms > 0
}

export function tallyProfile(
  view: Pick<Turn['view'], 'get' | 'having'>,
  job: JobId,
  tasks: readonly HomeTask[] = taskRecordsOf(view, job),
): ProfileTally {
  const isMultiNode = spansNodes(view.get('jobNotes', job)?.document.chunks)
  const finished = newUsageTally()
  const complete = { tasks: 0, cpu: 0, memory: 0 }
  const totals = { elapsedMsTotal: 0, outOfMemory: 0, timedOut: 0 }
  const add = (task: HomeTask): void => {
    if (!isProfiled(task)) return
    const report = task.report!
    const metrics = metricsOf(report, isMultiNode)
    const elapsedMs = Math.max(0, report.ended_ms - report.started_ms)
    finished.add(metrics, elapsedMs)
    totals.elapsedMsTotal = storable(totals.elapsedMsTotal + elapsedMs)
    const reason = task.state === 'failed' ? task.reason : undefined
    if (reason === 'memory') totals.outOfMemory++
    if (reason === 'walltime') totals.timedOut++
    // The last run of a resumed task did only part of the work.
    if (task.state !== 'done' || task.checkpoint) return
    complete.tasks++
    if (metrics.cpuMs !== undefined) complete.cpu++
    if (metrics.memoryBytesPeak !== undefined) complete.memory++
  }
  for (const task of tasks) add(task)
  return {
    add,
    profile: () => ({ finished: finished.summary(), complete: { ...complete }, ...totals }),
  }
}
