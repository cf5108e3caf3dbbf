// Serves the home's queue. A pass visits the classes of pending jobs and the queued tasks in order
// of priority, and decides which of them take free slots, call for bids or keep waiting.
//
// Invariant: while a job is pending or a task is queued at a host, the timer `dispatch/own` is set
// or an event that causes a pass is certain to arrive.

import type { JobId, TrancheId } from '../../../base/ids.ts'
import { rangesSize } from '../../../base/ranges.ts'
import type { Job } from '../../model/home-records.ts'
import type { JobClass } from '../../model/queue-records.ts'
import { auctionKey } from '../../model/tables.ts'
import { change, setTimer, type Turn } from '../../model/turn.ts'
import { labelOf } from '../archive/job-numbers.ts'
import { notifyLosers, openAuction } from '../auction.ts'
import { followsPlan, wantsPlan } from '../job-plan.ts'
import { placeMarked } from '../placing.ts'
import { atOnceLeft, openContracts } from '../records.ts'
import { hasAllSites } from '../site-limit.ts'
import { whyNoAllowance } from '../users/allowances.ts'
import { hasWaiting, limitKeyOf, queueCapacity } from '../users/queues.ts'
import { termOfJob } from '../users/terms.ts'
import { trackTranche } from './backlog.ts'
import { classify, classifyAll, classOf, jobsOf, retryDelayMs, wakeJob } from './classes.ts'
import { expireIfHopeless, expireOverdue } from './expiry.ts'
import { explainClass, explainNewJob, waitsBehind, waitsForSlot, type Why } from './explain.ts'
import {
  changeDispatcher,
  dispatcherOf,
  doubtRefusals,
  wakeAll,
  wakeByChanges,
  wasRefused,
  wasRefusedAsBusy,
} from './parking.ts'
import {
  beginPass,
  claimRound,
  dueAt,
  pendingRank,
  storeVerdicts,
  type Contender,
  type Pass,
} from './pass.ts'
import { compareRanks, type Rank } from './priority.ts'
import { prospectsOf, type Occasion, type Prospects } from './prospects.ts'
import { displaceLowerPriority, revisableJobs, revise, type Revisable } from './recall.ts'
import { refill } from './refill.ts'
import { findUrgent } from './urgent.ts'

const roundsOpenMax = 32
/** [QUEUE-12] Retries and their calls together: one in this time, after an initial burst. */
const retryIntervalMs = 3_000
const retriesBurst = 60
/** From this number of retries on, a class is retried after those that failed more recently. */
const retriesSettled = 6
/** An event wakes a class that only lacks capacity, so it is retried this much less often. */
const busyRetryFactor = 10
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
  // Released versions stored these timers for each pending job.
  for (const [name] of Array.from(view.entries('timers'))) {
    if (name.startsWith('round/') || name.startsWith('refill/')) view.remove('timers', name)
  }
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
  placeMarked(turn)
  wakeByChanges(turn)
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
      if (view.get('openRounds', job.id) && jobClass.key !== job.id) continue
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
    if (
      !jobClass ||
      !serve(
        pass,
        jobClass,
        item.rank,
        retried.delete(item.key) || jobClass.isRetryDeferred === true,
      )
    )
      continue
    // The next job of the class takes its own place in the order.
    const left = view.get('jobClasses', item.key)
    const next = left && left.key !== item.rank.job.id ? itemOf(left) : undefined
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

function retriesAllowed(turn: Turn): number {
  const usedMs = Math.max(0, dispatcherOf(turn).retriesUntilEpochMs - turn.now)
  return Math.max(0, retriesBurst - Math.ceil(usedMs / retryIntervalMs))
}

function countRetries(turn: Turn, count: number): void {
  const from = Math.max(turn.now, dispatcherOf(turn).retriesUntilEpochMs)
  changeDispatcher(turn, { retriesUntilEpochMs: from + count * retryIntervalMs })
}

/** [QUEUE-12] Selects the classes whose retry is due, and schedules their next one. */
function classesToRetry({ turn }: Pass, classes: readonly JobClass[]): Set<string> {
  const lastness = ({ retries, isWaitingItsTurn }: JobClass): number =>
    isWaitingItsTurn ? 2 : Number(retries >= retriesSettled)
  const due = classes
    .filter(({ retryEpochMs }) => retryEpochMs <= turn.now)
    .sort((a, b) => lastness(a) - lastness(b) || a.retryEpochMs - b.retryEpochMs)
    // Each retry may call several sites.
    .slice(0, Math.ceil(retriesAllowed(turn) / 4))
  for (const jobClass of due) {
    const { key, retries, why, declinedBy = [] } = jobClass
    const isBusy =
      declinedBy.length === 0 && ['resources', 'priority'].includes(why?.wait.reason ?? '')
    const factor =
      isBusy && retries >= retriesSettled && !wasRefusedAsBusy(turn, jobClass) ? busyRetryFactor : 1
    const retryEpochMs = turn.now + factor * retryDelayMs(turn, retries + 1)
    change(turn, 'jobClasses', key, { retries: retries + 1, retryEpochMs })
  }
  if (due.length > 0) countRetries(turn, due.length)
  return new Set(due.map(({ key }) => key))
}

function scheduleRetries(pass: Pass): void {
  const { turn } = pass
  let next = Infinity
  for (const [, { retryEpochMs }] of turn.view.entries('jobClasses')) {
    next = Math.min(next, retryEpochMs)
  }
  // [JOB-7] Each pass also checks for expired jobs.
  if (next < Infinity) dueAt(pass, turn.now + turn.self.market.roundRetryMsMax)
  const allowedFrom = dispatcherOf(turn).retriesUntilEpochMs - (retriesBurst - 1) * retryIntervalMs
  dueAt(pass, Math.max(next, allowedFrom, next <= turn.now ? turn.now + retryDelayMs(turn, 0) : 0))
}

/** Gives a job its turn. Returns true if the next job of its class may follow in this pass. */
function serve(pass: Pass, known: JobClass, rank: Rank, isRetry: boolean): boolean {
  const { turn } = pass
  const { view, now } = turn
  const { key } = known
  const { id } = rank.job
  const limitedBy = limitKeyOf(turn, known)
  const barrier = whyBarred(pass, rank, limitedBy)
  const isOutsideTerm = barrier?.wait.reason === 'allowance'
  if (isOutsideTerm && expireIfHopeless(turn, rank.job)) return true
  dueAt(pass, termOfJob(turn, id)?.term.untilEpochMs ?? Infinity)
  if (barrier) {
    // The class is evaluated as soon as the barrier is gone.
    change(turn, 'jobClasses', key, {
      excusedEpochMs: now,
      barredEpochMs: now,
      isDue: known.isDue || isRetry || isOutsideTerm,
    })
    dueAt(pass, barrier.wait.untilEpochMs ?? Infinity)
    explainClass(turn, key, barrier)
    return false
  }
  if (key === id) refill(pass, known, rank)
  const job = view.get('jobs', id)!
  if (!hasWaiting(job) || (key === id && atOnceLeft(turn, job) === 0)) return false
  if (view.get('openRounds', id)) return false
  const isWoken = known.isDue || isRetry
  if (now < known.notBeforeEpochMs && (isWoken || key === id)) {
    if (isWoken) change(turn, 'jobClasses', key, { isDue: true })
    dueAt(pass, known.notBeforeEpochMs)
    // A job in a long backoff claims nothing.
    if (known.notBeforeEpochMs > now + retryDelayMs(turn, 0)) return false
  }
  if (isWoken && expireIfHopeless(turn, job)) {
    change(turn, 'jobClasses', key, { isDue: true })
    return true
  }
  if (key === id && (followsPlan(turn, job) || hasAllSites(turn, job))) {
    if (isWoken) park(turn, known, whyNoMoreTasks(turn, job))
    return false
  }
  const jobClass = isWoken ? { ...known, excluded: {} } : known
  const contender: Contender = { jobClass, job, isActive: false, verdicts: new Map() }
  const occasion: Occasion = isRetry ? 'retry' : known.isDue ? 'new' : 'parked'
  const isPlanned = key === id && wantsPlan(turn, job)
  const prospects = isPlanned ? allSites : prospectsOf(pass, contender, occasion)
  // A round without prospects records why each site is excluded.
  const wantsRound = prospects.kind === 'call' || (prospects.kind === 'none' && isWoken)
  // The retry may find a free slot, to which the classes before this one are entitled.
  const isOutOfTurn = isRetry && wantsRound && !known.isRetryDeferred && pass.contenders.length > 0
  if (isOutOfTurn && doubtRefusals(turn, prospects.preferred, known)) {
    change(turn, 'jobClasses', key, { isRetryDeferred: true })
    dueAt(pass, now + 1)
    return false
  }
  if (wantsRound && now >= known.notBeforeEpochMs && pass.rounds < roundsOpenMax) {
    change(turn, 'jobClasses', key, {
      isDue: false,
      isRetryDeferred: false,
      isWaitingItsTurn: false,
      ...(known.isWaitingItsTurn && { excusedEpochMs: now }),
      ...(isWoken && { excluded: {} }),
    })
    const calls = openRound(pass, contender, prospects, limitedBy)
    if (isRetry) {
      change(turn, 'openRounds', id, { isRetry })
      countRetries(turn, calls)
    }
    return prospects.kind === 'call' && calls > 0
  }
  pass.contenders.push(contender)
  if (wantsRound || prospects.kind === 'later') {
    contender.isActive = prospects.kind !== 'none'
    if (isWoken) change(turn, 'jobClasses', key, { isDue: true })
    if (limitedBy !== undefined && contender.isActive) pass.limitsInUse.set(limitedBy, id)
    dueAt(pass, known.notBeforeEpochMs)
  } else if (isWoken) {
    const { blocker } = prospects
    park(turn, known, blocker ? waitsBehind(turn, blocker, rank.tier) : whyNoMoreTasks(turn, job))
  }
  return false
}

/** [QUOTE-6] A plan needs the bids of all sites, and has only one round. */
const allSites: Prospects = { kind: 'call', preferred: [], skipped: [], limits: {} }

/** [QUEUE-5] [ALLOW-6] Returns why the job may not place tasks now, whatever the sites offer. */
function whyBarred(
  pass: Pass,
  { job, tier }: Rank,
  limitedBy: string | undefined,
): Why | undefined {
  const { tasks, why: note, wait } = queueCapacity(pass.turn, job)
  if (tasks === 0) return { note, wait: wait! }
  const before = tier < 0 ? pass.contenders.find(({ isActive }) => isActive)?.job.id : undefined
  if (before !== undefined) return waitsBehind(pass.turn, before, tier)
  const first = limitedBy === undefined ? undefined : pass.limitsInUse.get(limitedBy)
  if (first === undefined || first === job.id) return undefined
  return {
    ...waitsBehind(pass.turn, first, tier),
    note: `job ${labelOf(pass.turn.view, first)} in the same queue has higher priority`,
  }
}

/** The view derives a wait for a budget from the current amounts. */
function whyNoMoreTasks(turn: Turn, job: Job): Why {
  const [cheapest] = openContracts(turn, job).toSorted((a, b) => Number(a.taskCap - b.taskCap))
  const unpaid = cheapest && whyNoAllowance(turn, job, cheapest.taskCap)
  if (unpaid?.reason !== 'allowance') return waitsForSlot
  return { note: unpaid.note, wait: { reason: unpaid.reason } }
}

/** Parks a class that waits for capacity. An event wakes it, so it is rarely retried. */
function park(turn: Turn, jobClass: JobClass, why: Why): void {
  const { key, retries, first } = jobClass
  // Free capacity does not wake a class that the site has refused, whose reason would stay `why`.
  const awaitsEvent =
    why.wait.reason !== 'allowance' &&
    !wasRefusedAsBusy(turn, jobClass) &&
    !wasRefused(turn, jobClass.family, jobClass)
  change(turn, 'jobClasses', key, {
    isDue: false,
    isRetryDeferred: false,
    // [JOB-7] An award that its host may still decline is no turn to wait for.
    isWaitingItsTurn: openContracts(turn, turn.view.get('jobs', first)!).length === 0,
    needsFreeSlot: false,
    excluded: {},
    retries: Math.max(retries, retriesSettled),
    retryEpochMs:
      turn.now + (awaitsEvent ? busyRetryFactor : 1) * retryDelayMs(turn, retriesSettled),
  })
  explainClass(turn, key, why)
}

/** Opens a round, and returns the number of sites that it calls. */
function openRound(
  pass: Pass,
  { jobClass, job }: Contender,
  { preferred, skipped, limits }: Prospects,
  limitedBy: string | undefined,
): number {
  const { turn } = pass
  const { view } = turn
  const { cores, memoryMib, walltimeSeconds, gpus } = jobClass
  view.put('openRounds', job.id, {
    job: job.id,
    cores,
    memoryMib,
    walltimeSeconds,
    gpus,
    limitedBy,
    preferred,
    skipped,
    limits,
    tasks: rangesSize(job.waiting),
    version: dispatcherOf(turn).version,
  })
  const called = openAuction(turn, job.id)
  const auction = view.get('auctions', auctionKey(job.id, view.get('jobs', job.id)!.round))
  if (auction?.closedEpochMs === 0) claimRound(pass, job.id)
  else view.remove('openRounds', job.id)
  if (called === 0) dueAt(pass, preferred.length > 0 ? classOf(turn, job.id)!.notBeforeEpochMs : 0)
  return called
}
