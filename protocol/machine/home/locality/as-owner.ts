// Decides which tranches of a job run with their owner's access.

import type { JobId } from '../../../base/ids.ts'
import { rangesValues, type Ranges } from '../../../base/ranges.ts'
import type { AsOwner } from '../../../rules/jobs/users/as-owner.ts'
import type { HomeContract } from '../../model/home-records.ts'
import { taskKey } from '../../model/tables.ts'
import type { Turn } from '../../model/turn.ts'
import { documentOf } from '../records.ts'

/** [OWNER-4] Returns undefined if these tasks run like those of a guest. */
export function asOwnerFor(
  turn: Turn,
  { job, host }: HomeContract,
  tasks: Ranges,
): AsOwner | undefined {
  const { view, self } = turn
  const { as_owner: asOwner, roots, after = [] } = documentOf(turn, job)
  if (!asOwner || host !== self.site) return undefined
  if (asOwner.in_place) {
    // A task with a checkpoint has a tranche of its own.
    const [first = 0] = rangesValues(tasks)
    const known = view.get('homeTasks', taskKey(job, first))
    return known?.checkpoint && !known.inPlace ? undefined : asOwner
  }
  // A token or a browser can alter a job, and would choose the files that run unconfined.
  const { changed } = view.get('jobOrders', job)!
  if (changed.inputs !== undefined || changed.after !== undefined) return undefined
  // The originals may still lack what a parent has written to its copies.
  return roots && after.some((one) => hasLeft(turn, one.job as JobId)) ? undefined : asOwner
}

function hasLeft({ view, self }: Turn, job: JobId): boolean {
  const { contracts = [] } = view.get('jobs', job) ?? {}
  return contracts
    .map((id) => view.get('homeContracts', id))
    .some((contract) => contract?.host !== self.site && !contract?.hasOnlyCopies)
}
