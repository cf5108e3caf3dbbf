// Response types of the local API for the transfer of a job's inputs to its hosts.

/** Both fields are absent if the job's inputs are small. */
export interface TransferEstimate {
  /** Input bytes that the site must fetch before its first task. */
  readonly transferBytes?: number
  /** Estimated time to fetch them. The start and completion times include it. */
  readonly transferSeconds?: number
}

/** Progress of the hosts that are fetching inputs or unpacking the image, summed over the hosts. */
export interface StagingRow {
  readonly bytesDone: number
  readonly bytesTotal: number
  readonly unpacking?: true
}
