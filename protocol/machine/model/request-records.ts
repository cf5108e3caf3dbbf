// Defines what a host knows about the requests that its scheduler accepts [BID-15].

import type { SiteName } from '../../base/ids.ts'
import type { Needs } from '../../rules/jobs/needs.ts'
import type { Announcement } from '../../rules/market/announce.ts'

/** What the scheduler would receive for one task, as far as a call for bids determines it. */
export interface RequestShape extends Pick<Needs, 'chunks' | 'gpus' | 'licences'> {
  readonly cores: number
  readonly memoryMib: number
  readonly walltimeSeconds: number
  readonly isGuest: boolean
  /** The queue of the price row. */
  readonly queue?: string
  /** The job account, and its owner's name at the home. Default: the daemon's account. */
  readonly account?: { readonly name: string; readonly user: string }
  readonly chargeAccount?: string
}

export type RequestVerdict =
  /** `unknown`: the scheduler did not respond, or its response depends on the moment. */
  | { readonly kind: 'unknown' }
  /** [BID-16] `waitSeconds` is the scheduler's estimate, if it has one. */
  | { readonly kind: 'accepted'; readonly waitSeconds?: number }
  | {
      readonly kind: 'rejected'
      readonly words: string
      /** The scheduler also rejects a request that it should accept. */
      readonly isGeneral?: true
    }

export interface RequestTest {
  /** The last verdict. It applies until a later test completes, or until it is forgotten. */
  readonly verdict?: RequestVerdict
  readonly epochMs: number
  /** Present while a test is in progress. */
  readonly startedEpochMs?: number
  /** The shape of that test. */
  readonly shape?: RequestShape
  /** Only in the record of a size class. */
  readonly estimate?: WaitEstimate
}

/** [BID-16] The result of the latest test in a size class. */
export interface WaitEstimate {
  readonly epochMs: number
  readonly waitSeconds: number | undefined
  /** Whether enough cores were idle. The estimate is void once that changes. */
  readonly hadIdleCores: boolean
}

export interface RequestTesting {
  /** The calls that wait for a test. */
  readonly waiting: readonly WaitingCall[]
  /** By home, and `*` for all: when the budget of scheduler commands will be full again. */
  readonly paidUntil: Readonly<Record<string, number>>
  /** Digests of the latest requests that the scheduler has accepted in a submission [RUN-10]. */
  readonly accepted: readonly string[]
  /** Present if the scheduler appears to reject every request. */
  readonly fault?: { readonly sinceEpochMs: number; readonly words: string }
}

interface WaitingCall {
  readonly call: Announcement
  readonly key: string
  readonly dueEpochMs: number
}

/** Identifies a test in its effect and its event. */
export interface TestName {
  readonly key: string
  readonly home: SiteName
  readonly startedEpochMs: number
}

export interface RequestTables {
  /** Volatile. By the digest of a shape or of a size class, oldest first. */
  requestTests: RequestTest
  /** Volatile. Key 'own'. */
  requestTesting: RequestTesting
}
