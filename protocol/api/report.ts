// Response types of the local API for usage and cost reports.

export interface ReportSumsResponse {
  /** Number of tasks that ran and have finished. */
  readonly tasks: number
  readonly failed: number
  readonly coreSeconds: number
  readonly gibSeconds: number
  /**
   * CPU time, and the core-seconds of the tasks for which it was measured. Absent if it was
   * measured for none.
   */
  readonly cpuSeconds?: number
  readonly measuredSeconds?: number
  readonly gpuSeconds?: number
  /** Total time from job submission to the start of each task. Only for this site's jobs. */
  readonly waitedSeconds?: number
  /** Core-seconds of failed tasks. Absent if there are none or the value is unknown. */
  readonly failedSeconds?: number
  /** The part of `coreSeconds` whose results were discarded. Absent if there is none. */
  readonly discardedSeconds?: number
  /** Cost of this site's jobs, or revenue from guest jobs, in microcredits. */
  readonly amount: string
  /** The part of `amount` that was refunded to users. Absent if there is none. */
  readonly refunded?: string
  /** Each job is counted once, in the month and at the site of its first task that ran. */
  readonly jobs: number
}

interface ReportRowResponse extends ReportSumsResponse {
  /** Values that identify this row's group, one for each column in `by`. */
  readonly of: readonly string[]
  /** In the first 1,000 rows of a report by job: its number, while the site has the job. */
  readonly number?: number
  /**
   * In a report by job: from the start of its first task to the end of its last. Absent if unknown.
   */
  readonly ran?: {
    readonly startedEpochMs: number
    readonly endedEpochMs: number
    /** Cores per task. */
    readonly cores: number
  }
}

export interface ReportResponse {
  readonly site: string
  readonly scope: string
  /** Names of the grouping columns, in the order of each row's `of`. */
  readonly by: readonly string[]
  readonly rows: readonly ReportRowResponse[]
  readonly total: ReportSumsResponse
  /**
   * In a report by job: the usage of jobs that are too old to have rows. Absent if there is none.
   */
  readonly unlisted?: ReportSumsResponse
  /** The first month with retained data. Absent if nothing has run yet. */
  readonly since?: string
}

/** The result of a refund or a top-up. */
export interface AdjustmentResponse {
  /** Microcredits. */
  readonly amount: string
  readonly detail: string
}
