// Queues the notifications that a job's owner has requested: start, first failed task, end, budget
// nearly spent, and an hour without placement. Each stays in its table until the daemon has
// delivered or abandoned it.
//
// Invariant: one notification per job and kind, regardless of the number of tasks.

import type { JobId } from '../../../base/ids.ts'
import { rangesSize } from '../../../base/ranges.ts'
import { documentNow } from '../../model/current-job.ts'
import type { Job } from '../../model/home-records.ts'
import { auctionKey } from '../../model/tables.ts'
import { setTimer, type Turn } from '../../model/turn.ts'
import { checkWalltime } from '../walltime-notices.ts'
import { isDue, note, noteOnce } from './owner-notice.ts'

const stuckMs = 3_600_000
const retryMs = 10_000

/** [JOB-14] Runs on every change to a job. */
export function noteJobChange(turn: Turn, before: Job, after: Job): void {
  if (after.state.kind === 'ended') setTimer(turn, `walltime/${after.id}`, undefined)
  const requested = turn.view.get('jobOrders', after.id)?.changed.notify
  if (!requested || requested.length === 0) return
  const { budget } = documentNow(turn.view, after.id)!
  const isNearlySpent = ({ spent }: Job): boolean => budget > 0n && spent * 10n >= budget * 9n
  if (before.failed === 0 && after.failed > 0) note(turn, 'fail', after)
  if (!isNearlySpent(before) && isNearlySpent(after)) note(turn, 'budget', after)
  if (before.state.kind !== 'ended' && after.state.kind === 'ended') {
    if (before.state.kind === 'open' && isAborted(turn, after)) note(turn, 'fail', after)
    note(turn, 'end', after)
  }
  watchPlacing(turn, after)
}

/**
 * Returns whether the job ended with no failed task but with unfinished tasks that its owner did
 * not cancel, because they missed a deadline or their dependency cannot be satisfied.
 */
function isAborted({ view }: Turn, { id, failed, cancelled, state }: Job): boolean {
  if (failed > 0 || state.kind !== 'ended') return false
  return state.how === 'expired' || cancelled > rangesSize(view.get('jobOrders', id)?.dropped ?? [])
}

/** Notifies the owner that a host killed a task at its walltime limit. */
export function noteTimeout(turn: Turn, id: JobId): void {
  noteOnce(turn, 'walltime-100', id)
}

/** Notifies the owner that a task of the job has started. */
export function noteJobStart(turn: Turn, id: JobId): void {
  noteOnce(turn, 'start', id)
  if (turn.view.get('timers', `walltime/${id}`) === undefined) checkWalltime(turn, id)
}

/** Runs the one-hour timer while tasks are eligible but none is at a site. Placement cancels it. */
function watchPlacing(turn: Turn, job: Job): void {
  const name = `stuck/${job.id}` as const
  if (!isIdle(job)) return setTimer(turn, name, undefined)
  if (isDue(turn, 'stuck', job.id) && turn.view.get('timers', name) === undefined) {
    setTimer(turn, name, turn.now + stuckMs)
  }
}

function isIdle({ state, total, done, failed, cancelled, waiting, parked }: Job): boolean {
  const unplaced = rangesSize(waiting) + rangesSize(parked)
  const atSites = total - done - failed - cancelled - unplaced
  return state.kind === 'open' && rangesSize(waiting) > 0 && atSites <= 0
}

export function onStuckDue(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  if (!job || !isIdle(job)) return
  const auction = turn.view.get('auctions', auctionKey(id, job.round))
  // Wait for the running round, whose result is the reason to report.
  if (auction?.closedEpochMs === 0) return setTimer(turn, `stuck/${id}`, turn.now + retryMs)
  noteOnce(turn, 'stuck', id)
}
