// Handles guest work that the home has not adopted after a lapse, and records the loss for the log
// and for `gridnode admin guests` [ADOPT-7].

import { limits } from '../../base/limits.ts'
import {
  addRanges,
  commonRanges,
  rangesValues,
  subtractRanges,
  type Ranges,
} from '../../base/ranges.ts'
import { usageSoFar } from '../../rules/jobs/run.ts'
import type { LossReason } from '../../rules/market/lost-work.ts'
import type { HostTranche } from '../model/host-records.ts'
import { taskKey } from '../model/tables.ts'
import { count, type Turn } from '../model/turn.ts'
import { isLeaseValid, reportOfTask } from './records.ts'

const lossesKept = 50

/**
 * [ADOPT-6] Returns the fields that record the tasks that the home has dropped. They are claimed
 * as usual if the lease is valid, because a home could otherwise avoid paying.
 */
export function withDropped(
  turn: Turn,
  tranche: HostTranche,
  named: Ranges,
  reason: LossReason,
): Pick<HostTranche, 'dropped' | 'unpaid'> {
  const { dropped: before = [], unpaid = [] } = tranche
  // The documents of a tranche that is still waiting may not have arrived.
  const known = tranche.phase === 'waiting' ? named : commonRanges(named, tranche.tasks)
  const fresh = subtractRanges(known, before)
  const dropped = addRanges(before, fresh)
  if (fresh.length === 0 || dropped.length > limits.tasksPerTranche) return {}
  if (isLeaseValid(turn, tranche) || tranche.directive === 'stop') return { dropped }
  noteDiscarded(turn, tranche, reason, commonRanges(fresh, tranche.tasks))
  return { dropped, unpaid: addRanges(unpaid, fresh) }
}

/** Ignores the tasks that have not started, and a tranche whose final claim was issued in time. */
export function noteDiscarded(
  turn: Turn,
  tranche: HostTranche,
  reason: LossReason,
  tasks = subtractRanges(subtractRanges(tranche.tasks, tranche.taken), tranche.unpaid ?? []),
): void {
  const { view, now } = turn
  const contract = view.get('hostContracts', tranche.contract)
  const job = view.get('hostJobs', tranche.contract)?.job
  if (!contract || job === undefined || tranche.hold === '' || tranche.phase === 'claimed') return
  const started = [...rangesValues(tasks)].flatMap((task) => {
    const known = view.get('hostTasks', taskKey(tranche.id, task))
    return known && known.started_ms > 0 && known.how !== 'lost' ? [reportOfTask(known)] : []
  })
  if (started.length === 0) return
  const { core_s: coreSeconds } = usageSoFar(started, { ...contract, atMs: now })
  const lost = { job, tasks: started.length, coreSeconds, site: tranche.home, reason, epochMs: now }
  view.put(
    'guestLosses',
    'own',
    [...(view.get('guestLosses', 'own') ?? []), lost].slice(-lossesKept),
  )
  count(turn, 'guest_work_lost')
  turn.effects.push({ kind: 'logLostWork', lost })
}
