// Lists the options among which a task is routed, from the capacity of a batch scheduler. Pure.

import { mebibyte } from '../../protocol/base/units.ts'
import {
  taskSizeOf,
  type RouteOption,
  type TaskLimit,
  type TaskSize,
} from '../../protocol/rules/market/routes.ts'
import type { Capacity, QueueCapacity } from './capacity.ts'
import { chunksOf, type Resources } from './driver.ts'

export function sizeOf(resources: Resources): TaskSize {
  const { walltimeSeconds, gpuModel } = resources
  const chunks = chunksOf(resources).map((chunk) => ({
    nodes: chunk.nodes,
    cores: chunk.coresPerNode,
    memoryMib: Math.ceil(chunk.memoryBytesPerNode / mebibyte),
    gpus: chunk.gpusPerNode,
  }))
  return { ...taskSizeOf(chunks, walltimeSeconds), ...(gpuModel !== undefined && { gpuModel }) }
}

/** Returns an empty list if the largest sizes in the offer describe all limits. */
export function routeOptions(capacity: Capacity): RouteOption[] {
  const { routes, queues } = capacity
  const isLimited = queues.some(
    ({ limits = [], running, unit, part, gpusPerNodeMax }) =>
      limits.length > 0 || running || unit || part || gpusPerNodeMax,
  )
  return (routes ?? (isLimited ? [capacity] : [])).flatMap((own) =>
    own.queues.map((queue) => optionOf(queue, own)),
  )
}

export function optionOf(queue: QueueCapacity, capacity: Capacity): RouteOption {
  const {
    route,
    nodesTotal = 1,
    gpusTotal = 0,
    gpusFree = 0,
    gpuModels = [],
  } = { ...capacity, ...queue.part }
  const { name, limits = [], running, nodes = [], unit } = queue
  const source = `queue ${name}`
  const atMost = (quantity: TaskLimit['quantity'], max: number): TaskLimit => ({
    quantity,
    max,
    source,
  })
  const inMib = (bytes: number): number => Math.floor(bytes / mebibyte)
  const models = route?.gpuModel === undefined ? gpuModels : [route.gpuModel]
  return {
    ...(route && { route: route.position }),
    queue: name,
    conditions: route?.conditions ?? [],
    limits: [...limits, atMost('walltime', queue.walltimeSecondsMax)],
    nodeLimits: [
      atMost('nodeCores', queue.coresPerNodeMax),
      atMost('nodeMemory', inMib(queue.memoryBytesPerNodeMax)),
      atMost('cores', queue.coresTotal),
      atMost('nodes', nodesTotal),
      atMost('gpus', gpusTotal),
      ...(queue.gpusPerNodeMax ? [atMost('nodeGpus', queue.gpusPerNodeMax)] : []),
    ],
    ...(nodes.length > 1 && {
      nodes: nodes.map(({ cores, memoryBytes }) => ({ cores, memoryMib: inMib(memoryBytes) })),
    }),
    ...((route ?? queue.part) && models.length > 0 && { gpuModels: models }),
    ...(route?.coresPerGpu && { coresPerGpu: route.coresPerGpu }),
    coresFree: queue.coresFree,
    gpusFree,
    ...(running && { running }),
    ...(unit && { unit }),
  }
}

/** Lowers the largest sizes of a queue, from which the offer is derived, to these limits. */
export function cappedBy(queue: QueueCapacity, limits: readonly TaskLimit[]): QueueCapacity {
  const cap = (...wanted: readonly TaskLimit['quantity'][]): number =>
    Math.min(
      ...limits.map(({ quantity, max }) =>
        wanted.includes(quantity) ? (max ?? Infinity) : Infinity,
      ),
    )
  return {
    ...queue,
    walltimeSecondsMax: Math.min(queue.walltimeSecondsMax, cap('walltime')),
    coresPerNodeMax: Math.min(queue.coresPerNodeMax, cap('cores', 'nodeCores')),
    memoryBytesPerNodeMax: Math.min(
      queue.memoryBytesPerNodeMax,
      cap('memory', 'nodeMemory') * mebibyte,
    ),
  }
}
