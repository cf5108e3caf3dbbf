// The keys of [scheduler] that limit how often the daemon queries a batch scheduler.

import * as fields from './fields.ts'
import { key } from './fields.ts'

export interface Polling {
  /** Interval between task queries just after a change. */
  readonly busyMs: number
  /** Interval between task queries while nothing changes. */
  readonly tasksMs: number
  /** Interval between capacity queries while nothing changes. */
  readonly capacityMs: number
}

const interval = (): fields.Field<number> => fields.seconds({ min: 1, max: 600 })

export const pollingKeys = {
  poll_interval: key(
    "Interval at which the scheduler is queried for this site's tasks while none starts or " +
      "finishes. Starts and completions are detected immediately through the task's directory.",
    interval(),
    '30s',
  ),
  capacity_interval: key(
    'Interval at which the scheduler is queried for nodes, licenses and the queue length while ' +
      'no task of this site starts or finishes.',
    interval(),
    '30s',
  ),
}

/** The embedded executor has neither key, because querying it is cheap. */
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
