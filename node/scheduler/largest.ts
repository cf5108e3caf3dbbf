// Finds the largest tasks that a scheduler can run. One queue may have the largest nodes and
// another the longest walltime, and no task gets both. So beside the largest of each limit there is
// a list of what one task can have together.

import { largestMax, type LargestTask } from '../../protocol/rules/jobs/needs.ts'
import type { NodeCapacity, QueueCapacity } from './driver.ts'

type Size = readonly number[]

/**
 * The sizes that no other one exceeds in every figure. Beyond `most`, the smaller ones are merged
 * into one with the largest of each figure, so that nothing is left out that would fit.
 */
function leading(sizes: readonly Size[], most: number): Size[] {
  const kept: Size[] = []
  const sorted = sizes.toSorted((a, b) => {
    const at = a.findIndex((value, place) => value !== b[place])
    return at < 0 ? 0 : b[at]! - a[at]!
  })
  for (const size of sorted) {
    const isWithin = kept.some((one) => one.every((value, place) => value >= size[place]!))
    if (!isWithin) kept.push(size)
  }
  if (kept.length <= most) return kept
  const rest = kept.splice(most - 1)
  return [...kept, rest.reduce((a, b) => a.map((value, place) => Math.max(value, b[place]!)))]
}

/** For `QueueCapacity.nodes`. */
export function largestNodes(nodes: readonly NodeCapacity[]): readonly NodeCapacity[] {
  return leading(
    nodes.map(({ cores, memoryBytes }) => [cores, memoryBytes]),
    largestMax,
  ).map(([cores = 0, memoryBytes = 0]) => ({ cores, memoryBytes }))
}

/** Empty if one task can have the largest of each. */
export function largestTasks(
  queues: readonly QueueCapacity[],
  walltimeSecondsMax: number,
): readonly LargestTask[] {
  const sizes = queues.flatMap((queue): Size[] => {
    const { coresPerNodeMax, memoryBytesPerNodeMax } = queue
    const whole = { cores: coresPerNodeMax, memoryBytes: memoryBytesPerNodeMax }
    const walltime = Math.min(walltimeSecondsMax, queue.walltimeSecondsMax)
    return (queue.nodes ?? [whole]).map(({ cores, memoryBytes }) => [
      Math.min(cores, coresPerNodeMax),
      Math.floor(Math.min(memoryBytes, memoryBytesPerNodeMax) / 2 ** 20),
      walltime,
    ])
  })
  const largest = leading(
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
