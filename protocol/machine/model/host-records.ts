// Defines the records of a host: the contracts, tranches and tasks that it runs for homes.

import type { ContractId, Hash, JobId, Sid, SiteName, TrancheId } from '../../base/ids.ts'
import type { Ranges } from '../../base/ranges.ts'
import type { Microcredits } from '../../base/units.ts'
import type { Peer } from '../../rules/jobs/peers.ts'
import type { TaskReport } from '../../rules/jobs/run.ts'
import type { AsOwner } from '../../rules/jobs/users/as-owner.ts'
import type { Allocated } from '../../rules/market/allocation-unit.ts'
import type { Announcement } from '../../rules/market/announce.ts'
import type { CalledSize, ChosenAccount, InputTree, Ran } from '../../rules/market/contract.ts'
import type { Staged } from '../../rules/market/locality/staged.ts'
import type { LostWork } from '../../rules/market/lost-work.ts'
import type { RefusalCode } from '../../rules/market/task-refusal.ts'

export interface HostContract {
  readonly id: ContractId
  readonly home: SiteName
  readonly sid: Sid | ''
  readonly cores: number
  readonly memoryMib: number
  readonly walltimeSeconds: number
  /** [UNIT-1] Absent if the tasks get the cores that they request. */
  readonly allocated?: Allocated
  /** GPUs per task; absent if none. */
  readonly gpus?: number
  /** [PRICE-10] The GPU model of the call, if the price depends on it. */
  readonly gpuModel?: string
  /** The local account that its tasks run under. Defaults to the daemon's account. */
  readonly account?: ChosenAccount
  readonly leaseSeconds: number
  readonly slots: number
  readonly queueSlots: number
  /**
   * Number of slots still reserved for the contract. Unused slots are released. For a rental, the
   * number of machines that still await their credit hold.
   */
  readonly kept: number
  readonly tasksMax: number
  /** Number of unfinished tasks in its tranches, followed by how many of them are running. */
  readonly outstanding: number
  readonly running: number
  /** Runtime of the completed tasks; absent if there are none. */
  readonly ran?: Ran
  /** Number of unsettled tranches. The contract is retained while there are any. */
  readonly tranches: number
  /** When the reservation of idle slots expires. */
  readonly reservedUntilEpochMs: number
  /**
   * Until this time, credit holds are accepted at the contract's price regardless of the price
   * list.
   */
  readonly pricedUntilEpochMs?: number
  /** The scheduler queue that its price applies to; absent for the default queues. */
  readonly queue?: string
  /** The price list row that the pricing program selected, if any. */
  readonly row?: string
  /** Absent for local work, and if neither the job's data nor the price depends on it. */
  readonly called?: CalledSize
  /** [RENT-1] The start of a rental; absent for other jobs. */
  readonly startEpochMs?: number
  /** [RENT-7] Set if `queue` is dedicated to rentals, so that no reservation is needed. */
  readonly isDedicated?: true
  /** [PEERS-2] The machines of a rental at all sites, once the first one here is staged. */
  readonly peers?: readonly Peer[]
  /** [SPARE-2] Present if the host may interrupt the tasks: the time from SIGTERM to SIGKILL. */
  readonly noticeSeconds?: number
  readonly open: boolean
  /** Set if the home has closed the contract but an earlier credit hold still awaits its proof. */
  readonly closing?: true
  /** Set once its job is included in a monthly job count (usage-months.ts). */
  readonly counted?: 1
}

export interface HostTranche {
  readonly id: TrancheId
  readonly contract: ContractId
  readonly home: SiteName
  readonly hold: Sid | ''
  readonly committed: { readonly doc: Hash | ''; readonly tasks: number }
  /** When the credit hold arrived; earlier tranches start first. */
  readonly takenEpochMs: number
  readonly tasks: Ranges
  /** Random salt in the tranche document, so that the document cannot be guessed from its hash. */
  readonly salt: string
  readonly inputs?: InputTree
  /** [RUN-12] How often its task was requeued with its files. */
  readonly restarts: number
  /** [RUN-14] The patterns of the job's checkpoint files, from the `documents` message. */
  readonly checkpoint?: readonly string[]
  /** [FAIL-9] The nodes that the home asks to exclude. */
  readonly avoidedNodes?: readonly string[]
  /** [HOST-6] The tasks run without the recorder. */
  readonly isUnrecorded?: true
  /** [CHILD-2] Set if the tasks may submit jobs. */
  readonly maySubmit?: true
  /** [JOB-19] Absent for a job that has no number. */
  readonly number?: number
  readonly firstTaskNumber?: number
  /** [OWNER-1] Only for a job of this site. */
  readonly asOwner?: AsOwner
  /** [COPY-1] Present for a copy, whose only task starts once its gate is open. */
  readonly gate?: 'closed' | 'open'
  readonly phase: HostPhase
  readonly directive: 'none' | 'go' | 'stop' | 'lapsed'
  readonly leaseUntilEpochMs: number
  readonly revision: number
  readonly ackedRevision: number
  /**
   * When the oldest unacknowledged report was sent, or 0 if there is none. The lease starts then.
   */
  readonly sentEpochMs: number
  readonly sentRevision: number
  readonly taken: Ranges
  /** [ADOPT-6] The tasks that the home has not adopted, and those of them that are not claimed. */
  readonly dropped?: Ranges
  readonly unpaid?: Ranges
  /** Number of unfinished tasks. */
  readonly open: number
  /** Number of failed tasks, for usage records; absent if none. */
  readonly failed?: number
  readonly endedEpochMs: number
  readonly tries: number
  readonly detail: string
  /** [RUN-9] Why all its tasks were refused, for the `void`. `detail` has the message. */
  readonly refusal?: RefusalCode
  /** The latest staging progress, and the revision in which it was recorded. */
  readonly staged?: { readonly progress: Staged; readonly revision: number }
  /** Set while the tranche is staged and waiting for guest cores. */
  readonly isStaged?: true
  /** Why its unstarted tasks were removed from the scheduler's queue and returned to the home. */
  readonly givenBack?: string
  /** Why this host stopped the tranche; '' if it did not. */
  readonly notice: string
}

export type HostPhase =
  /** The credit hold was accepted. The tranche waits for its documents and the home's `go`. */
  | 'waiting'
  | 'staging'
  | 'submitting'
  | 'running'
  /** Every task has ended. The tranche waits until the final claim can be issued. */
  | 'settling'
  | 'claimed'
  /** Paid or abandoned. The record is retained until the directories are deleted. */
  | 'settled'

export interface HostTask extends TaskReport {
  readonly tranche: TrancheId
  readonly revision: number
  /**
   * When the task was first observed running, by the daemon's clock. The scheduler's may differ.
   */
  readonly seenEpochMs: number
}

/** [ADOPT-7] Runs of a guest job that this host has discarded. */
export interface GuestLoss extends LostWork {
  readonly job: JobId
}

/** Submissions that the local scheduler has refused since it last accepted one. */
export interface SubmitRefusals {
  /** Number of consecutive refusals that concern the entire site rather than one job. */
  readonly times: number
  readonly sinceEpochMs: number
  readonly words: string
  /** The site accepts no work until this time. */
  readonly restUntilEpochMs: number
  /** Number of tasks that the scheduler accepts at a time. Applies until `fewUntilEpochMs`. */
  readonly tasksMax: number
  readonly fewUntilEpochMs: number
}

/** A call from another site, with what decided the response and its outcome. */
export interface AnsweredCall {
  readonly epochMs: number
  /** Number of identical calls from this home that were refused. */
  readonly times: number
  readonly home: SiteName
  readonly tasks: number
  /** Per task, as are memory, GPUs and walltime. */
  readonly cores: number
  readonly memoryMib: number
  readonly gpus: number
  readonly walltimeSeconds: number
  /** The requested start of a rental. */
  readonly startEpochMs?: number
  readonly by: DecidedBy
  /** The price list row; absent if the call was refused before it was priced. */
  readonly row?: string
  /** The bid's price factor and the maximum cost of a task; absent if there was no bid. */
  readonly asked?: { readonly factorPermille: number; readonly task: Microcredits }
  /** Why the pricing program's response was not used. */
  readonly trouble?: string
  readonly outcome: CallOutcome
}

/**
 * Source of the bid decision. `nobody`: the pricing program did not respond, so the configured
 * fallback decided.
 */
export type DecidedBy = 'rules' | 'load' | 'program' | 'nobody'

export type CallOutcome =
  | { readonly kind: 'refused'; readonly reason: string; readonly detail: string }
  /** The bid is still valid. */
  | { readonly kind: 'open' }
  | { readonly kind: 'won'; readonly tasks: number }
  | { readonly kind: 'lost' }
  /** The bid expired without a decision from the home. */
  | { readonly kind: 'expired' }

/** A call that is waiting for the pricing program's response. */
export interface OpenQuery {
  readonly home: SiteName
  readonly call: Announcement
}
