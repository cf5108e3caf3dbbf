// Defines what the site knows of its scheduler's resources, from which it derives offers and bids.

import type { Ability, LargestTask, License } from '../../rules/jobs/needs.ts'
import type { OwnPlatform } from '../../rules/jobs/platform/site-platform.ts'
import type { ClusterOffer } from '../../rules/market/offer.ts'
import type { RouteOption } from '../../rules/market/routes.ts'
import type { DataCapacity, SpaceCapacity } from '../../rules/market/site-data.ts'

/** The scheduler's resources other than cores and memory. */
export interface CapacityMore {
  readonly abilities: readonly Ability[]
  readonly nodesTotal: number
  readonly gpusTotal: number
  readonly gpusFree: number
  readonly licences: readonly License[]
  /** Names of the scheduler's queues. */
  readonly queues: readonly string[]
  /** Attributes reported by the scheduler. Configured attributes override them. */
  readonly attributes: readonly { readonly name: string; readonly value: string | number }[]
}

export interface QueueCapacityRecord
  extends
    Pick<
      CapacityRecord,
      | 'coresTotal'
      | 'coresFree'
      | 'memoryMibTotal'
      | 'memoryMibFree'
      | 'coresPerTaskMax'
      | 'memoryMibPerTaskMax'
      | 'walltimeSecondsMax'
      | 'largest'
      | 'reservesWholeNodes'
      | 'routes'
    >,
    Pick<CapacityMore, 'nodesTotal' | 'gpusTotal' | 'gpusFree'> {
  readonly name: string
}

/** The latest capacity of the local scheduler and the spool. */
export interface CapacityRecord extends SpaceCapacity {
  readonly observedEpochMs: number
  readonly coresTotal: number
  readonly coresFree: number
  readonly memoryMibTotal: number
  readonly memoryMibFree: number
  readonly tasksQueued: number
  readonly hasOthersQueued?: true
  readonly tasksRunning: number
  readonly coresPerTaskMax: number
  readonly memoryMibPerTaskMax: number
  readonly walltimeSecondsMax: number
  readonly reachable: boolean
  /** The most common node size. If undefined, there is one node and a task may use all of it. */
  readonly node?: { readonly cores: number; readonly memoryMib: number }
  /** The largest possible task sizes. If undefined, all per-task limits can be combined. */
  readonly largest?: readonly LargestTask[]
  /** Additional resources. Undefined if there are no resources other than cores and memory. */
  readonly more?: CapacityMore
  /** Undefined if the site cannot run jobs that have a data list. */
  readonly data?: DataCapacity
  readonly platform?: OwnPlatform
  /** Capacity of the queues named in the price list. The values above exclude them. */
  readonly queues?: readonly QueueCapacityRecord[]
  /** [SELECT-1] Undefined if the values above describe all limits. */
  readonly routes?: readonly RouteOption[]
  /** [RENT-7] Set if the driver can reserve only whole nodes, for all rentals or those with GPUs. */
  readonly reservesWholeNodes?: 'always' | 'gpus'
  /** [RENT-16] The driver performs `readCalendar`. */
  readonly hasCalendar?: true
  /** [BID-15] The driver performs `testRequest`. */
  readonly testsRequests?: true
  /** [COPY-1] The driver has gates: for all homes, or only for this site's jobs. */
  readonly gates?: 'all' | 'own'
  /** Messages for the operator that explain why less capacity than configured is available. */
  readonly reasons?: readonly string[]
}

export type LocalCapacity = Pick<
  ClusterOffer,
  | 'cores_total'
  | 'cores_free'
  | 'cores_per_task_max'
  | 'memory_mib_per_task_max'
  | 'walltime_seconds_max'
>
