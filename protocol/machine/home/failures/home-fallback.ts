// [TRANCHE-10] Decides whether a job can run at its home, now or once the home has capacity. Such a
// job does not depend on the hosts that refuse it.

import type { JobId } from '../../../base/ids.ts'
import { clampMicrocredits } from '../../../base/units.ts'
import type { AuctionEntry, Job } from '../../model/home-records.ts'
import { auctionKey } from '../../model/tables.ts'
import type { Turn } from '../../model/turn.ts'
import { auctionRequestFor } from '../auction-request.ts'
import { documentOf } from '../records.ts'
import { eligibilityJudge } from '../shortlist.ts'
import { hasBars, hasReturnedTasks, liftBars, returnOf } from './refusers.ts'

/** The reasons for which a job would wait in the home's scheduler. */
const passingReasons: ReadonlySet<string> = new Set([
  'busy',
  'too_many_bids',
  'spool',
  'draining',
  'scheduler_unknown',
])

export function mayRunAtHome(turn: Turn, job: Job): boolean {
  const { view, self } = turn
  if (job.native) return true
  const { place, sites, budget } = documentOf(turn, job.id)
  if (job.rental || place === 'remote') return false
  if (returnOf(job, self.site)?.isRefusal && hasReturnedTasks(turn, job, self.site)) return false
  const response = latestResponse(turn, job)
  const isRefused =
    response?.kind === 'refused' && (response.isRejection || !passingReasons.has(response.reason))
  if (isRefused) return false
  const own = view.get('offers', self.site)
  // After startup, the site has no offer until its scheduler responds.
  if (!own) return sites.length === 0 || sites.includes(self.site)
  // The amounts that are reserved at other sites come back.
  const budgetLeft = clampMicrocredits(budget - job.spent)
  const verdict = eligibilityJudge(turn, { ...auctionRequestFor(turn, job), budgetLeft })(own)
  return verdict !== undefined && (!verdict.why || passingReasons.has(verdict.why.reason))
}

/** Calls the barred hosts again if the job turns out to depend on them. */
export function reviewBars(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)!
  if (hasBars(job) && !mayRunAtHome(turn, job)) liftBars(turn, id)
}

/** Returns the home's latest bid or refusal. A round omits a home that is known to be full. */
function latestResponse({ view, self }: Turn, { id, round }: Job): AuctionEntry | undefined {
  for (let at = round; at > 0; at--) {
    const auction = view.get('auctions', auctionKey(id, at))
    const entry = auction?.entries[self.site]
    if (!auction || entry?.kind === 'bid' || entry?.kind === 'refused') return entry
  }
  return undefined
}
