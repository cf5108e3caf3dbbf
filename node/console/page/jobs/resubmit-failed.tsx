// Buttons that resubmit a job's failed tasks: all of them, those that ran out of memory with more
// memory, or those that timed out with more walltime.

import { useState } from 'preact/hooks'
import { formatBytes, formatDuration } from '../../../../protocol/base/units.ts'
import type { JobDetail, TaskRow, TasksPage } from '../../../http/api/jobs.ts'
import { Refusal } from '../shared/components.tsx'
import { grouped, plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { linkTo, withQuery } from '../shared/route.ts'
import { apiRequest, Refused } from '../shared/session.ts'
import { moreMemoryMib } from './memory-text.ts'
import { isOutOfMemory, longerQuery, peakOf, resubmitQuery } from './resubmit-tasks.ts'

/** The daemon's page size limit, and the maximum number of pages requested. */
const [rowsMax, pagesMax] = [200, 100]

export function ResubmitFailed({ job }: { job: JobDetail }): Shown {
  const [problem, setProblem] = useState<Refused>()
  const { failed, total } = job.tasks
  const known = job.taskRows.filter(({ state }) => state === 'failed')
  const large = known.filter(isOutOfMemory)
  const slow = known.filter(isTimeout)
  const go = async (more?: 'memory' | 'walltime'): Promise<void> => {
    try {
      const rows = known.length < failed ? await allFailed(job.job) : known
      location.hash = linkTo(
        'submit',
        more === 'walltime'
          ? longerQuery(job, rows.filter(isTimeout))
          : resubmitQuery(
              job,
              more === 'memory' ? rows.filter(isOutOfMemory) : rows,
              more === 'memory',
            ),
      )
    } catch (cause) {
      setProblem(
        cause instanceof Refused ? cause : new Refused('away', 'The site is not responding.'),
      )
    }
  }
  const more = formatBytes(moreMemoryMib(peakOf(large), job.memoryMib) * 2 ** 20)
  const all =
    total === 1 ? 'the job' : failed === 1 ? '1 failed task' : `${grouped(failed)} failed tasks`
  // The count is unknown if not all failed tasks are loaded.
  const some = known.length < failed ? 'the tasks' : `the ${plural(large.length, 'task')}`
  return (
    <>
      <p class="choices">
        {large.length > 0 && (
          <button type="button" class="plain" onClick={() => void go('memory')}>
            Resubmit {large.length === failed ? all : `${some} that ran out of memory`} with {more}
          </button>
        )}
        {slow.length > 0 && (
          <button type="button" class="plain" onClick={() => void go('walltime')}>
            Resubmit {slow.length === failed ? all : 'the tasks that timed out'} with{' '}
            {formatDuration(2 * job.walltimeSeconds)} of walltime
          </button>
        )}
        {large.length < failed && (
          <button type="button" class="plain" onClick={() => void go()}>
            Resubmit {all}
          </button>
        )}
      </p>
      {problem && <Refusal error={problem} />}
    </>
  )
}

function isTimeout({ reason }: TaskRow): boolean {
  return reason === 'walltime'
}

async function allFailed(job: string): Promise<readonly TaskRow[]> {
  const rows: TaskRow[] = []
  let from: number | undefined = 0
  for (let page = 0; page < pagesMax && from !== undefined; page++) {
    const response: TasksPage = await apiRequest<TasksPage>(
      withQuery(`v1/view/jobs/${job}/tasks`, { state: 'failed', from, limit: rowsMax }),
    )
    rows.push(...response.rows)
    from = response.next
  }
  return rows
}
