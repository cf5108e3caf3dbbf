// Defines what the agent stores about a forwarded job, from the start of its proxy until its end or
// return, and the state that follows from it.
//
// Invariant: the state itself is not stored, so it cannot contradict these fields.

import type { StayCause } from '../rules/jobs/stay-reasons.ts'

export type OutputStream = 'stdout' | 'stderr'

export interface Forwarded {
  /** The proxy partition, and the job's own time limit and `Requeue` flag. */
  readonly partition: string
  readonly minutes: number | undefined
  readonly mayRequeue: boolean
  /** Slurm's count of restarts when the latest proxy started, and that proxy's process ID. */
  readonly restarts: number
  readonly pid: number
  /** Tells the job from a later one with the same ID. */
  readonly digest: string
  /** The job's id at the daemon, from the claim on. */
  readonly job?: string | undefined
  /** [FORWARD-4] How often the hand-over has released its claim. */
  readonly releases?: number
  /** The value of `--signal` that the host applies. */
  readonly signal?: string | undefined
  /** The longest time limit that the agent has asked for and not withdrawn. */
  readonly extendedMinutes?: number
  /** Present if the proxy was replaced: the streams whose files Slurm is known to have emptied. */
  readonly emptied?: readonly OutputStream[] | undefined
  readonly returning?: Return
  /** [FORWARD-14] It is final, whatever becomes of the job at the daemon. */
  readonly outcome?: Delivery
  /** When the proxy was given the exit code, and whether it has exited with it. */
  readonly deliveredEpochMs?: number | undefined
  readonly isDone?: boolean
}

export interface Delivery {
  readonly code: number
  /** For the job's comment. If it `isNoted`, also for its error file. */
  readonly text: string
  readonly isNoted: boolean
}

export interface Return {
  readonly why: string
  /** Absent if the daemon knows it. */
  readonly cause?: StayCause
  /** The job could run at another site later. */
  readonly isTemporary?: boolean
}

/** README.md has the transitions. */
export type ProxyState =
  | { readonly kind: 'unknown' }
  | { readonly kind: 'awaiting' }
  | { readonly kind: 'away'; readonly job: string }
  | { readonly kind: 'returning'; readonly job: string | undefined; readonly returning: Return }
  | { readonly kind: 'delivered'; readonly job: string }
  | { readonly kind: 'done'; readonly deliveredEpochMs: number }

/** [FORWARD-4] The proxy begins to wait for another copy. */
export function released(stored: Forwarded): Forwarded {
  return { ...stored, job: undefined, releases: (stored.releases ?? 0) + 1 }
}

export function proxyStateOf(stored: Forwarded | undefined): ProxyState {
  if (!stored) return { kind: 'unknown' }
  const { job, returning, deliveredEpochMs, isDone } = stored
  if (isDone) return { kind: 'done', deliveredEpochMs: deliveredEpochMs ?? 0 }
  if (returning) return { kind: 'returning', job, returning }
  if (job === undefined) return { kind: 'awaiting' }
  return { kind: deliveredEpochMs === undefined ? 'away' : 'delivered', job }
}
