// Selects the tasks and resources of a resubmission, for the command line and the web console.

import type { JobDetail, TaskRow, TasksPage } from '../../protocol/api/jobs.ts'
import { limits } from '../../protocol/base/limits.ts'
import type { Obstacle } from '../../protocol/rules/jobs/wait-reason.ts'

/** The daemon's page size limit. */
const rowsMax = 200

/** Returns all failed tasks, of which a job's details contain only the first. */
export async function failedTasks(
  job: Pick<JobDetail, 'tasks' | 'taskRows'>,
  readPage: (query: { state: 'failed'; from: number; limit: number }) => Promise<TasksPage>,
): Promise<readonly TaskRow[]> {
  const known = job.taskRows.filter(({ state }) => state === 'failed')
  if (known.length >= job.tasks.failed) return known
  const rows: TaskRow[] = []
  let from: number | undefined = 0
  for (let page = 0; page * rowsMax <= limits.tasksPerJob && from !== undefined; page++) {
    const response: TasksPage = await readPage({ state: 'failed', from, limit: rowsMax })
    rows.push(...response.rows)
    from = response.next
  }
  return rows
}

/** Returns the option that removes an obstacle, or undefined if no smaller request does. */
export function smallerRequest({ reason, most }: Obstacle):
  | {
      readonly option: 'cores' | 'memory' | 'gpus' | 'walltime'
      readonly most: number
      readonly value: string
    }
  | undefined {
  if (most === undefined) return undefined
  if (reason === 'memory') return { option: reason, most, value: `${most}MiB` }
  if (reason === 'walltime') return { option: reason, most, value: durationOption(most) }
  return reason === 'cores' || reason === 'gpus'
    ? { option: reason, most, value: String(most) }
    : undefined
}

export function durationOption(seconds: number): string {
  return seconds % 3_600 === 0
    ? `${seconds / 3_600}h`
    : seconds % 60 === 0
      ? `${seconds / 60}m`
      : `${seconds}s`
}
