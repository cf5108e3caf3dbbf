// Computes what a scheduler allocates for a task, which may be more than the task requests: whole
// nodes, all threads of a core, or further cores for its memory. Slots and prices follow the result.

import { integer, list, openRecord, optional, record, type Shaped } from '../../base/shape.ts'
import { clampMicrocredits, mulDivUp } from '../../base/units.ts'
import type { Needs } from '../jobs/needs.ts'
import type { Rates } from '../ledger/tariff.ts'

/** Limits on the units in an offer, and on the node sizes of a unit. */
export const unitLimits = { units: 4, nodes: 4 } as const

const size = (): ReturnType<typeof integer> => integer({ min: 1, max: 2 ** 32 })

export const unitShape = openRecord({
  /** Cores are allocated in multiples of this number, such as the threads of a physical core. */
  cores: size(),
  /** A task that requests more memory per core gets further cores. */
  memory_mib_per_core: optional(size()),
  /** A task that requests fewer cores for each GPU gets this number. */
  cores_per_gpu: optional(size()),
  /** Present if jobs get whole nodes: their sizes, the smallest first. */
  nodes: optional(
    list(openRecord({ cores: size(), memory_mib: size() }), { min: 1, max: unitLimits.nodes }),
  ),
})
export type AllocationUnit = Shaped<typeof unitShape>

export const allocatedShape = record({
  /** The cores of one scheduler job. */
  cores: size(),
  /** The number of tasks of a tranche that share such a job. */
  tasks: size(),
  /** The thousandths of a core by which one task's maximum cost is computed. */
  millicores: integer({ min: 1_000, max: 1_000 * 2 ** 32 }),
})
export type Allocated = Shaped<typeof allocatedShape>

export interface UnitRequest {
  readonly tasks: number
  readonly cores: number
  readonly memoryMib: number
  readonly gpus?: number
  readonly chunks?: Needs['chunks']
  /** The task has GPUs or licenses, is interruptible or is a rented machine. */
  readonly needsOwnJob: boolean
}

/** [UNIT-1] Returns undefined if the scheduler allocates exactly the requested cores. */
export function allocatedFor(
  request: UnitRequest,
  unit: AllocationUnit | undefined,
): Allocated | undefined {
  if (!unit) return undefined
  const { gpus = 0, memoryMib } = request
  const { chunks = [{ nodes: 1, cores: request.cores, memory_mib: memoryMib, gpus }] } = request
  const parts = chunks.map((chunk) => ({ nodes: chunk.nodes, ...onOneNode(chunk, unit) }))
  const cores = parts.reduce((sum, part) => sum + part.nodes * part.cores, 0)
  if (cores <= request.cores) return undefined
  const isShared = !request.needsOwnJob && parts.length === 1 && parts[0]!.nodes === 1
  const tasks = isShared ? Math.min(request.tasks, parts[0]!.tasks) : 1
  const jobs = BigInt(Math.ceil(request.tasks / tasks))
  const millicores = Number(mulDivUp(BigInt(cores), jobs * 1_000n, BigInt(request.tasks)))
  return { cores, tasks, millicores }
}

/** Assumes the smallest node that fits. */
function onOneNode(
  task: { readonly cores: number; readonly memory_mib: number; readonly gpus: number },
  unit: AllocationUnit,
): Pick<Allocated, 'cores' | 'tasks'> {
  const forMemory = Math.ceil(task.memory_mib / (unit.memory_mib_per_core ?? Infinity))
  const forGpus = task.gpus * (unit.cores_per_gpu ?? 0)
  const cores = Math.ceil(Math.max(task.cores, forMemory, forGpus) / unit.cores) * unit.cores
  const node = unit.nodes?.find((one) => one.cores >= cores && one.memory_mib >= task.memory_mib)
  if (!node) return { cores, tasks: 1 }
  const tasks = Math.min(node.cores / cores, node.memory_mib / task.memory_mib)
  return { cores: node.cores, tasks: Math.floor(tasks) }
}

/** Returns the unit for a job that may run in any of several queues: what all of them allocate. */
export function commonUnit(
  units: readonly (AllocationUnit | undefined)[],
): AllocationUnit | undefined {
  if (units.length === 0 || !units.every((unit) => unit !== undefined)) return undefined
  const perCore = Math.max(...units.map((unit) => unit.memory_mib_per_core ?? Infinity))
  const perGpu = Math.min(...units.map((unit) => unit.cores_per_gpu ?? 0))
  const isWhole = units.every(({ nodes }) => nodes !== undefined)
  return {
    cores: Math.min(...units.map(({ cores }) => cores)),
    ...(perCore < Infinity && { memory_mib_per_core: perCore }),
    ...(perGpu > 0 && { cores_per_gpu: perGpu }),
    ...(isWhole && { nodes: nodeSizes(units.flatMap(({ nodes = [] }) => nodes)) }),
  }
}

type NodeSizes = NonNullable<AllocationUnit['nodes']>

/** Returns the distinct sizes in ascending order. Beyond the limit, it retains the largest too. */
export function nodeSizes(nodes: NodeSizes): NodeSizes {
  const distinct = new Map(nodes.map((one) => [`${one.cores}/${one.memory_mib}`, one]))
  const sorted = [...distinct.values()].sort(
    (a, b) => a.cores - b.cores || a.memory_mib - b.memory_mib,
  )
  return sorted.filter((_, at) => at < unitLimits.nodes - 1 || at === sorted.length - 1)
}

/** The cores that each task requests, and what the scheduler allocates if that is more. */
export interface TaskCores {
  readonly cores: number
  readonly allocated?: Allocated | undefined
}

/** Returns the cores that this many tasks occupy. */
export function coresFor({ cores, allocated }: TaskCores, tasks: number): number {
  return allocated ? Math.ceil(tasks / allocated.tasks) * allocated.cores : tasks * cores
}

/** Returns how many tasks fit into `free` cores. */
export function tasksIn({ cores, allocated }: TaskCores, free: number): number {
  return Math.floor(free / (allocated?.cores ?? cores)) * (allocated?.tasks ?? 1)
}

/** [UNIT-2] Converts rates per allocated core to rates per requested core, rounded up. */
export function perRequestedCore<Prices extends Pick<Rates, 'core_hour'>>(
  rates: Prices,
  { cores, allocated }: TaskCores,
): Prices {
  if (!allocated) return rates
  const scaled = mulDivUp(rates.core_hour, BigInt(allocated.millicores), BigInt(cores) * 1_000n)
  return { ...rates, core_hour: clampMicrocredits(scaled) }
}

/** Describes the terms of a bid for users. */
export function allocatedText({ cores, tasks }: Allocated): string {
  return `allocates and charges ${cores} cores for each ${tasks === 1 ? 'task' : `group of ${tasks} tasks`}`
}

/** Extracts the request of a job or a call. */
export function unitRequestOf(
  job: {
    readonly cores: number
    readonly memory_mib: number
    readonly interruptible?: number
  },
  { tasks, needs, isRental }: { tasks: number; needs: Needs | undefined; isRental: boolean },
): UnitRequest {
  const hasDevices = needs !== undefined && (needs.gpus > 0 || needs.licences.length > 0)
  return {
    tasks,
    cores: job.cores,
    memoryMib: job.memory_mib,
    gpus: needs?.gpus ?? 0,
    chunks: needs?.chunks,
    needsOwnJob: hasDevices || isRental || job.interruptible === 1,
  }
}
