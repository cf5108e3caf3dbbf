// Measures the memory that is retained after garbage collection.

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as (options?: { type: 'minor' }) => void

/** Returns the bytes on and off the heap after a collection. */
export function bytesKept(): number {
  // Collect twice, because off-heap memory is freed only by the second collection.
  collect()
  collect()
  return bytesUsed()
}

/** Returns a cheap upper bound of `bytesKept`, by collecting only young objects. */
export function bytesKeptAtMost(): number {
  collect({ type: 'minor' })
  return bytesUsed()
}

function bytesUsed(): number {
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}

/** The most memory that may be retained between two targets, because caches are bounded. */
export const keptBytesMax = 48 * 1024 * 1024
