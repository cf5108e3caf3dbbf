// Compares the bids of a round for queued tasks with the wait at their present hosts.

import { compareBytes, type SiteName } from '../../../base/ids.ts'
import { rangesValues, rangesOf } from '../../../base/ranges.ts'
import { formatDuration } from '../../../base/units.ts'
import { clearGainSeconds, knownStartSeconds } from '../../../rules/market/award.ts'
import type { Auction, Job } from '../../model/home-records.ts'
import type { OpenRound, QueuedTranche } from '../../model/queue-records.ts'
import { taskKey } from '../../model/tables.ts'
import { change, type Turn } from '../../model/turn.ts'
import { withinConstraints } from '../constraints.ts'
import { acceptsCopyOf, lastRaces, isSlotDoubtful } from '../copies/eligibility.ts'
import { placeCopies } from '../copies/place-copies.ts'
import { noteReturnedTasks } from '../failures/refusers.ts'
import { copiedTasks } from '../native/copies.ts'
import { closeContract, openContracts } from '../records.ts'
import { isStartKnown, paceOf } from '../sharing.ts'
import { recallTasksAt } from './recalled-tasks.ts'
import { rememberCapacity, withinOrder } from './rounds.ts'

/** Estimates the remaining wait. A delay, or a wait of unknown length, is expected to double. */
function expectedWaitMs({ now }: Turn, queued: QueuedTranche): number {
  return Math.abs((isStartKnown(queued) ? queued.dueEpochMs : queued.awardedEpochMs) - now)
}

/** [AWARD-12] Returns when a queue with a known wait may replace the present one. */
export function patientUntil(queued: QueuedTranche): number {
  return isStartKnown(queued) ? queued.dueEpochMs : queued.awardedEpochMs + clearGainSeconds * 1_000
}

/** [RACE-2] A task leaves the queue of its home for another queue only if it cannot start there. */
export function mayChangeQueue(turn: Turn, queued: QueuedTranche): boolean {
  return queued.host !== turn.self.site || reportedObstacle(turn, queued) !== undefined
}

/**
 * [RACE-3] [RECALL-2] Gives copies to the last tasks of a job, and recalls other tasks that have a clearly
 * better bid. Returns whether any was recalled.
 */
export function closeRevision(turn: Turn, { id }: Job, key: string): boolean {
  const round = turn.view.get('openRounds', id)
  const races = round ? lastRaces(turn, turn.view.get('jobs', id)!) : []
  placeCopies(turn, id, key, rangesOf(races.map(({ task }) => task)))
  // [NATIVE-12]
  if (round?.revises?.tranches.length === 0) {
    placeCopies(turn, id, key, copiedTasks(turn, turn.view.get('jobs', id)!))
  }
  const [job, auction] = [turn.view.get('jobs', id)!, turn.view.get('auctions', key)!]
  if (round) rememberCapacity(turn, round, auction)
  const hasRecalled = round && job.state.kind === 'open' && recallForBids(turn, job, round, auction)
  change(turn, 'openRounds', job.id, { hasRecalled: hasRecalled === true })
  return hasRecalled === true
}

function recallForBids(turn: Turn, job: Job, round: OpenRound, { entries }: Auction): boolean {
  const { view, now } = turn
  const hasCopies = job.races?.some(({ copies }) => copies.length > 0)
  // A recall would also cancel the copies, so it needs a site that starts the task now and takes none.
  const isRedundant = (site: SiteName): boolean => !!hasCopies && acceptsCopyOf(turn, job, site)
  const bids = Object.values(entries)
    .flatMap((entry) => {
      if (entry.kind !== 'bid' || isRedundant(entry.bid.host)) return []
      const { bid, leftOut } = withinConstraints(turn, job.id, entry)
      const seconds = knownStartSeconds({ ...entry, bid })
      if (seconds === undefined) return []
      const startMs = seconds * 1_000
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
    const isShorter = now > patientUntil(queued) && !hasCopies && mayChangeQueue(turn, queued)
    for (const other of bids) {
      const { bid, startMs, taskMs } = other
      if (job.total === 1 && isSlotDoubtful(turn, bid.host) && !mayChangeQueue(turn, queued))
        continue
      // Nothing bounds the wait of a late task, so it also moves to a slower site.
      if (2 * startMs > waitMs || (!isLate && startMs + taskMs >= endMs)) continue
      const waves = 1 + Math.floor((waitMs / 2 - startMs) / taskMs)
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
function whyNotStarted(turn: Turn, queued: QueuedTranche): string | undefined {
  const { now } = turn
  const obstacle = reportedObstacle(turn, queued)
  if (obstacle !== undefined) return `tasks could not start: ${obstacle}`
  if (now <= queued.dueEpochMs) return undefined
  const delay = formatDuration(Math.ceil((now - queued.dueEpochMs) / 1_000))
  return `tasks were still queued ${delay} after they were due`
}

/** [RUN-16] */
function reportedObstacle({ view }: Turn, queued: QueuedTranche): string | undefined {
  for (const task of rangesValues(view.get('homeTranches', queued.tranche)!.open)) {
    const { state, report } = view.get('homeTasks', taskKey(queued.job, task)) ?? {}
    if (state === 'queued' && report?.detail) return report.detail
  }
  return undefined
}
