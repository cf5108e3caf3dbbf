// Opens the submit form for a resubmission, after loading the failed tasks that it needs.

import type { JobDetail, TaskRow, TasksPage } from '../../../../protocol/api/jobs.ts'
import { linkTo } from '../shared/route.ts'
import { asRefused, call, type Refused } from '../shared/session.ts'
import type { ResubmitOffer } from './resubmit-offers.ts'

/** The daemon's page size limit, and the maximum number of pages requested. */
const [rowsMax, pagesMax] = [200, 100]

export function resubmit(
  job: JobDetail,
  offer: ResubmitOffer,
  fail: (error: Refused) => void,
): void {
  const known = job.taskRows.filter(({ state }) => state === 'failed')
  const open = (rows: readonly TaskRow[]): void => {
    location.hash = linkTo('submit', offer.query(rows))
  }
  if (known.length >= job.tasks.failed || offer.kind === 'job') return open(known)
  allFailed(job.job).then(open, (cause: unknown) => fail(asRefused(cause)))
}

async function allFailed(job: string): Promise<readonly TaskRow[]> {
  const rows: TaskRow[] = []
  let from: number | undefined = 0
  for (let page = 0; page < pagesMax && from !== undefined; page++) {
    const response: TasksPage = await call('GET /v1/view/jobs/:id/tasks', {
      id: job,
      query: { state: 'failed', from, limit: rowsMax },
    })
    rows.push(...response.rows)
    from = response.next
  }
  return rows
}
