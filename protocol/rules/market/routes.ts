// [SELECT-1] Selects the route by which a task reaches a batch scheduler. The host applies the same
// rule when it bids and when it submits. Pure.

import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { formatDuration } from '../../base/units.ts'
import { matchingGpuModel } from '../jobs/gpu-model.ts'
import { coresText, mib } from '../jobs/needs.ts'
import type { Allocated, AllocationUnit } from './allocation-unit.ts'

const counted = (unit: string) => (count: number) => `${count} ${unit}${count === 1 ? '' : 's'}`

/** Walltime is in seconds, and memory in MiB. */
const quantities = {
  walltime: { reason: 'walltime', text: formatDuration, per: '' },
  cores: { reason: 'cores', text: coresText, per: '' },
  nodes: { reason: 'nodes', text: counted('node'), per: '' },
  gpus: { reason: 'gpus', text: counted('GPU'), per: '' },
  memory: { reason: 'memory', text: mib, per: '' },
  nodeCores: { reason: 'cores', text: coresText, per: ' per node' },
  nodeGpus: { reason: 'gpus', text: counted('GPU'), per: ' per node' },
  nodeMemory: { reason: 'memory', text: mib, per: ' per node' },
  coreMemory: { reason: 'memory', text: mib, per: ' per core' },
} as const

export type Quantity = keyof typeof quantities

export type TaskSize = Readonly<Record<Quantity, number>> & { readonly gpuModel?: string }

/** An inclusive bound. `source` names what imposes it, such as `QOS normal`. */
export interface TaskLimit {
  readonly quantity: Quantity
  readonly min?: number
  readonly max?: number
  readonly source: string
}

interface NodeSize {
  readonly nodes: number
  readonly cores: number
  readonly memoryMib: number
  readonly gpus: number
}

/** One queue of a route, as the scheduler last reported it. */
export interface RouteOption {
  /** Position in `scheduler.routes`. Absent if the site has none. */
  readonly route?: number
  readonly queue: string
  /** The administrator's conditions. */
  readonly conditions: readonly TaskLimit[]
  /** The scheduler's policy. */
  readonly limits: readonly TaskLimit[]
  /** What follows from the nodes that are up. */
  readonly nodeLimits: readonly TaskLimit[]
  /** The largest nodes, if no single node has both the most cores and the most memory. */
  readonly nodes?: readonly Pick<NodeSize, 'cores' | 'memoryMib'>[]
  /** Absent if any model may be requested. */
  readonly gpuModels?: readonly string[]
  readonly coresPerGpu?: number
  readonly coresFree: number
  readonly gpusFree: number
  /** Limits on the jobs of one account that run at the same time. */
  readonly running?: RunningLimits
  /** [UNIT-1] Absent if a job gets exactly the cores that it requests. */
  readonly unit?: AllocationUnit
}

export type RunningLimits = Partial<Readonly<Record<'jobs' | 'cores' | 'gpus', number>>>

export interface RouteRefusal {
  readonly reason: (typeof quantities)[Quantity]['reason']
  readonly detail: string
}

export function taskSizeOf(chunks: readonly NodeSize[], walltime: number): TaskSize {
  const total = (pick: (chunk: NodeSize) => number): number =>
    chunks.reduce((sum, chunk) => sum + chunk.nodes * pick(chunk), 0)
  const largest = (pick: (chunk: NodeSize) => number): number => Math.max(...chunks.map(pick))
  return {
    walltime,
    nodes: total(() => 1),
    cores: total(({ cores }) => cores),
    gpus: total(({ gpus }) => gpus),
    memory: total(({ memoryMib }) => memoryMib),
    nodeCores: largest(({ cores }) => cores),
    nodeGpus: largest(({ gpus }) => gpus),
    nodeMemory: largest(({ memoryMib }) => memoryMib),
    coreMemory: largest(({ memoryMib, cores }) => Math.ceil(memoryMib / cores)),
  }
}

/** Returns the first limit that the task violates. */
export function checkLimits(
  size: TaskSize,
  limits: readonly TaskLimit[] = [],
): RouteRefusal | undefined {
  for (const { quantity, min = 0, max = Infinity, source } of limits) {
    const requested = size[quantity]
    if (requested >= min && requested <= max) continue
    const { reason, text, per } = quantities[quantity]
    const bound = requested < min ? `requires at least ${text(min)}` : `allows at most ${text(max)}`
    return { reason, detail: `a task requests ${text(requested)}${per}, but ${source} ${bound}` }
  }
  return undefined
}

const detailsMax = 3
const isNoGpus = ({ quantity, max }: TaskLimit): boolean => quantity === 'gpus' && max === 0

/**
 * Returns the first option that accepts the task. A refusal explains the options whose conditions
 * hold, or all if there are none. Of these, it prefers the ones that have the task's GPUs.
 *
 * @param options not empty
 */
export function selectRoute(
  options: readonly RouteOption[],
  size: TaskSize,
): Outcome<RouteOption, RouteRefusal> {
  const [unmet, withoutGpus, exceeded]: [RouteRefusal[], RouteRefusal[], RouteRefusal[]] = [
    [],
    [],
    [],
  ]
  for (const option of options) {
    const condition = checkLimits(size, option.conditions)
    const requested = withCoresPerGpu(size, option.coresPerGpu)
    const limit = checkLimits(requested, option.limits) ?? checkNodes(requested, option)
    if (condition) unmet.push(condition)
    else if (!limit) return ok(option)
    else if (size.gpus > 0 && option.nodeLimits.some(isNoGpus)) withoutGpus.push(limit)
    else exceeded.push(limit)
  }
  const refusals = [exceeded, withoutGpus].find(({ length }) => length > 0) ?? unmet
  const details = [...new Set(refusals.map(({ detail }) => detail))].slice(-detailsMax)
  return refuse({ reason: refusals.at(-1)!.reason, detail: details.join('; ') })
}

/** Returns whether an option may accept a task that is larger, and like this one has GPUs or none. */
export function acceptsLarger(options: readonly RouteOption[], size: TaskSize): boolean {
  const isPassable = ({ quantity }: TaskLimit): boolean =>
    size.gpus > 0 || quantities[quantity].reason !== 'gpus'
  // More cores lower the memory per core.
  const relaxed = (limits: readonly TaskLimit[]): TaskLimit[] =>
    limits
      .filter(({ quantity }) => quantity !== 'coreMemory')
      .map((one) => (isPassable(one) ? { ...one, min: 0 } : one))
  const widened = options.map((one) => ({
    ...one,
    conditions: relaxed(one.conditions),
    limits: relaxed(one.limits),
  }))
  return selectRoute(widened, size).ok
}

export function withCoresPerGpu(size: TaskSize, coresPerGpu = 0): TaskSize {
  const nodeCores = Math.max(size.nodeCores, size.nodeGpus * coresPerGpu)
  if (nodeCores === size.nodeCores) return size
  const cores = Math.max(size.cores, size.gpus * coresPerGpu)
  return { ...size, cores, nodeCores, coreMemory: Math.ceil(size.nodeMemory / nodeCores) }
}

function checkNodes(size: TaskSize, option: RouteOption): RouteRefusal | undefined {
  const { queue, nodeLimits, nodes, gpuModels } = option
  const { gpuModel, nodeCores, nodeMemory } = size
  const refusal = checkLimits(size, nodeLimits)
  if (refusal) return refusal
  if (gpuModel !== undefined && gpuModels && !matchingGpuModel(gpuModel, gpuModels)) {
    return { reason: 'gpus', detail: `queue ${queue} has no GPU of model ${gpuModel}` }
  }
  if (nodes?.some((one) => one.cores >= nodeCores && one.memoryMib >= nodeMemory) === false) {
    const both = `${coresText(nodeCores)} and ${mib(nodeMemory)}`
    return { reason: 'memory', detail: `no node of queue ${queue} has both ${both}` }
  }
  return undefined
}

/** Returns how many such tasks can start at once by this option. */
export function tasksStartingBy(
  { coresFree, gpusFree, running = {} }: RouteOption,
  { cores, gpus }: TaskSize,
  allocated?: Allocated,
): number {
  const within = (available: number, each: number): number =>
    each === 0 ? Infinity : Math.floor(available / each)
  return (
    (allocated?.tasks ?? 1) *
    Math.min(
      within(Math.min(coresFree, running.cores ?? Infinity), allocated?.cores ?? cores),
      within(Math.min(gpusFree, running.gpus ?? Infinity), gpus),
      running.jobs ?? Infinity,
    )
  )
}
