// Defines the quick failure, which may indicate a broken node or site, and the periods for which
// such a place is avoided.

import { integer, openRecord, optional, text, type Shaped } from '../../base/shape.ts'
import { minuteMs, dayMs } from '../../base/units.ts'

export const quickMsMax = minuteMs
export const avoidedNodesMax = 32
const avoidedMsMin = 10 * minuteMs

/** The name is an argument of a scheduler command, so it can be neither a list nor an option. */
export const nodePattern = /^\w[\w.-]{0,127}$/
export const nodeShape = text({ bytesMax: 128, pattern: nodePattern })

/** [FAIL-9] A home's finding that a user's tasks fail at the host, and work elsewhere. */
export const findingShape = openRecord({
  user: text({ bytesMax: 256 }),
  node: optional(nodeShape),
  tasks: integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  detail: text({ bytesMax: 512 }),
})

export type FailureFinding = Shaped<typeof findingShape>

/** Returns the period for the `times`th finding: ten minutes, doubled each time, at most a day. */
export function avoidedMs(times: number): number {
  return Math.min(dayMs, avoidedMsMin * 2 ** Math.min(10, times - 1))
}

export function placeText({
  site,
  node,
}: {
  readonly site: string
  readonly node?: string | undefined
}): string {
  return node === undefined ? site : `node ${node} of ${site}`
}
