// How much memory tasks took of what was asked for, and what would have been enough.

import { formatBytes } from '../../../../protocol/base/units.ts'

const mib = 2 ** 20
const stepMib = 256
/** What a task has to spare above its peak. */
const spare = 1.25

/** Said only where it would make a difference. */
export function memoryText(peakBytes: number, askedMib: number): string {
  const enough = Math.ceil((peakBytes * spare) / mib / stepMib) * stepMib
  const advice = enough <= askedMib * 0.75 ? `: ${formatBytes(enough * mib)} would have done` : ''
  return `at most ${formatBytes(peakBytes)} of ${formatBytes(askedMib * mib)} of memory${advice}`
}

/** The next try of a task that was killed for its memory: twice as much, as often as it takes. */
export function moreMemoryMib(peakBytes: number, askedMib: number): number {
  let enough = askedMib * 2
  while (enough * mib < peakBytes * spare) enough *= 2
  return enough
}
