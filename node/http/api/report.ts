// The part of the local API about what jobs have used and cost: types, no behaviour.

export interface ReportSumsResponse {
  /** That have ended and had run. */
  readonly tasks: number
  readonly failed: number
  readonly coreSeconds: number
  readonly gibSeconds: number
  /** Processor time, and the core-seconds of the tasks of which it is known; absent: of none. */
  readonly cpuSeconds?: number
  readonly measuredSeconds?: number
  readonly gpuSeconds?: number
  /** From the submission of the job to the start of each task; of own jobs. */
  readonly waitedSeconds?: number
  /** Core-seconds of tasks that have failed; absent: of none, or not known. */
  readonly failedSeconds?: number
  /** Microcredits: what own jobs cost, or what jobs of others have earned. */
  readonly amount: string
  /** The part of `amount` that was refunded to users; absent: none. */
  readonly refunded?: string
  /** Each once: in the month and at the site of the first of its tasks that had run. */
  readonly jobs: number
}

export interface ReportRowResponse extends ReportSumsResponse {
  /** The values of the columns. */
  readonly of: readonly string[]
  /** By job: from the start of its first task to the end of its last; absent: not known. */
  readonly ran?: {
    readonly startedEpochMs: number
    readonly endedEpochMs: number
    /** Of each task. */
    readonly cores: number
  }
}

export interface ReportResponse {
  readonly site: string
  readonly scope: string
  /** The columns of `of`. */
  readonly by: readonly string[]
  readonly rows: readonly ReportRowResponse[]
  readonly total: ReportSumsResponse
  /** By job: what other jobs have used, which are too old to have rows; absent: nothing. */
  readonly unlisted?: ReportSumsResponse
  /** The first month that is kept; absent before anything has run. */
  readonly since?: string
}

/** The result of a refund or a top-up. */
export interface AdjustmentResponse {
  /** Microcredits. */
  readonly amount: string
  readonly detail: string
}
