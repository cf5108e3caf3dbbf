// Defines the part of a job's record that describes it in the home's own scheduler.
//
// Invariant: `here` and `away` are disjoint. A task in `here` has a task record without a tranche.

import type { JobId, SiteName } from '../../base/ids.ts'
import type { Ranges } from '../../base/ranges.ts'
import type { Microcredits } from '../../base/units.ts'
import type { DefaultedLimits } from '../../rules/jobs/native/native-job.ts'
import type { Rates } from '../../rules/ledger/tariff.ts'
import type { ControlCommand, HostVerb } from './control-records.ts'

export interface CopyRounds {
  readonly count: number
  /** The time of the last one, and how many tasks had started or finished elsewhere by then. */
  readonly epochMs: number
  readonly progress?: number
  /** The most tasks that the agent would let leave. */
  readonly tasksMax?: number
}

export interface NativeJob {
  /** The job's ID in the scheduler. */
  readonly id: number
  readonly scheduler: string
  readonly site: SiteName
  readonly isTranslated?: true
  /** [NATIVE-11] All indices of an array that the scheduler numbers by position instead. */
  readonly taskIndices?: string
  /** The unfinished tasks that the scheduler runs or will run. */
  readonly here: Ranges
  /** Those of them that wait only for resources. */
  readonly ready: Ranges
  /** The tasks that have left for other sites. */
  readonly away: Ranges
  /** [NATIVE-3] The control commands that the owner's agent has not executed yet. */
  readonly commands: readonly ControlCommand<HostVerb>[]
  readonly lastCommand: number
  /** [NATIVE-2] Since when the daemon has not found some of its tasks. */
  readonly unseenEpochMs?: number
  readonly staysBecause?: string
  readonly defaulted?: DefaultedLimits
  /** The id that hosts derive from the signed job with its inputs. */
  readonly idAtHosts?: JobId
  /** [NATIVE-14] The job's files have changed since then. */
  readonly isStale?: boolean
  /** The number of times that the job has received inputs. */
  readonly snapshots?: number
  /** [NATIVE-12] The rounds for copies since the job's last progress elsewhere. */
  readonly copyRounds?: CopyRounds
  /** [NATIVE-12] Why the agent has asked for no copies yet. */
  readonly waitsBecause?: string | undefined
  /** When the scheduler expects to start the job. Absent for an array. */
  readonly expectedEpochMs?: number | undefined
  /** [NATIVE-13] A report of held tasks counts only with this number. */
  readonly fence?: number
  /** [NATIVE-6] Its owner has signalled it other than by a request. */
  readonly isSignalled?: true
  /** [NATIVE-6] The tasks that have failed elsewhere, and do not leave again. */
  readonly kept?: Ranges
  /** [ALLOW-4] Absent if local work is free. `taskCap` is reserved for each task in `here`. */
  readonly price?: {
    readonly rates: Rates
    readonly factorPermille: number
    readonly taskCap: Microcredits
  }
}

/** [FORWARD-2] The Slurm job of a forwarded job, which is a native job too. */
export interface ProxyJob {
  readonly id: number
  readonly partition: string
  /** It also waits in a partition of compute nodes. */
  readonly hasHome: boolean
  /** [FORWARD-5] Set if the job is left to Slurm. */
  readonly returnedBecause?: string
  /** It may be forwarded again, as a new job. */
  readonly isTemporary?: true
}
