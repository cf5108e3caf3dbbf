// [NATIVE-1] Decides whether a job may go straight to the home's scheduler. A job that the home's own
// rules would reject or delay must pass through its queue instead.

import type { SiteName } from '../../../base/ids.ts'
import { rangesSize } from '../../../base/ranges.ts'
import type { JobDocument } from '../../../rules/jobs/job.ts'
import type { Turn } from '../../model/turn.ts'
import { ownTaskCap } from '../prices/local-price.ts'
import { tasksOf } from '../records.ts'
import { allowanceFor } from '../users/allowances.ts'
import { queueRefusal } from '../users/queues.ts'
import { whyOutsideTerm } from '../users/terms.ts'

export function needsHomeQueue(
  turn: Pick<Turn, 'view' | 'self' | 'now'>,
  document: JobDocument,
): boolean {
  const { queue, ...plain } = document
  const { queues } = turn.self
  // Any other name is a partition or queue of the scheduler.
  if (queues?.queues.some(({ name }) => name === queue)) return true
  // A native job reaches other sites only as a copy. A site without an offer may yet accept those.
  const takesNoCopies = (site: SiteName): boolean => {
    const offer = site === turn.self.site ? undefined : turn.view.get('offers', site)?.offer
    return offer !== undefined && offer.copies !== 1
  }
  if (document.sites.some(takesNoCopies)) return true
  const tasks = rangesSize(tasksOf(document))
  if (queueRefusal(turn, plain, tasks) ?? whyOutsideTerm(turn, plain)) return true
  const cost = ownTaskCap(turn, plain) * BigInt(tasks)
  const left = allowanceFor(turn, plain)?.standing.left
  return left !== undefined && left < cost
}
