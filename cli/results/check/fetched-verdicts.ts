// [MISS-8] Gives the commands that show a job, wait for it or fetch it the verdicts of its copy-back.

import { formatRanges, rangesOf } from '../../../protocol/base/ranges.ts'
import { commitReasons } from '../../../protocol/rules/jobs/task-reason.ts'
import type { Context } from '../../base/command.ts'
import { hasOpenJobs } from '../../base/state-directory.ts'
import { localJob } from '../../jobs/job-home.ts'
import { taskRowsOf } from '../../jobs/task-rows.ts'
import { agentMayRun } from '../start-agent.ts'
import { storedHandling } from './handlings.ts'

interface Verdict {
  readonly tasks?: string
  readonly reason: 'missed' | 'unreturned'
  readonly detail: string
  readonly fails: true
}

/** Omits the field unless this account has submitted the job as a checked one. */
export async function verdictsOf(
  context: Context,
  job: string,
  tasks?: string,
): Promise<{ readonly verdicts?: readonly Verdict[] }> {
  const handling = context.json ? storedHandling(context, job) : undefined
  if (!handling || handling.unchecked) return {}
  const reader = localJob(context.client(), job)
  const status = await reader.status()
  const rows = status.tasks.failed > 0 ? await taskRowsOf(reader, status, tasks) : []
  const failed = rows.filter(({ reason }) => commitReasons.some((one) => one === reason))
  const groups = Map.groupBy(failed, ({ detail = '' }) => detail)
  return {
    verdicts: Array.from(groups, ([detail, group]) => ({
      ...(status.tasks.total > 1 && {
        tasks: formatRanges(rangesOf(group.map(({ task }) => task))),
      }),
      reason: group[0]!.reason === 'invalid_run' ? 'missed' : 'unreturned',
      detail,
      fails: true,
    })),
  }
}

/** [COMMIT-4] Without an agent, the home awaits no verdict. Returns whether the job's state may have changed. */
export async function judgeWithoutAgent(context: Context, job: string): Promise<boolean> {
  if (agentMayRun(context.terminal) || !hasOpenJobs(context.terminal)) return false
  const { judgeFinished } = await import('../root-results.ts')
  return judgeFinished(context, job)
}
