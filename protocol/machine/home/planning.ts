// Collects the inputs for planning a job: the bids of a round and the constraints on the plan.

import { limits } from '../../base/limits.ts'
import type { Microcredits } from '../../base/units.ts'
import { freeOf } from '../../rules/ledger/tables.ts'
import { reserveMs } from '../../rules/market/deadlines.ts'
import { guestMarginMs } from '../../rules/market/guests.ts'
import { planSitesMax, type PlanBid, type PlanConstraint } from '../../rules/market/plans.ts'
import { isFrozen } from '../ledger/evidence.ts'
import type { ConstrainedJob } from '../model/current-job.ts'
import type { Turn } from '../model/turn.ts'
import type { BidEntry } from './prices/bid-entry.ts'
import { grantFor, payableFor } from './records.ts'
import { rankOf, type Entries } from './shortlist.ts'

export function planConstraint(
  turn: Turn,
  document: ConstrainedJob,
  { tasks, budget }: { readonly tasks: number; readonly budget: Microcredits },
): PlanConstraint {
  const deadlineMs = document.late === 'finish' ? 0 : (document.deadline_ms ?? 0)
  const leftMs = deadlineMs - turn.now - reserveMs
  const seconds = Math.min(
    document.whole || Infinity,
    deadlineMs > 0 ? Math.max(0, Math.floor(leftMs / 1_000)) : Infinity,
  )
  // An allocation is shared by all sites.
  const grant = grantFor(turn, document)
  const free = grant ? freeOf(grant) : budget
  return {
    tasks,
    budget: free < budget ? free : budget,
    sitesMax: document.sites_max || planSitesMax,
    tasksAtOnce: document.tasks_at_once,
    ...(seconds < Infinity && { deadlineSeconds: seconds }),
  }
}

export function planBids(
  turn: Turn,
  document: ConstrainedJob,
  entries: Readonly<Entries>,
): PlanBid[] {
  return Object.values(entries).flatMap((entry) =>
    entry.kind === 'bid' && !entry.leftOut && !isFrozen(turn.view, entry.bid.host)
      ? [planBid(turn, document, entry)]
      : [],
  )
}

function planBid(turn: Turn, document: ConstrainedJob, entry: BidEntry): PlanBid {
  const { bid, transfer, taskCap, completionSeconds } = entry
  const offer = turn.view.get('offers', bid.host)?.offer
  const own = bid.host === turn.self.site
  const payable =
    own || taskCap === 0n
      ? BigInt(limits.tasksPerJob)
      : payableFor(turn, document, bid.host) / taskCap
  const limit = BigInt(limits.tasksPerJob)
  const until = own ? undefined : offer?.guests?.until_ms
  return {
    bid,
    transfer,
    taskCap,
    completionSeconds,
    rank: offer ? rankOf(turn, document, offer) : 0n,
    affordable: Number(payable < limit ? payable : limit),
    untilSeconds: until && Math.floor((until - guestMarginMs - turn.now) / 1_000),
  }
}
