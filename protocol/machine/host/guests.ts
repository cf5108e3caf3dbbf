// Cancels guest jobs at the request of this site's administrator [RUN-11].
//
// Tasks that have not started are refused, and the others are stopped [RUN-6]. The host starts no
// further tasks of the job for one day. The home receives the administrator's reason.

import { clip } from '../../base/clip.ts'
import type { EventOf } from '../model/events.ts'
import type { HostTranche } from '../model/host-records.ts'
import { answer, count, type Turn } from '../model/turn.ts'
import { excludeJob } from './excluded-jobs.ts'
import { stopWithNotice } from './meter.ts'
import { finishUnstarted } from './tranches.ts'

export function onGuestsEndRequested(turn: Turn, event: EventOf<'guestsEndRequested'>): void {
  const { view, self } = turn
  const reason = clip(`cancelled by the administrator of ${self.site}: ${event.reason}`, 400)
  let tasks = 0
  for (const id of event.tranches) {
    const tranche = view.get('hostTranches', id)
    const ended = tranche ? endGuest(turn, tranche, reason) : 0
    if (tranche && ended > 0) excludeJob(turn, tranche, reason)
    tasks += ended
  }
  if (tasks > 0) count(turn, 'guests_ended')
  answer(turn, event.request, { kind: 'done', detail: String(tasks) })
}

/** Returns the number of tasks being cancelled. */
export function endGuest(turn: Turn, tranche: HostTranche, reason: string): number {
  const { home, phase, open } = tranche
  if (home === turn.self.site || open === 0) return 0
  if (phase === 'submitting' || phase === 'running') stopWithNotice(turn, tranche, reason)
  else if (phase === 'waiting' || phase === 'staging') finishUnstarted(turn, tranche, reason)
  else return 0
  return open
}
