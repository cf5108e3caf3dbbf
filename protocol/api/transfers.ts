// Response types of the local API for the transfer of a job's inputs to its hosts.

import type { JobDetail, JobSummary } from './jobs.ts'

export type StagingRow = NonNullable<JobSummary['staging']>
export type ProgressRow = NonNullable<JobSummary['progress']>[number]
export type TransferRow = NonNullable<JobDetail['transfers']>[number]

/** The inputs that a job's hosts do not get from its home. */
export interface RemoteInputs {
  /** The first few. `source` is a URL, or a data set with its subpath. */
  readonly rows: readonly {
    readonly kind: 'url' | 'dataset'
    readonly source: string
    /** The name in the task's directory. */
    readonly path: string
    /** Present if only this task gets the input. */
    readonly task?: number
    readonly sizeBytes?: number
  }[]
  readonly total: number
}
