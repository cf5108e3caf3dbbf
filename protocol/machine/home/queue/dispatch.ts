// Serves the home's queue. A pass visits the classes of pending jobs and the queued tasks in order
// of priority, and decides which of them take free slots, call for bids or keep waiting.
//
// Invariant: while a job is pending or a task is queued at a host, the timer `dispatch/own` is set
// or an event that causes a pass is certain to arrive.

import type { JobId, TrancheId } from '../../../base/ids.ts'
import type { JobClass } from '../../model/queue-records.ts'
import { auctionKey } from '../../model/tables.ts'
import { setTimer, type Turn } from '../../model/turn.ts'
import { closeAuction, notifyLosers } from '../auction.ts'
import { placeMarked } from '../placing.ts'
import { trackTranche } from './backlog.ts'
import { classify, classifyAll, classOf, jobsOf, wakeJob } from './classes.ts'
import { expireOverdue } from './expiry.ts'
import { explainNewJob } from './explain.ts'
import { trackNativeLoad } from './home-place.ts'
import { changeDispatcher, dispatcherOf, wakeAll, wakeByChanges } from './parking.ts'
import {
  beginPass,
  claimRound,
  dueAt,
  pendingRank,
  roundsOpenMax,
  storeVerdicts,
  type Pass,
} from './pass.ts'
import { compareRanks, type Rank } from './priority.ts'
import { displaceLowerPriority, revisableJobs, revise, type Revisable } from './recall.ts'
import { classesToRetry, scheduleRetries } from './retries.ts'
import { serve } from './serve.ts'
import { findUrgent } from './urgent.ts'

/** A pass that costs more than this many microseconds is followed by ten times as long a pause. */
const cheapPassCost = 1_600
const pauseMsMax = 2_000
const classCost = 3

type Item = { readonly rank: Rank } & (
  | { readonly key: string; readonly queued?: undefined }
  | { readonly key?: undefined; readonly queued: Revisable }
)

/** Rebuilds the queue from the stored jobs and tranches. */
export function openQueue(turn: Turn): void {
  const { view } = turn
  for (const [, { id }] of view.entries('homeTranches')) trackTranche(turn, id)
  classifyAll(turn)
  wakeAll(turn)
}

export function onDispatchDue(turn: Turn): void {
  changeDispatcher(turn, {})
}

/** Runs at the end of a step: processes the marked jobs, and makes a pass if one is due. */
export function dispatch(turn: Turn): void {
  const { view, now } = turn
  closeGossipedRounds(turn)
  placeMarked(turn)
  wakeByChanges(turn)
  trackNativeLoad(turn)
  for (const [id] of view.changes('homeTranches')) trackTranche(turn, id as TrancheId)
  classifyChanged(turn)
  const isDue = (['jobs', 'jobClasses', 'openRounds', 'dispatcher'] as const).some(
    (table) => view.changes(table).length > 0,
  )
  if (!isDue && view.changes('queuedTranches').length === 0) return
  if (isQueueEmpty(turn)) return setTimer(turn, 'dispatch/own', undefined)
  if (!isDue) return
  const { notBeforeEpochMs } = dispatcherOf(turn)
  if (now < notBeforeEpochMs) return scheduleBy(turn, notBeforeEpochMs)
  const pass = makePass(turn)
  placeMarked(turn)
  // The end of a job may have made its dependents eligible.
  if (classifyChanged(turn)) dueAt(pass, now + 1)
  if (pass.cost > cheapPassCost) {
    const pauseMs = Math.min(pauseMsMax, Math.ceil(pass.cost / 100))
    changeDispatcher(turn, { notBeforeEpochMs: now + pauseMs })
  }
  if (isQueueEmpty(turn)) setTimer(turn, 'dispatch/own', undefined)
  else scheduleBy(turn, pass.nextEpochMs)
}

/** [QUEUE-9] With a new offer, the younger jobs of a class would pass one that waits a full window. */
function closeGossipedRounds(turn: Turn): void {
  const { view, self } = turn
  const changes = view.changes('offers')
  if (!changes.some(([site, before, after]) => after && !before && site !== self.site)) return
  for (const [, { job: id }] of Array.from(view.entries('openRounds'))) {
    const auction = view.get('auctions', auctionKey(id, view.get('jobs', id)?.round ?? 0))
    if (!auction?.gossiped || (classOf(turn, id)?.jobs ?? 0) < 2) continue
    const isAwaited = Object.values(auction.entries).some(({ kind }) => kind === 'asked')
    if (!isAwaited) closeAuction(turn, auction.id)
  }
}

function isQueueEmpty({ view }: Turn): boolean {
  return (['jobClasses', 'queuedTranches', 'openRounds'] as const).every(
    (table) => view.entries(table)[Symbol.iterator]().next().done,
  )
}

/** An earlier timer is left alone: a needless pass costs less than a write for every pass. */
function scheduleBy(turn: Turn, epochMs: number): void {
  if (epochMs < (turn.view.get('timers', 'dispatch/own') ?? Infinity)) {
    setTimer(turn, 'dispatch/own', epochMs)
  }
}

/** Returns whether a job has become pending. */
function classifyChanged(turn: Turn): boolean {
  const { view } = turn
  let hasNew = false
  for (const [key] of [...view.changes('jobs'), ...view.changes('jobOrders')]) {
    const id = key as JobId
    const wasPending = view.get('pendingJobs', id) !== undefined
    classify(turn, id)
    if (wasPending || !view.get('pendingJobs', id)) continue
    hasNew = true
    explainNewJob(turn, id)
  }
  return hasNew
}

function makePass(turn: Turn): Pass {
  const { view } = turn
  const pass = beginPass(turn)
  for (const [id] of Array.from(view.entries('openRounds'))) followRound(pass, id as JobId)
  const itemOf = (jobClass: JobClass): Item | undefined => {
    for (const job of jobsOf(turn, jobClass)) {
      // The open contracts of an array take tasks during its rounds too.
      if (view.get('openRounds', job.id) && !jobClass.isExclusive) continue
      return { key: jobClass.key, rank: pendingRank(pass, job, jobClass) }
    }
    return undefined
  }
  const classes = [...view.entries('jobClasses')].map(([, jobClass]) => jobClass)
  pass.cost += classes.length * classCost
  findUrgent(pass, classes)
  displaceLowerPriority(pass)
  const retried = classesToRetry(pass, classes)
  const byRank = (a: Item, b: Item): number => compareRanks(a.rank, b.rank)
  const items: Item[] = [
    ...classes.flatMap((jobClass) => itemOf(jobClass) ?? []),
    ...revisableJobs(pass, classes).map((queued) => ({
      queued,
      rank: pass.rank(queued.job, queued.first, queued.first.cores),
    })),
  ].sort(byRank)
  for (let at = 0; at < items.length; at++) {
    const item = items[at]!
    if (item.queued) {
      if (pass.rounds < roundsOpenMax) revise(pass, item.queued)
      continue
    }
    const jobClass = view.get('jobClasses', item.key)
    if (!jobClass || !serve(pass, jobClass, item.rank, retried.delete(item.key))) continue
    // The next job of the class takes its own place in the order.
    const left = view.get('jobClasses', item.key)
    const next = left && !left.isExclusive ? itemOf(left) : undefined
    if (!next) continue
    const before = items.findIndex((other, index) => index > at && byRank(next, other) < 0)
    items.splice(before < 0 ? items.length : before, 0, next)
  }
  for (const contender of pass.contenders) storeVerdicts(pass, contender)
  expireOverdue(turn)
  scheduleRetries(pass)
  return pass
}

/** Claims the slots of a round, or forgets the round once its bids reserve none. */
function followRound(pass: Pass, id: JobId): void {
  const { turn } = pass
  const { view, now, self } = turn
  const job = view.get('jobs', id)
  const key = auctionKey(id, job?.round ?? 0)
  const auction = view.get('auctions', key)
  if (!job || !auction) return view.remove('openRounds', id)
  if (auction.closedEpochMs === 0) return claimRound(pass, id)
  const { hasRecalled } = view.get('openRounds', id)!
  const { windowMs, bidValidSeconds } = self.market
  const until = auction.closedEpochMs + (hasRecalled ? bidValidSeconds * 1_000 : windowMs)
  const hasLosers =
    !auction.told &&
    Object.values(auction.entries).some((one) => one.kind === 'bid' && !one.awarded)
  const { recalled, again = [] } = view.get('jobOrders', id) ?? {}
  const isAwaited = hasRecalled ? recalled !== undefined || again.length > 0 : !auction.hasMoreSites
  if (hasLosers && isAwaited && now < until) {
    dueAt(pass, until)
    return claimRound(pass, id)
  }
  view.remove('openRounds', id)
  if (!hasRecalled) return
  // [RECALL-1] The call for the returned tasks follows the release of the slots on the same link.
  notifyLosers(turn, key)
  wakeJob(turn, id)
}
