// Finds the requests with which a probe reaches each route and queue of the site. Pure.
//
// The driver selects a route by the size of a task, so a request must satisfy the conditions of its
// route and of no earlier one. The sizes to try are the bounds of all routes, and their neighbors.

import { formatBytes, formatDuration, mebibyte, plural } from '../../../protocol/base/units.ts'
import { allocatedFor } from '../../../protocol/rules/market/allocation-unit.ts'
import {
  selectRoute,
  type Quantity,
  type RouteOption,
} from '../../../protocol/rules/market/routes.ts'
import type { Capacity } from '../../scheduler/capacity.ts'
import { chunksOf, type Resources } from '../../scheduler/driver.ts'
import { routeOptions, sizeOf } from '../../scheduler/routes.ts'

export interface Target {
  readonly name: string
  readonly queue?: string
  /** The queue that the driver selects for it. */
  readonly reaches?: string
  readonly resources: Resources
  /** The scheduler does not know the memory of the nodes. */
  readonly lacksMemory: boolean
  readonly ignoresNice?: boolean
  /** [UNIT-1] The cores per node that a bid for this request assumes. */
  readonly coresCharged: number
  /** Why no task can take this way. */
  readonly obstacle?: string
}

interface Way {
  readonly name: string
  /** Has the routes among which the driver selects. */
  readonly capacity: Capacity
  /** The entry of `capacity.routes` to reach; any if omitted. */
  readonly own?: Capacity
  readonly queue?: string
}

/** Some centers reject jobs that are shorter. */
const preferred = { walltimeSeconds: 900, memoryMib: 256 }
const smallest: Resources = {
  coresPerTask: 1,
  memoryBytesPerTask: preferred.memoryMib * mebibyte,
  walltimeSeconds: preferred.walltimeSeconds,
}
/** The search runs in the daemon's event loop. */
const triesMax = 20_000

/** @param listed the site's default queues, if it names any */
export function targetsOf(capacity: Capacity, listed: readonly string[]): Target[] {
  const ways: Way[] = [
    ...(capacity.routes?.map((own) => ({ name: routeName(own), capacity, own })) ??
      (listed.length > 1
        ? listed.map((queue) => ({ name: `queue ${queue}`, capacity, queue }))
        : [{ name: 'default queue', capacity }])),
    ...(capacity.named ?? []).map(({ name: queue, capacity: named }) => ({
      name: `price queue ${queue}`,
      capacity: named,
      queue,
    })),
  ]
  if (ways.length === 0) return [unreachable({ name: 'routes', capacity })]
  return ways.flatMap((way) => {
    const plain = search(way, { gpusMin: 0 }) ?? unreachable(way)
    if (plain.resources.gpusPerTask || !(way.own ?? way.capacity).gpusTotal) return [plain]
    const withGpu = search({ ...way, name: `${way.name} with a GPU` }, { gpusMin: 1 })
    // The site's total does not show which of several queues has the GPUs.
    if (way.queue === undefined || way.capacity !== capacity) return [plain, ...optional(withGpu)]
    const isLast = way.queue === listed.at(-1)
    return [
      plain,
      ...optional(isLast ? search({ name: 'GPUs', capacity }, { gpusMin: 1 }) : undefined),
    ]
  })
}

const optional = (target: Target | undefined): Target[] => (target ? [target] : [])

function routeName({ route }: Capacity): string {
  return `route ${route!.position + 1}${route!.queue === undefined ? '' : ` (${route!.queue})`}`
}

function search(way: Way, { gpusMin }: { readonly gpusMin: number }): Target | undefined {
  const { name, capacity, own, queue } = way
  const options = routeOptions({ ...capacity, routes: capacity.routes ?? [capacity] }).filter(
    (one) => (queue ?? one.queue) === one.queue,
  )
  const isWanted = (one: RouteOption): boolean => !own || one.route === own.route!.position
  const last = options.findLastIndex(isWanted)
  if (last < 0) return undefined
  const relevant = options.slice(0, last + 1)
  const models = [undefined, ...relevant.filter(isWanted).flatMap((one) => one.gpuModels ?? [])]
  let tries = 0
  for (const size of sizesFor(relevant, { gpusMin, isWanted })) {
    for (const gpuModel of size.gpusPerTask ? new Set(models) : [undefined]) {
      if (++tries > triesMax) return undefined
      const resources = { ...size, ...(gpuModel !== undefined && { gpuModel }) }
      const selected = selectRoute(relevant, sizeOf(resources))
      if (!selected.ok || !isWanted(selected.value)) continue
      const lacksMemory = capacity.queues.some(
        (one) => one.name === selected.value.queue && one.lacksMemory,
      )
      const { nodeCores: cores, nodeMemory: memoryMib, nodeGpus: gpus } = sizeOf(resources)
      const request = { tasks: 1, cores, memoryMib, gpus, needsOwnJob: true }
      const coresCharged = allocatedFor(request, selected.value.unit)?.cores ?? cores
      const ignoresNice = capacity.queues.some((one) => one.ignoresNice)
      return {
        name,
        reaches: selected.value.queue,
        resources,
        lacksMemory,
        ignoresNice,
        coresCharged,
        ...(queue !== undefined && { queue }),
      }
    }
  }
  return undefined
}

/** Yields sizes within the bounds of a wanted option, with the fewest nodes, GPUs and cores first. */
function* sizesFor(
  options: readonly RouteOption[],
  { gpusMin, isWanted }: { gpusMin: number; isWanted(option: RouteOption): boolean },
): Iterable<Resources> {
  const boundsOf = (one: RouteOption) => [...one.conditions, ...one.limits, ...one.nodeLimits]
  /** `factors` convert each quantity that bounds the value to the unit of the value. */
  const values = (first: number, factors: Partial<Record<Quantity, number>>): number[] => {
    const rangesOf = (one: RouteOption) =>
      boundsOf(one).flatMap(({ quantity, min = 0, max = Infinity }) => {
        const factor = factors[quantity]
        if (factor === undefined) return []
        return [{ min: Math.ceil(min * factor - 1e-9), max: Math.floor(max * factor + 1e-9) }]
      })
    const edges = options
      .flatMap(rangesOf)
      .flatMap(({ min, max }) => [min, max + 1, ...[max, min - 1].filter((one) => one < first)])
    const wanted = options.filter(isWanted).map(rangesOf)
    return [...new Set([first, ...edges])]
      .filter((value) => value >= Math.min(first, 1) && value < Infinity)
      .filter((value) =>
        wanted.some((all) => all.every(({ min, max }) => value >= min && value <= max)),
      )
      .sort((a, b) => Math.abs(a - first) - Math.abs(b - first))
  }
  // Schedulers round a limit up to whole minutes.
  const walltimes = values(preferred.walltimeSeconds, { walltime: 1 }).flatMap((seconds) => [
    ...new Set([Math.ceil(seconds / 60) * 60, seconds]),
  ])
  // A minimum total may exceed what one node has.
  const spread = options.filter(isWanted).flatMap((one) => {
    const bound = (quantity: Quantity, side: 'min' | 'max'): number[] =>
      boundsOf(one).flatMap((limit) => (limit.quantity === quantity ? (limit[side] ?? []) : []))
    return [
      Math.max(0, ...bound('cores', 'min')) / Math.min(...bound('nodeCores', 'max')),
      Math.max(0, ...bound('memory', 'min')) / Math.min(...bound('nodeMemory', 'max')),
    ].map(Math.ceil)
  })
  const counts = [...values(1, { nodes: 1 }), ...spread.filter((one) => one > 1 && one < Infinity)]
  for (const nodes of new Set(counts.sort((a, b) => a - b))) {
    for (const gpus of values(gpusMin, { nodeGpus: 1, gpus: 1 / nodes })) {
      for (const cores of values(1, { nodeCores: 1, cores: 1 / nodes })) {
        const memory = { nodeMemory: 1, memory: 1 / nodes, coreMemory: cores }
        for (const memoryMib of values(preferred.memoryMib, memory)) {
          const chunk = {
            nodes,
            coresPerNode: cores,
            memoryBytesPerNode: memoryMib * mebibyte,
            gpusPerNode: gpus,
          }
          for (const walltimeSeconds of walltimes) {
            yield {
              coresPerTask: nodes * cores,
              memoryBytesPerTask: nodes * chunk.memoryBytesPerNode,
              walltimeSeconds,
              ...(gpus > 0 && { gpusPerTask: nodes * gpus }),
              ...(nodes > 1 && { chunks: [chunk] }),
            }
          }
        }
      }
    }
  }
}

function unreachable({ name, capacity, own = capacity, queue }: Way): Target {
  const hasNodes = own.queues.some((one) => (queue ?? one.name) === one.name && one.coresTotal > 0)
  const obstacle = hasNodes
    ? 'no task can take this way: its conditions, limits and nodes exclude each other, or earlier ' +
      'routes take all its tasks'
    : own.reasons?.join('; ') || 'the scheduler reports no usable node'
  return { name, resources: smallest, lacksMemory: false, coresCharged: 1, obstacle }
}

export function requestText(resources: Resources): string {
  const { coresPerTask, memoryBytesPerTask, gpusPerTask = 0, gpuModel, walltimeSeconds } = resources
  const { nodes } = chunksOf(resources)[0]!
  return [
    ...(nodes > 1 ? [plural(nodes, 'node')] : []),
    plural(coresPerTask, 'core'),
    formatBytes(memoryBytesPerTask),
    ...(gpusPerTask > 0 ? [plural(gpusPerTask, gpuModel ? `${gpuModel} GPU` : 'GPU')] : []),
    formatDuration(walltimeSeconds),
  ].join(', ')
}
