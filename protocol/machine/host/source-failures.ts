// Ends a tranche whose sources cannot be fetched.

import { clip } from '../../base/clip.ts'
import { rangesHave, rangesValues } from '../../base/ranges.ts'
import type { EventOf } from '../model/events.ts'
import { count, type Turn } from '../model/turn.ts'
import { endTask } from './records.ts'
import { finishUnstarted, refuseTranche } from './tranches.ts'

/**
 * [DATA-6] Returns the entire tranche to the home. Only the tasks that need a failed source report
 * its message. The `void` contains no path, because ledgers are public.
 */
export function onSourcesFailed(turn: Turn, event: EventOf<'trancheSourcesFailed'>): void {
  const tranche = turn.view.get('hostTranches', event.tranche)
  if (tranche?.phase !== 'staging') return
  count(turn, 'sources_failed')
  const messages = new Map(event.failures.toReversed().map(({ task, detail }) => [task, detail]))
  const isAnyAffected = event.failures.some(
    ({ task }) => task === undefined || rangesHave(tranche.tasks, task),
  )
  // A failure that no task is blamed for would be retried forever.
  if (!isAnyAffected) return finishUnstarted(turn, tranche, 'the inputs could not be fetched')
  for (const task of rangesValues(tranche.tasks)) {
    const owner = messages.has(undefined) ? undefined : task
    const message = messages.get(owner)
    if (message === undefined) continue
    endTask(turn, tranche.id, task, {
      how: 'refused',
      refusal: owner === undefined ? 'source' : 'source_task',
      detail: clip(message, 500),
      state: 'ended',
    })
  }
  const detail = 'a source of the tranche could not be fetched'
  refuseTranche(turn, tranche, { refusal: 'source_other', detail })
}
