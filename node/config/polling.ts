// The keys of [scheduler] that limit how often the daemon queries a batch scheduler.

import * as fields from './fields.ts'
import { key } from './fields.ts'

export interface Polling {
  /** Between queries of our tasks just after a change. */
  readonly busyMs: number
  /** Between queries of our tasks while nothing changes. */
  readonly tasksMs: number
  /** Between queries of the capacity while nothing changes. */
  readonly capacityMs: number
}

const interval = (): fields.Field<number> => fields.seconds({ min: 1, max: 600 })

export const pollingKeys = {
  poll_interval: key(
    "How often the scheduler is queried for this site's tasks while none starts or ends. Starts " +
      "and ends are seen at once, in the task's directory.",
    interval(),
    '30s',
  ),
  capacity_interval: key(
    'How often the scheduler is queried for nodes, licenses and the queue length while no task ' +
      'of this site starts or ends.',
    interval(),
    '30s',
  ),
}

/** The embedded executor has neither key: a query costs it nothing. */
export function buildPolling(read: {
  readonly poll_interval?: number
  readonly capacity_interval?: number
}): Polling {
  const { poll_interval: tasks, capacity_interval: capacity } = read
  if (tasks === undefined || capacity === undefined) {
    return { busyMs: 1_000, tasksMs: 1_000, capacityMs: 5_000 }
  }
  const tasksMs = tasks * 1_000
  return { busyMs: Math.min(2_000, tasksMs), tasksMs, capacityMs: capacity * 1_000 }
}
