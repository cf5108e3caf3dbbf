// Builds the request for an auction round, for the pending tasks of a job or for a job that has not
// been submitted yet.

import type { SiteName } from '../../base/ids.ts'
import { rangesSize } from '../../base/ranges.ts'
import type { Microcredits } from '../../base/units.ts'
import type { JobPieces } from '../../rules/market/locality/pieces.ts'
import type { ConstrainedJob } from '../model/current-job.ts'
import type { Job } from '../model/home-records.ts'
import type { Turn } from '../model/turn.ts'
import { inputBytes } from './inherited-inputs.ts'
import { budgetLeft, documentOf, openContracts } from './records.ts'

export interface AuctionRequest {
  readonly document: ConstrainedJob
  readonly tasks: number
  readonly inputsBytes: number
  readonly pieces?: JobPieces | undefined
  readonly budgetLeft: Microcredits
  /** [ANNOUNCE-11] Seed that, combined with the site names, breaks ties between equal sites. */
  readonly lot: string
  /** Sites that already run tasks of the job and are not called again. */
  readonly taken: readonly SiteName[]
  /** Sites that the owner has moved the job away from. */
  readonly avoid: readonly SiteName[]
  /** The job being auctioned. Absent if the job has not been submitted. */
  readonly job?: Job
}

export function auctionRequestFor(turn: Turn, job: Job): AuctionRequest {
  return {
    document: documentOf(turn, job.id),
    tasks: rangesSize(job.waiting),
    inputsBytes: inputBytes(turn, job.id),
    pieces: turn.view.get('jobPieces', job.id),
    budgetLeft: budgetLeft(turn, job),
    lot: `${job.sid} ${job.round + 1}`,
    taken: openContracts(turn, job).map((contract) => contract.host),
    avoid: turn.view.get('jobOrders', job.id)?.avoid ?? [],
    job,
  }
}
