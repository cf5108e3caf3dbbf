// Compares the peak memory of tasks with the request, and recommends a request.

import { formatBytes } from '../../../../protocol/base/units.ts'

const mib = 2 ** 20
const stepMib = 256
/** Headroom factor above a task's peak memory. */
const headroom = 1.25

/**
 * Describes the peak memory, and recommends a smaller request only if the saving is significant.
 */
export function memoryText(peakBytes: number, requestedMib: number): string {
  const enough = Math.ceil((peakBytes * headroom) / mib / stepMib) * stepMib
  const advice =
    enough <= requestedMib * 0.75 ? `: ${formatBytes(enough * mib)} would be enough` : ''
  return `peak memory ${formatBytes(peakBytes)} of ${formatBytes(requestedMib * mib)}${advice}`
}

/**
 * Returns the request for retrying a task that ran out of memory: doubled until it covers the peak.
 */
export function moreMemoryMib(peakBytes: number, requestedMib: number): number {
  let enough = requestedMib * 2
  while (enough * mib < peakBytes * headroom) enough *= 2
  return enough
}
