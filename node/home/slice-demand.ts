// Determines whether a home needs more of a project's allowance, and the cost of the task that
// needs it [SLICE-1].

import type { SiteName } from '../../protocol/base/ids.ts'
import { rangesSize } from '../../protocol/base/ranges.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { cheapestTask, offersUnpaid } from '../../protocol/machine/home/prices/unfunded-task.ts'
import { withoutSuspended } from '../../protocol/machine/home/users/allocations.ts'
import { documentNow } from '../../protocol/machine/model/current-job.ts'
import { needsOf } from '../../protocol/rules/jobs/needs.ts'
import { isSameProject } from '../../protocol/rules/jobs/users/project-name.ts'
import { sliceEveryMs } from '../../protocol/rules/jobs/users/slices.ts'
import { freeOf } from '../../protocol/rules/ledger/tables.ts'
import { viewOf } from '../loop/tables.ts'
import { clock } from '../system/clock.ts'

/** Number of jobs examined before yielding to the event loop. */
const jobsPerBatch = 200

/**
 * Returns the maximum cost of the most expensive pending task if a new slice is needed now or soon,
 * otherwise 0. `requested` is the amount of the last request. If that yielded no slice, the
 * authority does not have that much, so the next cheaper task is used.
 */
export async function sliceDemand(
  here: SiteName,
  tables: Tables,
  project: string,
  requested?: bigint,
): Promise<bigint> {
  const view = viewOf(tables)
  const now = clock.now()
  const known = [...view.entries('ledgerGrants')]
    .map(([, grant]) => grant)
    .filter(
      (grant) =>
        grant.grantee === here && isSameProject(grant.name, project) && grant.untilEpochMs > now,
    )
  const own = withoutSuspended(view, known)
  const free = own.reduce<bigint>((max, grant) => (freeOf(grant) > max ? freeOf(grant) : max), 0n)
  const left = own.reduce((sum, grant) => sum + freeOf(grant), 0n)
  const all = own.reduce((sum, { amount }) => sum + amount, 0n)
  const isServed = own.some(({ startsEpochMs }) => startsEpochMs > now - sliceEveryMs)
  const below = isServed ? undefined : requested
  const costliest = await costliestTask(here, tables, project, below)
  return left * 4n < all || free < costliest ? costliest : 0n
}

/**
 * Returns the cost of the most expensive pending task. Jobs with the same requirements are priced
 * once. Tasks above the project's limit are ignored, because no slice can pay for them.
 */
async function costliestTask(
  here: SiteName,
  tables: Tables,
  project: string,
  below: bigint | undefined,
): Promise<bigint> {
  const view = viewOf(tables)
  const context = { view, self: { site: here }, now: clock.now() }
  const max = view.get('projects', project)?.most
  const priced = new Set<string>()
  let costliest = 0n
  const jobs = [...view.entries('jobs')].filter(
    ([, { state, waiting }]) => state.kind !== 'ended' && rangesSize(waiting) > 0,
  )
  for (const [at, [, job]] of jobs.entries()) {
    if (at % jobsPerBatch === jobsPerBatch - 1) await clock.sleep(0)
    const document = documentNow(view, job.id)
    if (!document || document.allocation !== undefined) continue
    if (!isSameProject(document.project ?? '', project)) continue
    const offers = offersUnpaid(context, job)
    const { cores, memory_mib, walltime_seconds } = document
    const signature = JSON.stringify([
      cores,
      memory_mib,
      walltime_seconds,
      needsOf(document),
      offers.map(({ site }) => site),
    ])
    if (priced.has(signature)) continue
    priced.add(signature)
    const cheapest = cheapestTask(context, job.id, offers)
    const isPayable =
      (max === undefined || cheapest <= max) && (below === undefined || cheapest < below)
    if (cheapest > costliest && isPayable) costliest = cheapest
  }
  return costliest
}
