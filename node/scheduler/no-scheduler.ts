// The driver of a site that only submits jobs: it has no capacity and runs nothing [BUY-1].

import { refuse } from '../../protocol/base/outcome.ts'
import type { Driver } from './driver.ts'

const words = 'this site has no scheduler'

export const noScheduler: Driver = {
  kind: 'none',
  abilities: {
    hold: false,
    signal: false,
    suspend: false,
    accounting: false,
    memoryEnforced: false,
    requeue: false,
    reservations: false,
    gpus: false,
    licences: false,
    nodes: false,
    chunks: false,
    accounts: false,
    seenAt: false,
  },
  start: async () => undefined,
  stop: async () => undefined,
  capacity: async () => ({
    coresTotal: 0,
    coresFree: 0,
    memoryBytesTotal: 0,
    memoryBytesFree: 0,
    tasksQueued: 0,
    tasksRunning: 0,
    queues: [],
  }),
  submit: async () => refuse({ reason: 'refused', words }),
  find: async () => undefined,
  query: async () => [],
  cancel: async () => undefined,
  control: async () => refuse({ reason: 'unable', words }),
  forget: async () => undefined,
  onHint: () => undefined,
}
