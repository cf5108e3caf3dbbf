// Computes when a scheduler starts the job of a rental, and formats that time for its commands.
// Pure.
//
// Schedulers start jobs up to a minute late, so the job begins early and its script waits
// [RENT-10]. Commands parse times in the caller's time zone, where one hour per year is ambiguous.
// They therefore receive UTC and run with `utc` in their environment.

/** Times of a rental at the scheduler. */
export interface RentalTiming {
  /** Earliest start of the job and its reservation, in whole seconds. Undefined: immediately. */
  readonly beginsEpochMs: number | undefined
  /** Maximum time that the job waits for the start. It is added to the job's time limit. */
  readonly leadSeconds: number
  /** End of the reservation, in whole seconds. */
  readonly endsEpochMs: number
}

/** A POSIX time zone, which needs no time zone database. */
export const utc = { TZ: 'UTC0' } as const

const marginSeconds = 300
/** A command may take this long to reach the scheduler, which may reject a time in the past. */
const latencySeconds = 5

/** Rounds up, because a machine must not start early. */
export function startSecondOf(startsEpochMs: number): number {
  return Math.ceil(startsEpochMs / 1_000)
}

export function reservationEndOf({
  startsEpochMs,
  walltimeSeconds,
}: {
  readonly startsEpochMs: number
  readonly walltimeSeconds: number
}): number {
  return (startSecondOf(startsEpochMs) + walltimeSeconds + marginSeconds) * 1_000
}

/** @param headroomSeconds the amount by which the queue's time limit exceeds the walltime */
export function rentalTiming({
  startsEpochMs,
  walltimeSeconds,
  headroomSeconds,
  nowEpochMs,
}: {
  readonly startsEpochMs: number
  readonly walltimeSeconds: number
  readonly headroomSeconds: number
  readonly nowEpochMs: number
}): RentalTiming {
  const start = startSecondOf(startsEpochMs)
  const leftSeconds = Math.max(0, start - Math.floor(nowEpochMs / 1_000))
  const leadSeconds = Math.max(0, Math.min(marginSeconds, headroomSeconds))
  const endsEpochMs = reservationEndOf({ startsEpochMs, walltimeSeconds })
  return leftSeconds <= Math.min(leadSeconds + latencySeconds, Math.max(0, headroomSeconds))
    ? { beginsEpochMs: undefined, leadSeconds: leftSeconds, endsEpochMs }
    : { beginsEpochMs: (start - leadSeconds) * 1_000, leadSeconds, endsEpochMs }
}

/** Formats a time for Slurm: `2030-01-18T17:55:00`. */
export function slurmTime(epochMs: number): string {
  return new Date(epochMs).toISOString().slice(0, 19)
}

/** Formats a time for Grid Engine, PBS and Torque: `203001181755.00`. */
export function posixTime(epochMs: number): string {
  const digits = slurmTime(epochMs).replaceAll(/\D/g, '')
  return `${digits.slice(0, 12)}.${digits.slice(12)}`
}

/**
 * Formats a time for LSF: `2030:01:18:17:55`. Rounds up to the minute, so that the job's time limit
 * still covers the wait.
 */
export function lsfTime(epochMs: number): string {
  return slurmTime(Math.ceil(epochMs / 60_000) * 60_000)
    .slice(0, 16)
    .replaceAll(/\D/g, ':')
}
