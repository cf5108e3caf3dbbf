// Records the staging progress of a tranche, and includes it in the next report [PLACE-2].

import type { EventOf } from '../model/events.ts'
import type { Turn } from '../model/turn.ts'
import { changeTranche } from './records.ts'

/** The daemon limits the rate of these events (`stagedGapMs`). */
export function onStagingProgressed(turn: Turn, event: EventOf<'trancheStagingProgressed'>): void {
  const tranche = turn.view.get('hostTranches', event.tranche)
  if (tranche?.phase !== 'staging') return
  const staged = { progress: event.staged, revision: tranche.revision + 1 }
  changeTranche(turn, tranche.id, { staged })
}
