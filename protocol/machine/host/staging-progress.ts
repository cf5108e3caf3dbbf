// Records the staging progress of a tranche, and includes it in the next report [PLACE-2].

import { clip } from '../../base/clip.ts'
import { rangesValues } from '../../base/ranges.ts'
import type { EventOf } from '../model/events.ts'
import type { HostTranche } from '../model/host-records.ts'
import { taskKey } from '../model/tables.ts'
import { change, type Turn } from '../model/turn.ts'
import { changeTranche } from './records.ts'

/** The daemon limits the rate of these events (`stagedGapMs`). */
export function onStagingProgressed(turn: Turn, event: EventOf<'trancheStagingProgressed'>): void {
  const tranche = turn.view.get('hostTranches', event.tranche)
  if (tranche?.phase !== 'staging') return
  const staged = { progress: event.staged, revision: tranche.revision + 1 }
  changeTranche(turn, tranche.id, { staged })
}

/** [RUN-16] Reports why the tasks are still queued. An empty message withdraws the reason. */
export function showStagingFault(turn: Turn, { id, tasks }: HostTranche, message: string): void {
  const { view } = turn
  const detail = clip(message, 500)
  const keys = [...rangesValues(tasks)]
    .map((task) => taskKey(id, task))
    .filter((key) => {
      const known = view.get('hostTasks', key)
      return known?.state === 'queued' && known.detail !== detail
    })
  if (keys.length === 0) return
  changeTranche(turn, id)
  const { revision } = view.get('hostTranches', id)!
  for (const key of keys) change(turn, 'hostTasks', key, { detail, revision })
}
