// Hands in again what has failed of a job: all of it together, and with more memory what was killed
// for that, or with more time what reached its walltime.

import { useState } from 'preact/hooks'
import { formatBytes, formatDuration } from '../../../../protocol/base/units.ts'
import type { JobDetail, TaskRow, TasksPage } from '../../../http/api/jobs.ts'
import { Refusal } from '../shared/components.tsx'
import { grouped } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { linkTo, withQuery } from '../shared/route.ts'
import { ask, Refused } from '../shared/session.ts'
import { moreMemoryMib } from './memory-text.ts'
import { againQuery, isForMemory, longerQuery, peakOf } from './resubmit-tasks.ts'

/** The site gives no more rows at once, and no more of such answers are asked for. */
const [rowsMax, pagesMax] = [200, 100]

export function FailedAgain({ job }: { job: JobDetail }): Shown {
  const [problem, setProblem] = useState<Refused>()
  const { failed, total } = job.tasks
  const known = job.taskRows.filter(({ state }) => state === 'failed')
  const large = known.filter(isForMemory)
  const slow = known.filter(isForTime)
  const go = async (more?: 'memory' | 'walltime'): Promise<void> => {
    try {
      const rows = known.length < failed ? await allFailed(job.job) : known
      location.hash = linkTo(
        'submit',
        more === 'walltime'
          ? longerQuery(job, rows.filter(isForTime))
          : againQuery(job, more === 'memory' ? rows.filter(isForMemory) : rows, more === 'memory'),
      )
    } catch (cause) {
      setProblem(
        cause instanceof Refused ? cause : new Refused('away', 'The site does not answer.'),
      )
    }
  }
  const more = formatBytes(moreMemoryMib(peakOf(large), job.memoryMib) * 2 ** 20)
  const all = total === 1 ? 'it' : failed === 1 ? 'this task' : `all ${grouped(failed)}`
  // Of very many, nobody has counted them yet.
  const some = known.length < failed ? 'those' : `the ${large.length}`
  return (
    <>
      <p class="choices">
        {large.length > 0 && (
          <button type="button" class="plain" onClick={() => void go('memory')}>
            Hand {large.length === failed ? all : `${some} that ran out of memory`} in again with{' '}
            {more}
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
            Hand {all} in again
          </button>
        )}
      </p>
      {problem && <Refusal error={problem} />}
    </>
  )
}

function isForTime({ reason }: TaskRow): boolean {
  return reason === 'walltime'
}

async function allFailed(job: string): Promise<readonly TaskRow[]> {
  const rows: TaskRow[] = []
  let from: number | undefined = 0
  for (let page = 0; page < pagesMax && from !== undefined; page++) {
    const answer: TasksPage = await ask<TasksPage>(
      withQuery(`v1/view/jobs/${job}/tasks`, { state: 'failed', from, limit: rowsMax }),
    )
    rows.push(...answer.rows)
    from = answer.next
  }
  return rows
}
