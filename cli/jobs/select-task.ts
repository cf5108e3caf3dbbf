// Selects the task that a command applies to: the specified task, or the only candidate.

import type { JobDetail } from '../../protocol/api/jobs.ts'
import { formatDuration } from '../../protocol/base/units.ts'
import { taskIndex } from '../base/argument-values.ts'
import type { Context } from '../base/command.ts'
import { failure, usageFailure } from '../base/failure.ts'
import type { JobHome } from './job-home.ts'
import { exactClockText } from './rental-text.ts'

export function selectTask({ args, terminal }: Context, { name, detail }: JobHome): number {
  requireBegun(detail, terminal.nowEpochMs())
  const named = taskIndex(args.value('task') ?? name.tasks)
  if (named !== undefined) return named
  const running = detail.taskRows.filter(({ state }) => state === 'running')
  if (detail.tasks.total === 1 || running.length === 1)
    return (running[0] ?? detail.taskRows[0])?.task ?? 0
  const some = running
    .slice(0, 5)
    .map(({ task }) => task)
    .join(', ')
  throw usageFailure(
    `job ${detail.job} has ${detail.tasks.total} tasks; select one with --task N` +
      (running.length > 0 ? `; running: ${some}` : '; none is running'),
  )
}

/** A task that is running overrides this machine's clock, which may be behind. */
function requireBegun({ job, rental, endedEpochMs, taskRows }: JobDetail, now: number): void {
  if (!rental || rental.startEpochMs <= now || endedEpochMs !== undefined) return
  if (taskRows.some(({ state }) => state === 'running')) return
  const seconds = Math.ceil((rental.startEpochMs - now) / 1_000)
  const wait = formatDuration(seconds < 600 ? seconds : seconds - (seconds % 60))
  throw failure(
    'not_begun',
    `${job} begins ${exactClockText(rental.startEpochMs, now)}, in ${wait}`,
  )
}
