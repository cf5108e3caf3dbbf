// Compares the bids of a round for queued tasks with the wait at their present hosts.

import { compareBytes } from '../../../base/ids.ts'
import { rangesValues } from '../../../base/ranges.ts'
import { formatDuration } from '../../../base/units.ts'
import { clearGainSeconds, startSeconds } from '../../../rules/market/award.ts'
import type { Auction, Job } from '../../model/home-records.ts'
import type { OpenRound, QueuedTranche } from '../../model/queue-records.ts'
import { taskKey } from '../../model/tables.ts'
import { change, type Turn } from '../../model/turn.ts'
import { withinConstraints } from '../constraints.ts'
import { closeContract, documentOf, openContracts } from '../records.ts'
import { noteReturnedTasks } from '../refusals.ts'
import { paceOf } from '../sharing.ts'
import { recallTasksAt } from './recalled-tasks.ts'
import { rememberCapacity, withinOrder } from './rounds.ts'

/** Estimates the remaining wait. An overdue task is expected to need its delay once more. */
function expectedWaitMs({ now }: Turn, { dueEpochMs }: QueuedTranche): number {
  return Math.abs(dueEpochMs - now)
}

/** Returns whether another queue could be clearly shorter, and the job would pay for that. */
export function isDistant(turn: Turn, { job, dueEpochMs }: QueuedTranche): boolean {
  return (
    dueEpochMs - turn.now > 2 * clearGainSeconds * 1_000 &&
    documentOf(turn, job).policy !== 'cheapest'
  )
}

/** [RECALL-2] Recalls the tasks that have a clearly better bid, and returns whether there are any. */
export function closeRevision(turn: Turn, job: Job, auction: Auction): boolean {
  const round = turn.view.get('openRounds', job.id)
  if (round) rememberCapacity(turn, round, auction)
  const hasRecalled = round && job.state.kind === 'open' && recallForBids(turn, job, round, auction)
  change(turn, 'openRounds', job.id, { hasRecalled: hasRecalled === true })
  return hasRecalled === true
}

function recallForBids(turn: Turn, job: Job, round: OpenRound, { entries }: Auction): boolean {
  const { view, now } = turn
  const bids = Object.values(entries)
    .flatMap((entry) => {
      if (entry.kind !== 'bid') return []
      const { bid, leftOut } = withinConstraints(turn, job.id, entry)
      const startMs = startSeconds({ ...entry, bid }) * 1_000
      const taskMs = paceOf(turn, job, {
        ran: { tasks: 0, ms: 0 },
        speedPermille: bid.speed_permille,
      })
      return leftOut ? [] : [{ bid, startMs, taskMs, taken: 0 }]
    })
    .sort((a, b) => a.startMs - b.startMs || compareBytes(a.bid.host, b.bid.host))
  const tranches = round.revises!.tranches.flatMap((id) => view.get('queuedTranches', id) ?? [])
  let hasRecalled = false
  for (const queued of tranches.toReversed()) {
    const waitMs = expectedWaitMs(turn, queued)
    const isLate = now > queued.dueEpochMs
    const fault = whyNotStarted(turn, queued)
    const contract = view.get('homeContracts', view.get('homeTranches', queued.tranche)!.contract)!
    const endMs = waitMs + paceOf(turn, job, contract)
    for (const other of bids) {
      const { bid, startMs, taskMs } = other
      // Nothing bounds the wait of a late task, so it also moves to a slower site.
      if (2 * startMs > waitMs || (!isLate && startMs + taskMs >= endMs)) continue
      const waves = 1 + Math.floor((waitMs / 2 - startMs) / taskMs)
      const isShorter =
        isLate || (isDistant(turn, queued) && 2 * startMs + clearGainSeconds * 1_000 < waitMs)
      const capacity =
        bid.slots > 0 ? bid.slots * waves : isShorter ? withinOrder(turn, job, bid).queue_slots : 0
      const reason = isLate ? 'overdue' : 'earlier_start'
      const recalled = recallTasksAt(turn, queued.tranche, capacity - other.taken, reason)
      other.taken += recalled
      hasRecalled ||= recalled > 0
      // [ANNOUNCE-18] The host would bid the same start again.
      if (recalled > 0 && fault !== undefined) {
        noteReturnedTasks(turn, view.get('jobs', job.id)!, queued.host, fault)
        for (const open of openContracts(turn, view.get('jobs', job.id)!)) {
          if (open.host === queued.host) closeContract(turn, open)
        }
      }
    }
  }
  return hasRecalled
}

/** Returns why the host does not start the tasks, unless they only wait for their turn. */
function whyNotStarted({ view, now }: Turn, queued: QueuedTranche): string | undefined {
  for (const task of rangesValues(view.get('homeTranches', queued.tranche)!.open)) {
    const { state, report } = view.get('homeTasks', taskKey(queued.job, task)) ?? {}
    if (state === 'queued' && report?.detail) return `tasks could not start: ${report.detail}`
  }
  if (now <= queued.dueEpochMs) return undefined
  const delay = formatDuration(Math.ceil((now - queued.dueEpochMs) / 1_000))
  return `tasks were still queued ${delay} after they were due`
}
