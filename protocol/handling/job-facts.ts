// [HANDLE-1] Defines what commands find out about a job, so that `handlingOf` can decide without I/O.
// A command omits a group of facts that does not apply, or that it has not collected yet.

import type { Dialect } from '../rules/jobs/job.ts'
import type { StayCause } from '../rules/jobs/stay-reasons.ts'
import type { JobOptions } from '../scripts/options/job-options.ts'

export interface JobFacts {
  /** `batch`: gridnode's sbatch, qsub, bsub or DRMAA. `overflow`: Slurm's own sbatch. */
  readonly way: 'batch' | 'overflow' | 'submit'
  /** With the defaults of the site and the user. */
  readonly options: JobOptions
  readonly env: Readonly<Record<string, string | undefined>>
  /** The name of the home, or '' if it is not known. */
  readonly site: string
  /** The job has already entered its home's scheduler. */
  readonly isQueued?: boolean
  readonly home?: HomeFacts
  readonly queue?: QueueFacts
  readonly slurm?: SlurmFacts
  readonly proxy?: ProxyFacts
  readonly plan?: PlanFacts
}

/** For a job that the daemon gets. */
export interface HomeFacts {
  /** [OWNER-1] The site runs jobs in place, and would run this one under the submitter's account. */
  readonly isOwnAccount: boolean
  /** No other site is allowed to run the job. */
  readonly isAlone: boolean
  /** It has an image, remote inputs or outputs, or inputs for single tasks. */
  readonly hasData?: boolean
  /** It has `--in` or `--each`. */
  readonly hasInputs?: boolean
  /** It starts in `/`, so nothing is sent. */
  readonly hasNoDirectory?: boolean
  /** It inherits the files of a job of `gridnode submit`. */
  readonly needsOwnDirectory?: boolean
  /** It has unfinished parents, and all of them run in place. */
  readonly hasParentsAtHome?: boolean
}

/** For a job that the home's scheduler could get. */
export interface QueueFacts {
  /** Whether the scheduler reads the job's own dialect. */
  readonly kind: 'native' | 'translated'
  readonly dialect: Dialect
  readonly script: string
  /** Why gridnode cannot interpret the command. */
  readonly refusal?: string | undefined
  readonly hasOwnOptions: boolean
  readonly hasReservation: boolean
  /** It is given as a command, and not on the standard input. */
  readonly hasOperands: boolean
  /** The patterns of its output files. */
  readonly streams: readonly string[]
  readonly isInHomeDirectory: boolean
  readonly needsOtherSite?: boolean
  readonly namesSites?: boolean
  readonly needsHomeQueue?: boolean
  readonly diesAtLogout?: boolean
}

/** [FORWARD-2] From Slurm's record of a job, and from its launch. */
export interface SlurmFacts {
  readonly fields: Readonly<
    Record<'Licenses' | 'Reservation' | 'HetJobID' | 'Container' | 'BurstBuffer', string>
  >
  /** Its generic resources, such as `gpu:2`. */
  readonly resources: readonly string[]
  readonly stdin: string
  readonly args: readonly string[]
  readonly isText: boolean
  readonly hasOwnOptions: boolean
  /** The job's directory, if the proxy machine cannot access it. */
  readonly hiddenDirectory?: string | undefined
  /** A variable of another scheduler that the script uses, and that not every host can set. */
  readonly unsendableVariable?: string | undefined
  /** [FORWARD-11] The partitions in which Nextflow looks for it, if it would be seen only at home. */
  readonly polledPartitions?: string | undefined
}

/** [ADMIT-2] What decides whether a proxy can take the job's place. */
export interface ProxyFacts {
  readonly hasPrimaryGroup: boolean
  readonly namesNodes: boolean
  /** It is an array whose tasks run one at a time, and it also waits for compute nodes. */
  readonly isSerialAtHome?: boolean
  readonly nodes: number
  /** The nodes that it requests with `--exclusive`, and the limit on those. */
  readonly wholeNodes: number
  readonly wholeNodesMax: number
  readonly proxyNodes: number
  readonly proxiesHaveFeatures: boolean
  /** What it requests of one node beyond the size of a proxy node. */
  readonly excess?:
    | { readonly unit: string; readonly requested: number; readonly available: number }
    | undefined
}

/** From the scan of the script and the plan of its files. */
export interface PlanFacts {
  /** The reasons to stay that concern a path, a module or a command. */
  readonly obstacles: readonly Stay[]
  readonly usesDebugger: boolean
  readonly usesProfiler?: boolean
  /** Why no site that may run it could record its files, as a clause. */
  readonly whyUnrecorded?: string | undefined
  /** It has no script and no file. */
  readonly isBare?: boolean
  /** A variable that the script uses, and that is withheld. */
  readonly withheldVariable?: string | undefined
  /** A variable that is too large to send, or whose name is invalid. */
  readonly unfitVariable?: string | undefined
}

export interface Stay {
  readonly cause: StayCause | undefined
  /** A clause such as "it uses a burst buffer", and its remedy. */
  readonly text: string
  /** Its owner expects it, so the submission prints no note. */
  readonly isQuiet?: boolean
}
