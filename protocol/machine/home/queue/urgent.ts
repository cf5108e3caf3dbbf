// Determines the urgent job for which all other jobs wait [QUEUE-7].

import type { Job } from '../../model/home-records.ts'
import type { JobClass } from '../../model/queue-records.ts'
import { auctionKey } from '../../model/tables.ts'
import type { Turn } from '../../model/turn.ts'
import { whyUnpaid } from '../auction.ts'
import { ownTasksLeft } from '../records.ts'
import { ownQueueCapacity } from '../users/queues.ts'
import { termBarrier } from '../users/terms.ts'
import { changeDispatcher, dispatcherOf, isLastingReason } from './parking.ts'
import { dueAt, type Pass } from './pass.ts'
import { compareRanks, type Rank } from './priority.ts'

/** A job that could not use a slot is skipped, because it would block all others in vain. */
export function findUrgent(pass: Pass, classes: readonly JobClass[]): void {
  const { turn, rank } = pass
  const { view, now } = turn
  const rules = turn.self.queues
  const hasUrgency =
    rules && (rules.urgent > 0 || rules.queues.some((one) => one.urgentAfterSeconds))
  let first: Rank | undefined
  for (const jobClass of hasUrgency ? classes : []) {
    const job = view.get('jobs', jobClass.first)!
    const ranked = rank(job, jobClass)
    const { urgentEpochMs = Infinity } = ranked
    dueAt(pass, urgentEpochMs)
    if (urgentEpochMs > now || ownQueueCapacity(turn, jobClass).tasks === 0) continue
    const since = Math.max(urgentEpochMs, job.lastProgressEpochMs, jobClass.barredEpochMs ?? 0)
    const until = since + rules!.urgentSeconds * 1_000
    if (now >= until || isTooLarge(turn, job) || ownTasksLeft(turn, job) === 0) continue
    if (termBarrier(turn, job.id) || whyUnpaid(turn, job) !== undefined) continue
    dueAt(pass, until)
    if (!first || compareRanks(ranked, first) < 0) first = ranked
  }
  if (dispatcherOf(turn).urgent !== first?.job.id) changeDispatcher(turn, { urgent: first?.job.id })
}

/** Returns whether every site in the last round lacks the resources for one task. */
function isTooLarge({ view }: Turn, job: Job): boolean {
  const round = view.get('auctions', auctionKey(job.id, job.round))
  if (!round || round.closedEpochMs === 0) return false
  const reasons = [
    ...Object.keys(round.unnamed ?? {}),
    ...Object.values(round.entries).map((entry) =>
      entry.kind === 'unfit' || entry.kind === 'refused' ? entry.reason : entry.kind,
    ),
  ]
  return reasons.length > 0 && reasons.every(isLastingReason)
}
