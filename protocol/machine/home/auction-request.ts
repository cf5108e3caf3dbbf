// Builds the request for an auction round, for the pending tasks of a job or for a job that has not
// been submitted yet.

import type { SiteName } from '../../base/ids.ts'
import { rangesSize } from '../../base/ranges.ts'
import { clampMicrocredits, type Microcredits } from '../../base/units.ts'
import type { JobPieces } from '../../rules/market/locality/pieces.ts'
import type { ConstrainedJob } from '../model/current-job.ts'
import type { Auction, Job } from '../model/home-records.ts'
import { auctionKey } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'
import { inputBytes } from './inherited-inputs.ts'
import { budgetLeft, documentOf } from './records.ts'

export interface AuctionRequest {
  readonly document: ConstrainedJob
  readonly tasks: number
  readonly inputsBytes: number
  readonly pieces?: JobPieces | undefined
  readonly budgetLeft: Microcredits
  /** [ANNOUNCE-11] Seed that, combined with the site names, breaks ties between equal sites. */
  readonly lot: string
  /** Sites that are not called: the job has a contract there, or other jobs go first. */
  readonly taken: readonly SiteName[]
  /** Sites that are called before all others. */
  readonly preferred?: readonly SiteName[]
  /** Sites that the owner has moved the job away from. */
  readonly avoid: readonly SiteName[]
  /** [ANNOUNCE-20] Present for a follow-up round: the sites that are not called again. */
  readonly passedOver?: readonly SiteName[]
  /** The job being auctioned. Absent if the job has not been submitted. */
  readonly job?: Job
}

const passedOverMax = 256

export function auctionRequestFor(turn: Turn, job: Job): AuctionRequest {
  const previous = turn.view.get('auctions', auctionKey(job.id, job.round))
  const round = turn.view.get('openRounds', job.id)
  return {
    document: documentOf(turn, job.id),
    tasks: round?.revises ? round.tasks : rangesSize(job.waiting),
    inputsBytes: inputBytes(turn, job.id),
    pieces: turn.view.get('jobPieces', job.id),
    budgetLeft: clampMicrocredits(budgetLeft(turn, job) + (round?.revises?.reserved ?? 0n)),
    lot: `${job.sid} ${job.round + 1}`,
    taken: round?.skipped ?? [],
    ...(round && { preferred: round.preferred }),
    avoid: turn.view.get('jobOrders', job.id)?.avoid ?? [],
    ...(previous && awaitsFollowUp(turn, previous) && { passedOver: passedOverBy(previous) }),
    job,
  }
}

/** [ANNOUNCE-20] Returns whether pending tasks wait for the free slots of further sites. */
export function isSpreading(turn: Turn, job: Job): boolean {
  const latest = turn.view.get('auctions', auctionKey(job.id, job.round))
  if (!latest) return false
  return latest.closedEpochMs === 0 ? latest.passedOver !== undefined : awaitsFollowUp(turn, latest)
}

/** A follow-up round that does not open within one window, as in a closed queue, is abandoned. */
function awaitsFollowUp({ now, self }: Turn, { hasMoreSites, closedEpochMs }: Auction): boolean {
  return hasMoreSites === true && now < closedEpochMs + self.market.windowMs
}

function passedOverBy({ entries, passedOver = [] }: Auction): SiteName[] {
  const unawarded = Object.entries(entries).flatMap(([site, entry]) =>
    entry.kind === 'unfit' || (entry.kind === 'bid' && entry.awarded > 0) ? [] : [site as SiteName],
  )
  return [...passedOver, ...unawarded].slice(-passedOverMax)
}
