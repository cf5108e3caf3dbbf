// Records of a host: contracts, tranches and tasks that it runs for homes.

import type { ContractId, Hash, Sid, SiteName, TrancheId } from '../../base/ids.ts'
import type { Ranges } from '../../base/ranges.ts'
import type { Microcredits } from '../../base/units.ts'
import type { TaskReport } from '../../rules/jobs/run.ts'
import type { Announcement } from '../../rules/market/announce.ts'
import type { ChosenAccount, InputTree, Ran } from '../../rules/market/contract.ts'

export interface HostContract {
  readonly id: ContractId
  readonly home: SiteName
  readonly sid: Sid | ''
  readonly cores: number
  readonly memoryMib: number
  readonly walltimeSeconds: number
  /** Graphics processors of a task; absent: none. */
  readonly gpus?: number
  /** The local account that its tasks run under; absent: the node's own. */
  readonly account?: ChosenAccount
  readonly leaseSeconds: number
  readonly slots: number
  readonly queueSlots: number
  /** How many of the slots are reserved for it. It loses those that it does not use. */
  readonly kept: number
  readonly tasksMax: number
  /** Tasks of its tranches that have not ended, and how many of them run. */
  readonly outstanding: number
  readonly running: number
  /** Run time of the tasks that are done; absent: none. */
  readonly ran?: Ran
  /** Tranches that are not settled. The contract is kept while there are any. */
  readonly tranches: number
  /** Until when idle slots are reserved for it. */
  readonly reservedUntilEpochMs: number
  /** Until then its holds are taken at its price, whatever the list says; absent: no longer. */
  readonly pricedUntilEpochMs?: number
  /** The scheduler's queue that its price is for; absent: the usual ones. */
  readonly queue?: string
  /** The row of the price list that the site's own program chose for it; absent: none. */
  readonly row?: string
  readonly open: boolean
  /** The home has closed it, but an earlier hold still waits for its proof. */
  readonly closing?: true
  /** Its job is among those of a month (usage-months.ts). */
  readonly counted?: 1
}

export interface HostTranche {
  readonly id: TrancheId
  readonly contract: ContractId
  readonly home: SiteName
  readonly hold: Sid | ''
  readonly committed: { readonly doc: Hash | ''; readonly tasks: number }
  /** When the hold arrived; earlier tranches start first. */
  readonly takenEpochMs: number
  readonly tasks: Ranges
  /** Random text of the tranche's document, so that nobody can guess it from its hash. */
  readonly salt: string
  readonly inputs?: InputTree
  /** From the message `documents`. Absent: the home accepts no checkpoints or file attributes. */
  readonly restarts?: number
  readonly phase: HostPhase
  readonly directive: 'none' | 'go' | 'stop' | 'lapsed'
  readonly leaseUntilEpochMs: number
  readonly revision: number
  readonly ackedRevision: number
  /**
   * When the oldest unanswered report was sent; 0 when all are answered. The lease counts from
   * there.
   */
  readonly sentEpochMs: number
  readonly sentRevision: number
  readonly taken: Ranges
  /** How many tasks have not ended. */
  readonly open: number
  /** How many tasks have failed, for usage records; absent: none. */
  readonly failed?: number
  readonly endedEpochMs: number
  readonly tries: number
  readonly detail: string
  /** Its files are here, and it waits until guests may have more cores. */
  readonly isStaged?: true
  /** Why tasks of it that had not started were taken out of the scheduler's queue. */
  readonly givenBack?: string
  /** Why this host has stopped the tranche; '' when it has not. */
  readonly notice: string
}

export type HostPhase =
  /** The hold was taken. Waits for the documents and for the home's `go`. */
  | 'waiting'
  | 'staging'
  | 'submitting'
  | 'running'
  /** Every task has ended. Waits until the final claim can be issued. */
  | 'settling'
  | 'claimed'
  /** Paid or given up. Kept until the directories are gone. */
  | 'settled'

export interface HostTask extends TaskReport {
  readonly tranche: TrancheId
  readonly revision: number
  /** When it was first seen to run, by the node's clock. The scheduler's clock may differ. */
  readonly seenEpochMs: number
}

/** Submissions that the local scheduler has refused since it last took one. */
export interface SubmitRefusals {
  /** Refusals in a row that mean the whole site, not one job. */
  readonly times: number
  readonly sinceEpochMs: number
  readonly words: string
  /** Until then the site takes no work. */
  readonly restUntilEpochMs: number
  /** How many tasks of ours the scheduler takes at a time. Holds until `fewUntilEpochMs`. */
  readonly tasksMax: number
  readonly fewUntilEpochMs: number
}

/** A call of another site, who decided the answer, and what came of it. */
export interface AnsweredCall {
  readonly epochMs: number
  /** How often the home has called for the same in a row, and was refused. */
  readonly times: number
  readonly home: SiteName
  readonly tasks: number
  /** Of a task, like all that follows. */
  readonly cores: number
  readonly memoryMib: number
  readonly gpus: number
  readonly walltimeSeconds: number
  readonly by: DecidedBy
  /** Of the price list; absent: it was refused before there was a price. */
  readonly row?: string
  /** The factor on the row's prices, and the most that a task may cost; absent: no bid. */
  readonly asked?: { readonly factorPermille: number; readonly task: Microcredits }
  /** Why the answer of the site's own program did not count. */
  readonly trouble?: string
  readonly outcome: CallOutcome
}

/** `nobody`: the site's own program did not answer, and the config decided. */
export type DecidedBy = 'rules' | 'load' | 'program' | 'nobody'

export type CallOutcome =
  | { readonly kind: 'refused'; readonly reason: string; readonly detail: string }
  /** The bid stands. */
  | { readonly kind: 'open' }
  | { readonly kind: 'won'; readonly tasks: number }
  | { readonly kind: 'lost' }
  /** The home has not said what it decided. */
  | { readonly kind: 'expired' }

/** A call that the site's own program thinks about. */
export interface OpenQuestion {
  readonly home: SiteName
  readonly call: Announcement
}
