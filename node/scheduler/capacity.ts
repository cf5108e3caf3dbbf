// Defines what a driver reports about its scheduler's queues, nodes and free resources.

import type { NodeKind } from '../../protocol/rules/jobs/platform/home-facts.ts'
import type { AllocationUnit } from '../../protocol/rules/market/allocation-unit.ts'
import type { RunningLimits, TaskLimit } from '../../protocol/rules/market/routes.ts'

/** An entry of `scheduler.routes`. */
export interface Route {
  /** Zero-based. */
  readonly position: number
  readonly conditions: readonly TaskLimit[]
  readonly gpuModel: string | undefined
  /** Comma-separated. Undefined: the site's default. */
  readonly queue: string | undefined
  /** A submit filter selects the queue, and rejects jobs that name one. */
  readonly omitsQueue: boolean
  readonly qos: string | undefined
  readonly account: string | undefined
  /** In the scheduler's syntax. */
  readonly constraint: string | undefined
  /** A node's cores are raised to this number for each of its GPUs. */
  readonly coresPerGpu: number | undefined
  /** The unit for which memory is requested. */
  readonly memory: 'node' | 'core' | 'gpu' | 'none'
  readonly arguments: readonly string[]
}

export interface QueueCapacity {
  readonly name: string
  readonly coresTotal: number
  readonly coresFree: number
  readonly walltimeSecondsMax: number
  readonly memoryBytesPerNodeMax: number
  readonly coresPerNodeMax: number
  /** Omitted if it is unknown, or if one node has all GPUs of the queue. */
  readonly gpusPerNodeMax?: number
  /** The largest nodes, if no single node has both the most cores and the most memory. */
  readonly nodes?: readonly NodeCapacity[]
  /** The scheduler's policy for one job. The sizes above do not exceed it. */
  readonly limits?: readonly TaskLimit[]
  readonly running?: RunningLimits
  /** The queue's own part of these totals, if they cover other nodes too. */
  readonly part?: Pick<Capacity, 'nodesTotal' | 'gpusTotal' | 'gpusFree' | 'gpuModels'>
  /** The scheduler does not know the memory of the nodes, and rejects a request for any. */
  readonly lacksMemory?: true
  /** The scheduler's settings leave the lower priority of guest jobs without effect. */
  readonly ignoresNice?: true
  /** [UNIT-1] Omitted if a job gets exactly the cores that it requests. */
  readonly unit?: AllocationUnit
}

export interface NodeCapacity {
  readonly cores: number
  readonly memoryBytes: number
}

/**
 * Returns the most common core count and the smallest memory size among the nodes that have it.
 * Ignores nodes of unknown size.
 */
export function commonNode(nodes: readonly NodeCapacity[]): Pick<Capacity, 'node'> {
  const known = nodes.filter(({ cores, memoryBytes }) => cores > 0 && memoryBytes > 0)
  const alike = Map.groupBy(known, ({ cores }) => cores)
  const [commonest] = [...alike].toSorted(
    ([a, left], [b, right]) => right.length - left.length || b - a,
  )
  if (!commonest) return {}
  const [cores, group] = commonest
  const memoryBytes = Math.min(...group.map((node) => node.memoryBytes))
  return { node: { cores, memoryBytes } }
}

/** [FACT-4] Nodes that the scheduler describes alike. */
export interface NodeGroup extends Omit<NodeKind, 'count' | 'gpus' | 'cpu'> {
  readonly nodes: readonly string[]
  /** '' for GPUs without a type. */
  readonly gpuTypes: readonly string[]
}

export interface NamedQueue {
  readonly name: string
  readonly capacity: Capacity
}

export interface Capacity {
  readonly coresTotal: number
  readonly coresFree: number
  readonly memoryBytesTotal: number
  readonly memoryBytesFree: number
  /**
   * The tasks of all users that wait for resources. Those that are held, dependent or before their
   * begin time count only if the scheduler's totals do not distinguish them.
   */
  readonly tasksQueued: number
  readonly tasksRunning: number
  readonly queues: readonly QueueCapacity[]
  /** Default: 1. */
  readonly nodesTotal?: number
  /** Size of the most common node. Omitted if there is only one node. */
  readonly node?: NodeCapacity
  /** Default: 0. */
  readonly gpusTotal?: number
  readonly gpusFree?: number
  /** GPU models that can be requested, as the scheduler names them. */
  readonly gpuModels?: readonly string[]
  /** The CPU features that some nodes declare, in the scheduler's spelling. */
  readonly nodeFeatures?: readonly string[]
  /** The nodes of all queues, also of those that the site does not offer. */
  readonly nodeGroups?: readonly NodeGroup[]
  /** Licenses that the scheduler manages, with their total counts. */
  readonly licences?: readonly { readonly name: string; readonly count: number }[]
  /**
   * Which rentals require a reservation of whole nodes. Set only while the site offers rentals.
   */
  readonly reservesWholeNodes?: 'always' | 'gpus'
  /** Capacity of each queue passed to `trackQueues`, as if it were the only queue in use. */
  readonly named?: readonly NamedQueue[]
  /** Capacity of each route. `queues` then has those of all routes, and may repeat a name. */
  readonly routes?: readonly Capacity[]
  /** Set in the entries of `routes`. */
  readonly route?: Route
  /**
   * Messages that tell the site administrator why capacity is zero or lower than configured, such
   * as "Slurm has no partition nosuch; it has main, long".
   */
  readonly reasons?: readonly string[]
}
