// Types of the local API for the reasons for which jobs stay at their home.

import { integer, list, openRecord, optional, text, type Shaped } from '../base/shape.ts'
import { stayCauseShape } from '../handling/stay-causes.ts'
import { jobDocumentShape } from '../rules/jobs/job.ts'
import type { StayCause } from '../rules/jobs/stay-reasons.ts'

export const stayDaysMax = 30
export const overflowStaysMax = 10_000

/** [STAY-2] `quoted` is the job as no other site would take it. Without a field, nothing is recorded. */
export const stayReportShape = openRecord({
  cause: optional(stayCauseShape),
  quoted: optional(jobDocumentShape),
})

const count = integer({ min: 0, max: 2 ** 32 })
/** [STAY-3] `id` is that of a Slurm job or array, and `cores` those of one task. */
export const overflowStaysShape = openRecord({
  jobs: list(
    openRecord({
      id: count,
      user: text({ bytesMax: 256 }),
      tasks: count,
      cores: count,
      cause: stayCauseShape,
    }),
    { max: overflowStaysMax },
  ),
})
export type OverflowStays = Shaped<typeof overflowStaysShape>

export interface StayRow extends StayCause {
  readonly reason: string
  /** The setting or step that would remove the reason. */
  readonly fix: string
  /** Cores times waiting time, in the period. */
  readonly coreSeconds: number
  /** What waits now. A job outside an array is one task. */
  readonly tasks: number
  readonly cores: number
  readonly userCount: number
  /** Those with the most core time, in descending order. */
  readonly users: readonly { readonly user: string; readonly coreSeconds: number }[]
}

export interface StaysResponse {
  readonly days: number
  /** In descending order of core time. */
  readonly rows: readonly StayRow[]
  readonly omittedRows: number
}

/** `advice` tells the owner of a quoted job what to change. */
export type AdvisedCause = StayCause & { readonly advice?: string }
