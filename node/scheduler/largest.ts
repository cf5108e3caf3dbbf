// Computes the largest tasks that a scheduler can run. One queue may have the largest nodes and
// another the longest walltime, so that no task can get both. The maximum of each limit is
// therefore supplemented by a list of the combinations that a single task can get.

import { largestMax, type LargestTask } from '../../protocol/rules/jobs/needs.ts'
import type { NodeCapacity, QueueCapacity } from './capacity.ts'

type Size = readonly number[]

/**
 * Returns the sizes that no other size equals or exceeds in every dimension. Beyond `limit`
 * entries, the smaller ones are merged into their per-dimension maximum, so that no feasible task
 * is excluded.
 */
function paretoFront(sizes: readonly Size[], limit: number): Size[] {
  const front: Size[] = []
  const sorted = sizes.toSorted((a, b) => {
    const at = a.findIndex((value, dimension) => value !== b[dimension])
    return at < 0 ? 0 : b[at]! - a[at]!
  })
  for (const size of sorted) {
    const isWithin = front.some((one) => one.every((value, dimension) => value >= size[dimension]!))
    if (!isWithin) front.push(size)
  }
  if (front.length <= limit) return front
  const rest = front.splice(limit - 1)
  return [
    ...front,
    rest.reduce((a, b) => a.map((value, dimension) => Math.max(value, b[dimension]!))),
  ]
}

/** Computes `QueueCapacity.nodes`. */
export function largestNodes(nodes: readonly NodeCapacity[]): readonly NodeCapacity[] {
  return paretoFront(
    nodes.map(({ cores, memoryBytes }) => [cores, memoryBytes]),
    largestMax,
  ).map(([cores = 0, memoryBytes = 0]) => ({ cores, memoryBytes }))
}

/**
 * Returns the largest feasible task sizes, or an empty list if one task can reach every maximum.
 */
export function largestTasks(
  queues: readonly QueueCapacity[],
  walltimeSecondsMax: number,
): readonly LargestTask[] {
  const sizes = queues.flatMap((queue): Size[] => {
    const { coresPerNodeMax, memoryBytesPerNodeMax } = queue
    const largestNode = { cores: coresPerNodeMax, memoryBytes: memoryBytesPerNodeMax }
    const walltime = Math.min(walltimeSecondsMax, queue.walltimeSecondsMax)
    return (queue.nodes ?? [largestNode]).map(({ cores, memoryBytes }) => [
      Math.min(cores, coresPerNodeMax),
      Math.floor(Math.min(memoryBytes, memoryBytesPerNodeMax) / 2 ** 20),
      walltime,
    ])
  })
  const largest = paretoFront(
    sizes.filter((size) => size.every((one) => one > 0)),
    largestMax,
  )
  return largest.length < 2
    ? []
    : largest.map(([cores = 0, memory_mib = 0, walltime_seconds = 0]) => ({
        cores,
        memory_mib,
        walltime_seconds,
      }))
}
