// Gives back what guests have here when their hours are nearly over, or when the config gives them
// less. A running task is never ended by the hour.

import { clip } from '../../base/clip.ts'
import type { TrancheId } from '../../base/ids.ts'
import { addRanges, emptyRanges, rangesSize, rangesValues, type Ranges } from '../../base/ranges.ts'
import type { HostTranche } from '../model/host-records.ts'
import { taskKey } from '../model/tables.ts'
import { change, count, setTimer, type Turn } from '../model/turn.ts'
import {
  isAtScheduler,
  submitStaged,
  taskCoresOf,
  watchHours,
  whyTooLate,
} from './guest-capacity.ts'
import { finishUnstarted } from './tranches.ts'

const againMs = 30_000

/** [GUEST-2] [PRICE-7] Its tasks that have not started could not end in time any more. */
export function onHoursOver(turn: Turn, id: TrancheId): void {
  const { view, now } = turn
  const tranche = view.get('hostTranches', id)
  if (!tranche || tranche.open === 0) return
  const words = whyTooLate(turn, tranche)
  // The config has changed, or the clock.
  if (words === undefined) return watchHours(turn, tranche)
  if (tranche.phase === 'staging') return finishUnstarted(turn, tranche, words, 'stopped')
  if (!isAtScheduler(tranche)) return
  const tasks = waitingTasks(turn, tranche)
  // A submission may still be on its way, and the scheduler may be away.
  if (rangesSize(tasks) > 0) setTimer(turn, `hours/${id}`, now + againMs)
  if (rangesSize(tasks) === 0 || tranche.phase === 'submitting') return
  if (tranche.givenBack === undefined) count(turn, 'guests_late')
  change(turn, 'hostTranches', id, { givenBack: clip(words, 500) })
  turn.effects.push({ kind: 'cancelTranche', tranche: id, tasks })
}

function waitingTasks({ view }: Turn, { id, tasks }: HostTranche): Ranges {
  let waiting = emptyRanges
  for (const task of rangesValues(tasks)) {
    const isWaiting = view.get('hostTasks', taskKey(id, task))?.state === 'queued'
    if (isWaiting) waiting = addRanges(waiting, [[task, task]])
  }
  return waiting
}

/** After a change of the config. */
export function reviseGuests(turn: Turn): void {
  const most = turn.self.guests?.cores || Infinity
  for (const [, tranche] of Array.from(turn.view.entries('hostTranches'))) {
    if (tranche.open === 0 || tranche.home === turn.self.site) continue
    watchHours(turn, tranche)
    if (tranche.phase !== 'staging' || taskCoresOf(turn, tranche) <= most) continue
    const words = `${turn.self.site} gives guests at most ${most} cores now`
    finishUnstarted(turn, tranche, words, 'stopped')
  }
  submitStaged(turn)
}
