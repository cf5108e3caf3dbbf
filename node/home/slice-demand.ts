// Works out whether a home needs more of a project's allowance, and for how dear a task [SLICE-1].

import type { SiteName } from '../../protocol/base/ids.ts'
import { rangesSize } from '../../protocol/base/ranges.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { cheapestTask, offersUnpaid } from '../../protocol/machine/home/prices/unfunded-task.ts'
import { withoutResting } from '../../protocol/machine/home/users/allocations.ts'
import { documentNow } from '../../protocol/machine/model/current-job.ts'
import { needsOf } from '../../protocol/rules/jobs/needs.ts'
import { isSameProject } from '../../protocol/rules/jobs/users/project-name.ts'
import { sliceEveryMs } from '../../protocol/rules/jobs/users/slices.ts'
import { freeOf } from '../../protocol/rules/ledger/tables.ts'
import { viewOf } from '../loop/tables.ts'
import { clock } from '../system/clock.ts'

/** So many jobs are looked at before the node does something else. */
const jobsAtOnce = 200

/**
 * What the dearest waiting task may cost, if a new slice is needed for it or soon; else 0.
 * `asked`: the last wish. If no slice came of it, the authority has not so much, and a cheaper task
 * is next.
 */
export async function wantedFor(
  here: SiteName,
  tables: Tables,
  project: string,
  asked?: bigint,
): Promise<bigint> {
  const view = viewOf(tables)
  const now = clock.now()
  const known = [...view.entries('ledgerGrants')]
    .map(([, grant]) => grant)
    .filter(
      (grant) =>
        grant.grantee === here && isSameProject(grant.name, project) && grant.untilEpochMs > now,
    )
  const own = withoutResting(view, known)
  const free = own.reduce<bigint>(
    (most, grant) => (freeOf(grant) > most ? freeOf(grant) : most),
    0n,
  )
  const left = own.reduce((sum, grant) => sum + freeOf(grant), 0n)
  const all = own.reduce((sum, { amount }) => sum + amount, 0n)
  const isServed = own.some(({ startsEpochMs }) => startsEpochMs > now - sliceEveryMs)
  const below = isServed ? undefined : asked
  const costliest = await costliestTask(here, tables, project, below)
  return left * 4n < all || free < costliest ? costliest : 0n
}

/** Jobs of one form are priced once. No slice pays for a task that costs more than `most`. */
async function costliestTask(
  here: SiteName,
  tables: Tables,
  project: string,
  below: bigint | undefined,
): Promise<bigint> {
  const view = viewOf(tables)
  const books = { view, self: { site: here }, now: clock.now() }
  const most = view.get('projects', project)?.most
  const priced = new Set<string>()
  let costliest = 0n
  const jobs = [...view.entries('jobs')].filter(
    ([, { state, waiting }]) => state.kind !== 'ended' && rangesSize(waiting) > 0,
  )
  for (const [at, [, job]] of jobs.entries()) {
    if (at % jobsAtOnce === jobsAtOnce - 1) await clock.sleep(0)
    const document = documentNow(view, job.id)
    if (!document || document.allocation !== undefined) continue
    if (!isSameProject(document.project ?? '', project)) continue
    const offers = offersUnpaid(books, job)
    const { cores, memory_mib, walltime_seconds } = document
    const form = JSON.stringify([
      cores,
      memory_mib,
      walltime_seconds,
      needsOf(document),
      offers.map(({ site }) => site),
    ])
    if (priced.has(form)) continue
    priced.add(form)
    const cheapest = cheapestTask(books, job.id, offers)
    const isPayable =
      (most === undefined || cheapest <= most) && (below === undefined || cheapest < below)
    if (cheapest > costliest && isPayable) costliest = cheapest
  }
  return costliest
}
