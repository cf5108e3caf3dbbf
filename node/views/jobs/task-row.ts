// Builds the user-facing view of one task.

import type { TaskRow } from '../../../protocol/api/jobs.ts'
import type { HomeTask, Preempted } from '../../../protocol/machine/model/home-records.ts'
import { metricsOf } from '../../../protocol/rules/jobs/metrics/task-metrics.ts'
import { commitReasons, uncommittedExitCode } from '../../../protocol/rules/jobs/task-reason.ts'

export function taskRow(task: HomeTask): TaskRow {
  const { report } = task
  const reason = task.state === 'failed' ? task.reason : undefined
  const detail = delayOf(task) ?? task.detail
  // [RENT-13] The signal that ends a rental is not a result of its script.
  const isRentalOver = task.state === 'done' && report?.how === 'walltime'
  return {
    task: task.task,
    state: shownState(task),
    site: task.host,
    contract: task.contract,
    ...((task.isNative ?? task.inPlace) && { inPlace: true }),
    ...(task.nativeId !== undefined && { nativeId: task.nativeId }),
    ...(report?.state === 'ended' && !isRentalOver && { exitCode: report.exit_code }),
    ...(commitReasons.some((one) => one === reason) && { exitCode: uncommittedExitCode }),
    ...(reason && { reason }),
    ...(detail !== '' && { detail }),
    ...(report && report.started_ms > 0 && { startedEpochMs: report.started_ms }),
    ...(report && report.ended_ms > 0 && { endedEpochMs: report.ended_ms }),
    ...(report && metricsOf(report)),
    ...(task.preempted && { preempted: preemptedRow(task.preempted) }),
    ...(task.recalled && { recalled: task.recalled }),
    ...(task.checkpoint && { restarts: task.checkpoint.restarts }),
  }
}

/** [RUN-16] Returns why the host cannot start a queued task, if it has said so. */
export function delayOf({ state, report }: HomeTask): string | undefined {
  const isDelayed = state === 'queued' && report?.state === 'queued' && report.detail !== ''
  return isDelayed ? report.detail : undefined
}

export function shownState({ state, report }: HomeTask): TaskRow['state'] {
  if (state === 'queued' && report?.halt === 'held') return 'held'
  if (state === 'running' && report?.halt === 'suspended') return 'suspended'
  return state
}

export function preemptedRow({ times, site, ranMs }: Preempted): NonNullable<TaskRow['preempted']> {
  return { times, site, ranMs }
}
