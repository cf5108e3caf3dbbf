// Decides which queued tasks are recalled from their hosts: those that another site can start much
// sooner, and those that delay a job with more points. recalled-tasks.ts carries it out.

import { compareBytes, type JobId } from '../../../base/ids.ts'
import { rangesSize } from '../../../base/ranges.ts'
import type { Job } from '../../model/home-records.ts'
import type { JobClass, QueuedTranche } from '../../model/queue-records.ts'
import { change, isUp, type Turn } from '../../model/turn.ts'
import { auctionRequestFor } from '../auction-request.ts'
import { openAuction } from '../auction.ts'
import {
  hasOtherLoad,
  isQueuedAt,
  lastRaces,
  mayTry,
  wantsCopies,
  acceptsCopies,
  acceptsCopyOf,
} from '../copies/eligibility.ts'
import { reservedByCopies } from '../copies/races.ts'
import { documentOf, runningAuction, ownTasksLeft } from '../records.ts'
import { noteStartKept } from '../reputation.ts'
import { siteJudge } from '../shortlist.ts'
import { ownQueueCapacity } from '../users/queues.ts'
import { termBarrier } from '../users/terms.ts'
import { overdueMs, settlingMs, taskSecondsOf } from './backlog.ts'
import { dispatcherOf, hasRefused } from './parking.ts'
import { blockerAt, claimRound, dueAt, freeSlotsAt, type Host, type Pass } from './pass.ts'
import type { Rank } from './priority.ts'
import { recallableTasks, recallTasksAt } from './recalled-tasks.ts'
import { mayChangeQueue, patientUntil } from './revision-bids.ts'

/** The least expected wait that is worth a recall. */
const gainMsMin = 60_000
/** The same for a stalled array, whose other tasks have shown how soon the host starts them. */
const tailGainMsMin = 30_000
const displaceAfterMs = 5_000
/** Each check reads all queued tranches. */
const checksPerPassMax = 16
const reviseMsMax = 3_600_000

/** The queued tasks of a job for which other sites may be called. */
export interface Revisable {
  readonly job: Job
  readonly first: QueuedTranche
  readonly tranches: QueuedTranche[]
}

function queuedTranches({ view }: Turn): QueuedTranche[] {
  return [...view.entries('queuedTranches')]
    .map(([, queued]) => queued)
    .sort((a, b) => a.awardedEpochMs - b.awardedEpochMs || compareBytes(a.tranche, b.tranche))
}

/** Returns when the expected wait is next long enough for a recall, which may be now. */
function revisableFrom(turn: Turn, queued: QueuedTranche, job: Job): number {
  const from = Math.max(turn.now, queued.reviseEpochMs)
  if (queued.dueEpochMs - from >= gainMsMin) return from
  // Other jobs may have taken the free slot of the bid, and a copy gives up no position.
  const isDoubtful =
    job.total === 1 && hasOtherLoad(turn, queued.host) && acceptsCopies(turn, queued.host)
  return Math.max(
    from,
    queued.dueEpochMs + (job.done > 0 || isDoubtful ? tailGainMsMin : overdueMs),
  )
}

/**
 * The owner has chosen the sites of a plan, and a site limit leaves no other. In a closed queue, or
 * after the latest start or the end of the allowance, the tasks could not be placed again.
 */
function mayMove(turn: Turn, queued: QueuedTranche): boolean {
  const { whole, sites_max: sitesMax } = documentOf(turn, queued.job)
  const { reason } = ownQueueCapacity(turn, queued).wait ?? {}
  const isClosed =
    reason === 'queue_closed' || reason === 'queue_removed' || termBarrier(turn, queued.job)
  return !whole && !sitesMax && !isClosed && !turn.view.get('jobOrders', queued.job)?.missed
}

/** Returns the jobs whose queued tasks are expected to wait long. Also counts missed starts. */
export function revisableJobs(pass: Pass, classes: readonly JobClass[]): Revisable[] {
  const { turn } = pass
  const { view, now } = turn
  const pending = new Set(
    classes
      .filter(({ first }) => ownTasksLeft(turn, view.get('jobs', first)!) > 0)
      .map(({ user, cores }) => `${user}/${cores}`),
  )
  const idleCoresMax = [...pass.hosts.values()].reduce(
    (most, { offer }) => Math.max(most, offer.copies ? offer.cores_free : 0),
    0,
  )
  const found = new Map<JobId, Revisable>()
  for (const queued of queuedTranches(turn)) {
    const { tranche: id, host, user, cores, dueEpochMs, promisedEpochMs } = queued
    pass.cost++
    if (view.get('homeTranches', id)?.state.kind !== 'live' || !isUp(turn, host)) continue
    if (view.get('stagings', queued.job)?.[id]) {
      // The scheduler does not have the tasks yet.
      const from = { dueEpochMs: Math.max(dueEpochMs, now), promisedEpochMs: undefined }
      change(turn, 'queuedTranches', id, from)
      continue
    }
    if (promisedEpochMs !== undefined && now >= promisedEpochMs + overdueMs) {
      noteStartKept(turn, host, false)
      change(turn, 'queuedTranches', id, { promisedEpochMs: undefined })
    } else if (promisedEpochMs !== undefined) dueAt(pass, promisedEpochMs + overdueMs)
    const job = view.get('jobs', queued.job)!
    const from = revisableFrom(turn, queued, job)
    dueAt(pass, from)
    dueAt(pass, patientUntil(queued) + overdueMs)
    if (from > now || job.state.kind !== 'open') continue
    // The user's pending tasks can take a free slot without a recall, unless they may not run there.
    const isBacklog = now < patientUntil(queued) + overdueMs && pending.has(`${user}/${cores}`)
    if (isBacklog && (job.total > 1 || cores > idleCoresMax)) continue
    if (view.get('openRounds', job.id) || runningAuction(turn, job)) continue
    found.getOrInsert(job.id, { job, first: queued, tranches: [] }).tranches.push(queued)
  }
  return [...found.values()]
}

/**
 * [RECALL-1] [RACE-3] Calls other sites if one has a free slot or could take a copy, or if the tasks are
 * overdue.
 */
export function revise(pass: Pass, { job, first, tranches: all }: Revisable): void {
  const { turn } = pass
  const { view, now } = turn
  if (view.get('openRounds', job.id)) return
  const races = lastRaces(turn, job)
  const isTaken = ({ site }: Host): boolean =>
    all.some(({ host }) => host === site) ||
    (races.length > 0 && races.every((race) => isQueuedAt(race, site)))
  const hasSlot = (host: Host): boolean => {
    if (freeSlotsAt(host, first) === 0 || hasRefused(host.state, 'slot', first)) return false
    blockerAt(pass, host, first)
    return freeSlotsAt(host, first, host.claimedCores) > 0
  }
  const others = [...pass.hosts.values()].filter((host) => !isTaken(host))
  const free = others.filter(hasSlot)
  pass.cost += others.length
  const mayRequeue =
    races.every(({ copies }) => copies.length === 0) &&
    all.some((queued) => now >= patientUntil(queued) + overdueMs && mayChangeQueue(turn, queued))
  const unfilled = races.filter(({ task }) => wantsCopies(turn, job, task))
  const takesCopy = (host: Host): boolean =>
    acceptsCopyOf(turn, job, host.site) &&
    unfilled.some((race) => mayTry(turn, race, host.site)) &&
    !blockerAt(pass, host, first)
  const called = others.filter((host) => mayRequeue || free.includes(host) || takesCopy(host))
  const pollEpochMs = Math.min(...all.map((one) => one.pollEpochMs ?? 0))
  if (called.length === 0) return
  if (free.length === 0 && now < pollEpochMs) return dueAt(pass, pollEpochMs)
  scheduleRevisions(pass, all, { hasFreeSlot: free.length > 0 })
  const counts = all.map(({ tranche }) => rangesSize(recallableTasks(turn, tranche)))
  const tranches = all.filter((_, at) => counts[at]! > 0)
  if (tranches.length === 0 || !mayMove(turn, first)) return
  const { cores, memoryMib, walltimeSeconds, gpus } = first
  const reserved = released(turn, tranches) + reservedByCopies(turn, races[0])
  const sites = new Set(called.map(({ site }) => site))
  view.put('openRounds', job.id, {
    job: job.id,
    cores,
    memoryMib,
    walltimeSeconds,
    gpus,
    tasks: counts.reduce((sum, count) => sum + count, 0),
    version: dispatcherOf(turn).version,
    preferred: free.map(({ site }) => site),
    skipped: [...pass.hosts.keys()].filter((site) => !sites.has(site)),
    limits: {},
    revises: { tranches: tranches.map((one) => one.tranche), reserved },
  })
  const judge = siteJudge(turn, auctionRequestFor(turn, job))
  const isWorthwhile = called.some(({ stored }) => judge(stored)?.candidate)
  if (isWorthwhile && openAuction(turn, job.id) > 0) claimRound(pass, job.id)
  else view.remove('openRounds', job.id)
}

function scheduleRevisions(
  pass: Pass,
  tranches: readonly QueuedTranche[],
  { hasFreeSlot }: { readonly hasFreeSlot: boolean },
): void {
  const { now } = pass.turn
  for (const { tranche, awardedEpochMs } of tranches) {
    const delayMs = Math.max(settlingMs, Math.min(reviseMsMax, (now - awardedEpochMs) / 8))
    const pollEpochMs = now + Math.ceil(delayMs)
    // A free slot that proves useless must not cause a round in every pass.
    const reviseEpochMs = hasFreeSlot ? now + Math.ceil(Math.max(settlingMs, delayMs / 8)) : now
    change(pass.turn, 'queuedTranches', tranche, { pollEpochMs, reviseEpochMs })
    dueAt(pass, hasFreeSlot ? reviseEpochMs : pollEpochMs)
  }
}

/** Returns the amount that a recall releases at once: the holds in which no task has started. */
function released({ view }: Turn, tranches: readonly QueuedTranche[]): bigint {
  return tranches.reduce((sum, queued) => {
    const { tasks, cap } = view.get('homeTranches', queued.tranche)!
    return rangesSize(tasks) === queued.tasks ? sum + cap : sum
  }, 0n)
}

/** [RECALL-3] Recalls the tasks that are queued ahead of a newly queued job with more points. */
export function displaceLowerPriority(pass: Pass): void {
  const { turn, rank } = pass
  const { view, now, self } = turn
  if (!self.queues) return
  // Points change with age and with every placement, so small differences are ignored.
  const margin = Math.max(1, Math.floor(self.queues.fairPoints / 50))
  const ageless = ({ points, parts }: Rank): number => points - (parts?.waited ?? 0)
  const goesFirst = (one: Rank, other: Rank): boolean =>
    one.tier > other.tier ||
    (!other.isStarving && one.points > other.points && ageless(one) - ageless(other) >= margin)
  const ranks = new Map<JobId, Rank>()
  const rankOf = (queued: QueuedTranche): Rank => {
    const known = ranks.get(queued.job) ?? rank(view.get('jobs', queued.job)!, queued, queued.cores)
    ranks.set(queued.job, known)
    return known
  }
  const all = queuedTranches(turn)
  let checks = 0
  for (const queued of all) {
    if (queued.isChecked) continue
    dueAt(pass, queued.awardedEpochMs + displaceAfterMs)
    const isLive = view.get('homeTranches', queued.tranche)?.state.kind === 'live'
    if (now < queued.awardedEpochMs + displaceAfterMs || !isLive) continue
    if (++checks > checksPerPassMax) return dueAt(pass, now + 1)
    change(turn, 'queuedTranches', queued.tranche, { isChecked: true })
    const own = rankOf(queued)
    const ahead = all
      .filter(({ awardedEpochMs }) => awardedEpochMs <= queued.awardedEpochMs)
      .filter(({ host, gpus }) => host === queued.host && gpus > 0 === queued.gpus > 0)
      .filter((other) => goesFirst(own, rankOf(other)))
    pass.cost += all.length
    const work = ahead.reduce(
      (sum, one) => sum + one.tasks * one.cores * taskSecondsOf(turn, one),
      0,
    )
    const offer = pass.hosts.get(queued.host)?.offer
    // A drained host would not take the tasks back.
    if (!offer?.cores_per_task_max || !isUp(turn, queued.host)) continue
    // [RACE-2] The scheduler's other jobs would take the places of the recalled tasks.
    if (queued.host === self.site && hasOtherLoad(turn, self.site)) continue
    if ((work * 1_000) / offer.cores_total < tailGainMsMin) continue
    for (const other of ahead) {
      if (mayMove(turn, other)) recallTasksAt(turn, other.tranche, Infinity, 'priority')
    }
  }
}
