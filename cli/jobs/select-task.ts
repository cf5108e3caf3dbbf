// Selects the task that a command applies to: the specified task, or the only candidate.

import type { JobDetail, JobSummary } from '../../protocol/api/jobs.ts'
import { jobLabel } from '../../protocol/api/shown-state.ts'
import { formatDuration } from '../../protocol/base/units.ts'
import { taskIndex } from '../base/argument-values.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, failure, usageFailure } from '../base/failure.ts'
import { userName } from '../base/user-key.ts'
import type { JobHome } from './job-home.ts'
import { exactClockText } from './rental-text.ts'

const reportWaitMs = 60_000
const reportPollMs = 250

/** Selects the task for a command that requires it to be running. */
export async function selectRunningTask(context: Context, home: JobHome): Promise<number> {
  const task = selectTask(context, home)
  await awaitStartReport(context.terminal, home, task)
  return task
}

/**
 * A task's output can be read before its host has reported the start, and until then the home
 * refuses to enter the task. Waits for that report. A queued task without output is not awaited.
 */
export async function awaitStartReport(
  terminal: Pick<Context['terminal'], 'nowEpochMs' | 'sleep'>,
  home: Pick<JobHome, 'detail' | 'status' | 'log'>,
  task: number,
): Promise<void> {
  const stateIn = ({ taskRows }: JobDetail) => taskRows.find((row) => row.task === task)?.state
  const currentState = async () => stateIn(await home.status(String(task)))
  try {
    const state = stateIn(home.detail) ?? (await currentState())
    if (state !== 'queued' || !(await hasOutput(home, task))) return
    const endEpochMs = terminal.nowEpochMs() + reportWaitMs
    while (terminal.nowEpochMs() < endEpochMs && (await currentState()) === 'queued') {
      await terminal.sleep(reportPollMs)
    }
  } catch (error) {
    // The command's own request reports why the task cannot be entered.
    if (!(error instanceof CommandFailure)) throw error
  }
}

async function hasOutput(home: Pick<JobHome, 'log'>, task: number): Promise<boolean> {
  for (const stream of ['stdout', 'stderr'] as const) {
    for await (const bytes of home.log({ task, stream, follow: false })) {
      if (bytes.length > 0) return true
    }
  }
  return false
}

export function selectTask({ args, terminal }: Context, { name, detail }: JobHome): number {
  requireBegun(detail, terminal.nowEpochMs())
  const named = taskIndex(args.value('task') ?? name.tasks)
  if (named !== undefined) return named
  const [assigned, ...more] = assignedMachines(terminal, detail)
  if (assigned !== undefined && more.length === 0) return assigned
  const running = detail.taskRows.filter(({ state }) => state === 'running')
  if (detail.tasks.total === 1 || running.length === 1)
    return (running[0] ?? detail.taskRows[0])?.task ?? 0
  const some = running
    .slice(0, 5)
    .map(({ task }) => task)
    .join(', ')
  throw usageFailure(
    `job ${jobLabel(detail)} has ${detail.tasks.total} tasks; select one with --task N` +
      (running.length > 0 ? `; running: ${some}` : '; none is running'),
  )
}

/** [ASSIGN-1] Returns the machines of another user's rental that this user may enter. */
export function assignedMachines(
  terminal: Context['terminal'],
  { user: owner, rental }: JobSummary,
): number[] {
  return (rental?.assignments ?? []).flatMap(({ task, user }) =>
    user !== owner && user === userName(terminal) ? task : [],
  )
}

/** A task that is running overrides this machine's clock, which may be behind. */
function requireBegun({ rental, endedEpochMs, taskRows, ...job }: JobDetail, now: number): void {
  if (!rental || rental.startEpochMs <= now || endedEpochMs !== undefined) return
  if (taskRows.some(({ state }) => state === 'running')) return
  const seconds = Math.ceil((rental.startEpochMs - now) / 1_000)
  const wait = formatDuration(seconds < 600 ? seconds : seconds - (seconds % 60))
  throw failure(
    'not_begun',
    `${jobLabel(job)} begins ${exactClockText(rental.startEpochMs, now)}, in ${wait}`,
  )
}
