// Gathers what a round of an auction asks for: the waiting tasks of a job, or of one that nobody
// has submitted yet.

import type { SiteName } from '../../base/ids.ts'
import { rangesSize } from '../../base/ranges.ts'
import type { Microcredits } from '../../base/units.ts'
import type { WishedJob } from '../model/current-job.ts'
import type { Job } from '../model/home-records.ts'
import type { Turn } from '../model/turn.ts'
import { inputBytes } from './inherited-inputs.ts'
import { budgetLeft, documentOf, openContracts } from './records.ts'

export interface AuctionRequest {
  readonly document: WishedJob
  readonly tasks: number
  readonly inputsBytes: number
  readonly budgetLeft: Microcredits
  /** [ANNOUNCE-11] Decides among equal sites, together with their names. */
  readonly lot: string
  /** Sites that take its tasks already, and are not asked again. */
  readonly taken: readonly SiteName[]
  /** Sites that its owner had it moved away from. */
  readonly avoid: readonly SiteName[]
  /** Absent: there is no such job yet. */
  readonly job?: Job
}

export function auctionRequestFor(turn: Turn, job: Job): AuctionRequest {
  return {
    document: documentOf(turn, job.id),
    tasks: rangesSize(job.waiting),
    inputsBytes: inputBytes(turn, job.id),
    budgetLeft: budgetLeft(turn, job),
    lot: `${job.sid} ${job.round + 1}`,
    taken: openContracts(turn, job).map((contract) => contract.host),
    avoid: turn.view.get('jobOrders', job.id)?.avoid ?? [],
    job,
  }
}
