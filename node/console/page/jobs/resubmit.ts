// Opens the submit form for a resubmission, after loading the failed tasks that it needs.

import type { JobDetail, TaskRow } from '../../../../protocol/api/jobs.ts'
import { failedTasks } from '../../../web/resubmission.ts'
import { linkTo } from '../shared/route.ts'
import { asRefused, call, type Refused } from '../shared/session.ts'
import type { ResubmitOffer } from './resubmit-offers.ts'

export function resubmit(
  job: JobDetail,
  offer: ResubmitOffer,
  fail: (error: Refused) => void,
): void {
  const open = (rows: readonly TaskRow[]): void => {
    location.hash = linkTo('submit', offer.query(rows))
  }
  if (offer.kind === 'job') return open([])
  failedTasks(job, (query) => call('GET /v1/view/jobs/:id/tasks', { id: job.job, query })).then(
    open,
    (cause: unknown) => fail(asRefused(cause)),
  )
}
