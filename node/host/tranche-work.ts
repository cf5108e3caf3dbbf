// Defines the parts of a host, and the records of a tranche, that every stage of its tasks works with.

import { parseHash, type Hash, type JobId, type TrancheId } from '../../protocol/base/ids.ts'
import type { HostContract, HostTranche } from '../../protocol/machine/model/host-records.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import type { Owner } from '../../protocol/rules/jobs/users/account-map.ts'
import type { Inbox } from '../attachments/inbox.ts'
import type { Outbox } from '../attachments/outbox.ts'
import type { Loop } from '../loop/loop.ts'
import { get } from '../loop/tables.ts'
import type { Network } from '../net/interface.ts'
import type { Driver } from '../scheduler/driver.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import type { JobsSpace } from '../staging/jobs-space.ts'
import type { Workspace } from '../staging/workspace.ts'
import type { Logger } from '../system/logger.ts'
import type { KeptTasks } from './accounts/kept-tasks.ts'
import type { PoolKeeper } from './accounts/pool-keeper.ts'
import type { TaskSubmission } from './children/task-submission.ts'
import { DataDirectory } from './data/data-directory.ts'
import type { HostData } from './data/host-data.ts'
import type { LoginParts } from './environment/host-logins.ts'
import type { KnownFacts } from './facts/known-facts.ts'
import { withoutFilesInPlace } from './in-place/owner-work.ts'
import type { Waivers } from './lookups/waivers.ts'

export interface HostParts extends Pick<LoginParts, 'moduleMaintainers'> {
  readonly site: string
  readonly loop: Loop
  readonly driver: Driver
  readonly network: Network
  readonly store: ChunkStore
  readonly inbox: Inbox
  readonly outbox: Outbox
  readonly workspace: Workspace
  /** Without it, results above a limit are deleted with their tranche. */
  readonly kept?: KeptTasks
  readonly jobsSpace: JobsSpace
  /** Requests a poll of the capacity. */
  readonly refreshCapacity: () => void
  readonly data: HostData
  readonly pool: Pick<PoolKeeper, 'prepare' | 'assignedEpochMs' | 'inspectSoon'>
  readonly taskSubmission: Pick<TaskSubmission, 'program' | 'tokenFor'>
  /** [OWNER-3] */
  readonly privateVariablesOf?: (job: JobId) => string
  readonly guestYieldSeconds?: () => number
  readonly facts?: KnownFacts
  /** Without it, spoiled runs are charged. */
  readonly waivers?: Waivers
  readonly logger: Logger
  /** Maximum size of the outputs of one task. */
  readonly outputBytesMax: number
  /**
   * Returns the scheduler account to charge for this owner, according to the current configuration.
   */
  readonly chargeAccount?: (owner: Owner) => string | undefined
}

export interface Work {
  readonly tranche: HostTranche
  readonly contract: HostContract
  readonly document: JobDocument
  readonly job: JobId
}

/** Returns the records of a tranche, or undefined if it has already finished. */
export function workOf(parts: HostParts, id: TrancheId): Work | undefined {
  const tranche = get(parts.loop.tables, 'hostTranches', id)
  const contract = tranche && get(parts.loop.tables, 'hostContracts', tranche.contract)
  const job = tranche && get(parts.loop.tables, 'hostJobs', tranche.contract)
  return tranche && contract && job
    ? { ...withoutFilesInPlace({ tranche, document: job.document }), contract, job: job.job }
    : undefined
}

export function inputTreeOf({ tranche, document }: Work): Hash | undefined {
  return tranche.inputs?.tree ?? parseHash(document.inputs)
}

/** Without inputs, staging creates only the task directories. */
export function hasInputs(work: Work): boolean {
  return (inputTreeOf(work) ?? work.document.data ?? work.document.roots) !== undefined
}

/** Returns the data directory of a tranche, or undefined if its job cannot have one. */
export function dataDirectoryOf(
  { data }: HostParts,
  { tranche, document }: Work,
): DataDirectory | undefined {
  return document.data || document.roots || tranche.inputs
    ? new DataDirectory(data.jobsDirectory, tranche, document)
    : undefined
}

/** All tasks share one chunk owner, because thousands of them often produce identical files. */
export function outOwner(tranche: TrancheId): string {
  return `out-${tranche}`
}
