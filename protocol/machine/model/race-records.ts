// Defines the records of a task that is queued at several sites. See home/copies/README.md.

import type { SiteName, TrancheId } from '../../base/ids.ts'
import type { Microcredits } from '../../base/units.ts'

export interface Placement {
  /** '' for a native task in the home's scheduler. */
  readonly tranche: TrancheId
  readonly host: SiteName
  /** The most that the task can cost there. */
  readonly taskCap: Microcredits
  /** [RACE-5] The part of its tranche's `cap` that is reserved for this task. */
  readonly reserved: Microcredits
}

export interface Copy extends Placement {
  /** [COPY-2] It has cores, and waits for the right to run. */
  readonly isAtGate?: boolean
  /** When its host last reported that. */
  readonly reportedEpochMs?: number
  /** [RUN-17] The estimate of its scheduler. */
  readonly expectedEpochMs?: number
  /** [RUN-16] Why it is delayed. */
  readonly detail?: string
}

export type RaceStage =
  /** The original has the right to run. After a release, its hold should end by this time. */
  | { readonly kind: 'queued'; readonly untilEpochMs?: number }
  /** A copy has cores, and the original is being held. */
  | { readonly kind: 'holding'; readonly untilEpochMs: number }
  /** The original is held. The winner has the right to run, and has not reported its start. */
  | { readonly kind: 'granted'; readonly winner: TrancheId; readonly untilEpochMs: number }

export interface Race {
  readonly task: number
  readonly original: Placement
  readonly copies: readonly Copy[]
  readonly stage: RaceStage
  /** The hosts of all its copies, including those that have ended. */
  readonly tried: readonly SiteName[]
  /** The original was not held in time, so the task gets no further copy. */
  readonly isClosed?: true
  /** The original was released in its scheduler after the grant, and must be cancelled. */
  readonly hasOriginalStarted?: true
}

/** Marks the tranche of a copy until its task has started. */
export interface CopyMark {
  readonly user: string
  /** The estimated time for its host to fetch the inputs. */
  readonly seconds: number
  /** [COPY-3] It may pass its gate. */
  readonly isGranted?: true
}
