// Ranks the guest jobs of a host among its local jobs, so that neither starve [GUEST-5].

export const guestYieldSecondsDefault = 6 * 3_600

interface PendingJob {
  readonly submittedEpochMs: number
  readonly isGuest: boolean
  readonly isInterruptible?: boolean
}

/**
 * Returns the time from which no later local job overtakes this job. A queue is sorted by it, in
 * ascending order. An interruptible guest uses only idle cores, so it always yields.
 */
export function queueRankMs(job: PendingJob, yieldSeconds = guestYieldSecondsDefault): number {
  if (!job.isGuest) return job.submittedEpochMs
  return job.isInterruptible ? Number.MAX_SAFE_INTEGER : job.submittedEpochMs + yieldSeconds * 1_000
}
