// Connects auction rounds to the queue: limits what a round may award, and records its outcome for
// the job's class and for the sites that it called.

import type { SiteName } from '../../../base/ids.ts'
import type { Bid } from '../../../rules/market/bid.ts'
import type { Auction, AuctionEntry, Job } from '../../model/home-records.ts'
import type { Awaited, JobClass, OpenRound } from '../../model/queue-records.ts'
import { change, type Turn } from '../../model/turn.ts'
import { atOnceLeft, documentOf } from '../records.ts'
import { queueRoom } from './backlog.ts'
import { classify, classOf, retryDelayMs, sizeOf } from './classes.ts'
import { exclude, isLastingReason, markDue, rememberRefusal } from './parking.ts'
import { notePlaced } from './priority.ts'

/** Minimum interval between the rounds of a class that place nothing. */
const roundGapMs = 200

export const backlogExclusion = {
  reason: 'backlog',
  detail: 'it has no free slot, and other tasks of this site are queued there first',
} as const

/** [QUEUE-8] [QUEUE-11] Reduces a bid to the slots that the job may take. */
export function withinOrder(turn: Turn, job: Job, bid: Bid): Bid {
  const limit = turn.view.get('openRounds', job.id)?.limits[bid.host]
  const offer = turn.view.get('offers', bid.host)?.offer
  const task = { ...sizeOf(documentOf(turn, job.id)), user: job.user }
  const { tasks, isDeep } = offer ? queueRoom(turn, offer, task) : { tasks: 1, isDeep: true }
  const queued = limit?.mayQueue === false ? 0 : isDeep && tasks > 0 ? Infinity : tasks
  return {
    ...bid,
    slots: Math.min(bid.slots, limit?.slots ?? Infinity),
    queue_slots: Math.min(bid.queue_slots, Math.max(queued, limit?.isAssured ? 1 : 0)),
  }
}

/** [AWARD-4] Once its round has released the slots, a job competes with the pending jobs again. */
export function hasTurn({ view }: Turn, job: Job): boolean {
  if (view.get('openRounds', job.id)) return true
  for (const [, { first }] of view.entries('jobClasses')) if (first !== job.id) return false
  return true
}

type Outcome = Pick<Auction, 'entries' | 'unnamed' | 'hasMoreSites'>

/** [QUEUE-10] Records which sites lack capacity for tasks of this size. */
export function rememberCapacity(turn: Turn, round: OpenRound, { entries }: Outcome): void {
  for (const [site, entry] of Object.entries(entries)) {
    const isBusy = entry.kind === 'refused' && entry.reason === 'busy'
    const isExhausted =
      entry.kind === 'bid' && entry.bid.slots < round.tasks && entry.awarded >= entry.bid.slots
    for (const scope of isBusy ? ['slot', 'queue'] : isExhausted ? ['slot'] : []) {
      const refusal = { ...round, isLasting: false }
      rememberRefusal(turn, site as SiteName, { scope, version: round.version }, refusal)
    }
  }
}

/** Records the outcome of a round for pending tasks. */
export function noteRound(turn: Turn, job: Job, outcome: Outcome, awarded: number): void {
  const { id } = job
  const { view, now } = turn
  const round = view.get('openRounds', id)
  const before = classOf(turn, id)
  if (before && awarded > 0) {
    notePlaced(turn, job, before)
    const retryEpochMs = now + retryDelayMs(turn, 0)
    // [JOB-7] The job itself has made progress only once its host accepts the tasks.
    const excusedEpochMs = before.isExclusive ? before.excusedEpochMs : now
    const progress = { retries: 0, retryEpochMs, excusedEpochMs, why: undefined }
    change(turn, 'jobClasses', before.key, {
      ...progress,
      declinedBy: [],
      awaits: afterFullRound(before),
    })
  }
  classify(turn, id)
  if (!round) return
  rememberCapacity(turn, round, outcome)
  const jobClass = classOf(turn, id)
  if (!jobClass) return
  // [ANNOUNCE-20] A follow-up round opens immediately.
  if (outcome.hasMoreSites) return markDue(turn, jobClass)
  const isLimited = atOnceLeft(turn, view.get('jobs', id)!) === 0
  const declinedBy = isLimited ? [] : rememberDeclines(turn, jobClass, round, outcome)
  const hasUncalled =
    outcome.unnamed?.not_shortlisted !== undefined ||
    Object.values(outcome.entries).some(isNotShortlisted)
  const notBeforeEpochMs = now + Math.min(roundGapMs, retryDelayMs(turn, 0))
  const awaits = hasUncalled ? 'freeSlot' : afterFullRound(jobClass)
  change(turn, 'jobClasses', jobClass.key, { declinedBy, awaits, notBeforeEpochMs })
  if (round.isRetry || !Object.values(outcome.entries).some(({ kind }) => kind === 'silent')) return
  // A call or its response may have been lost, and no event would follow that.
  change(turn, 'jobClasses', jobClass.key, {
    retries: 0,
    retryEpochMs: now + retryDelayMs(turn, 0),
  })
}

/** The next job of the class may have been parked while the round was open. */
function afterFullRound({ awaits }: JobClass): Awaited {
  return awaits === 'turn' ? 'turn' : 'change'
}

function isNotShortlisted(entry: AuctionEntry): boolean {
  return entry.kind === 'unfit' && entry.reason === 'not_shortlisted'
}

/** Records and returns the sites that took no task for another reason than lack of capacity. */
function rememberDeclines(
  turn: Turn,
  jobClass: JobClass,
  { version }: OpenRound,
  { entries }: Outcome,
): SiteName[] {
  const refusers: SiteName[] = []
  const excluded = new Map<SiteName, string>()
  for (const [site, entry] of Object.entries(entries) as [SiteName, AuctionEntry][]) {
    if (entry.kind === 'bid') {
      const isUnusable = entry.awarded === 0 && entry.leftOut?.reason !== 'backlog'
      if (isUnusable) excluded.set(site, entry.kind)
    } else if (entry.kind === 'unfit') {
      if (!isNotShortlisted(entry)) excluded.set(site, entry.reason)
    } else if (entry.kind === 'refused' && entry.isRejection) {
      // [BID-15] The site may accept larger tasks.
      excluded.set(site, entry.reason)
      refusers.push(site)
    } else if (entry.kind !== 'refused' || entry.reason !== 'busy') {
      const isLasting = entry.kind === 'refused' && isLastingReason(entry.reason)
      rememberRefusal(turn, site, { scope: jobClass.family, version }, { ...jobClass, isLasting })
      refusers.push(site)
    }
  }
  exclude(turn, jobClass.key, excluded, version)
  const wasEligible = (site: SiteName): boolean =>
    entries[site]?.kind === 'bid' || excluded.get(site) === 'gave_back'
  return [...refusers, ...[...excluded.keys()].filter(wasEligible)]
}
