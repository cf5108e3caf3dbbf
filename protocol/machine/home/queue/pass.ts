// Holds the state of one pass of the dispatcher: the capacity of each site, and how much of it the
// jobs with more points claim [QUEUE-8].

import { compareBytes, type JobId, type SiteName } from '../../../base/ids.ts'
import { rangesSize } from '../../../base/ranges.ts'
import type { ClusterOffer, StoredOffer } from '../../../rules/market/offer.ts'
import type { Job } from '../../model/home-records.ts'
import type { JobClass, SiteState, TaskSize } from '../../model/queue-records.ts'
import { auctionKey } from '../../model/tables.ts'
import type { Turn } from '../../model/turn.ts'
import { auctionRequestFor } from '../auction-request.ts'
import { openContracts } from '../records.ts'
import { siteJudge } from '../shortlist.ts'
import { isSlow } from '../users/allowances.ts'
import { backlogKey, backlogOf, overdueMs } from './backlog.ts'
import { classOf } from './classes.ts'
import { exclude, hasRefused, isExcluded, siteStateOf } from './parking.ts'
import { compareRanks, ranker, type Rank } from './priority.ts'

/** A class that still has pending tasks after its turn in the pass. */
export interface Contender {
  readonly jobClass: JobClass
  readonly job: Job
  readonly rank: Rank
  /** Set if it calls for bids as soon as the open rounds have closed. */
  readonly isActive: boolean
  judge?: ReturnType<typeof siteJudge>
  /** By site: why it is ineligible, or '' if it is eligible. */
  readonly verdicts: Map<SiteName, string>
}

/** The tasks that a waiting job keeps out of a site's queue. */
type Claim = { readonly kind: 'all' } | { readonly kind: 'wide'; readonly coresMin: number }

/** The job that is entitled to a site's queue. */
type Blocker = Claim & { readonly job: JobId }

/** Tasks with and without GPUs do not compete for queue slots. */
type Partition = 'cpu' | 'gpu'
type ByPartition<T> = { [partition in Partition]?: T }

export interface Host {
  readonly site: SiteName
  readonly stored: StoredOffer
  /** For the home itself, with the capacity that its own jobs can use. */
  readonly offer: ClusterOffer
  readonly state: SiteState
  /** Cores that open rounds and active contenders may take. */
  claimedCores: number
  /** Number of open rounds that have called the site. */
  calls: number
  /** The first job whose open round may need the site's queue. */
  readonly firstCallers: ByPartition<Rank>
  /** Number of contenders that `blockerAt` has examined. */
  examined: number
  readonly blockers: ByPartition<Blocker>
  /** By `partition/user`: the job that takes the user's next place in the queue. */
  readonly nextOfUser: Map<string, JobId>
  hasActiveContender: boolean
}

export interface Pass {
  readonly turn: Turn
  readonly rank: ReturnType<typeof ranker>
  /** By family: the result of `isSlow`. */
  readonly slow: Map<string, boolean>
  /** In order of priority. */
  readonly contenders: Contender[]
  readonly hosts: ReadonlyMap<SiteName, Host>
  /** By `host/user`: the cores of queued tasks that are overdue. */
  readonly overdue: ReadonlyMap<string, number>
  /** By `limitedBy` of a round: the job that takes the next tasks within that limit. */
  readonly limitsInUse: Map<string, JobId>
  rounds: number
  /** Approximate cost, in microseconds. */
  cost: number
  /** When the next pass is due if nothing else happens. */
  nextEpochMs: number
}

export const roundsOpenMax = 32
const evaluationCost = 40
const allTasks: Claim = { kind: 'all' }

export function beginPass(turn: Turn): Pass {
  const { view, now } = turn
  const offers = [...view.entries('offers')]
    .map(([, stored]) => stored)
    .filter(({ expiresEpochMs }) => expiresEpochMs > now)
    .sort((a, b) => compareBytes(a.offer.site, b.offer.site))
  const hosts = new Map(offers.map((stored) => [stored.offer.site, hostOf(turn, stored)]))
  const overdue = new Map<string, number>()
  for (const [, { host, user, tasks, cores, dueEpochMs }] of view.entries('queuedTranches')) {
    const key = backlogKey(host, user)
    if (now >= dueEpochMs + overdueMs) overdue.set(key, (overdue.get(key) ?? 0) + tasks * cores)
  }
  const limitsInUse = new Map<string, JobId>()
  const cost = hosts.size
  return {
    turn,
    rank: ranker(turn),
    slow: new Map(),
    contenders: [],
    hosts,
    overdue,
    limitsInUse,
    rounds: 0,
    cost,
    nextEpochMs: Infinity,
  }
}

function hostOf(turn: Turn, stored: StoredOffer): Host {
  const { site } = stored.offer
  const own = site === turn.self.site ? turn.view.get('ownFigures', 'own') : undefined
  return {
    site,
    stored,
    offer: own ? { ...stored.offer, ...own } : stored.offer,
    state: siteStateOf(turn, site),
    claimedCores: 0,
    calls: 0,
    firstCallers: {},
    examined: 0,
    blockers: {},
    nextOfUser: new Map(),
    hasActiveContender: false,
  }
}

export function partitionOf({ gpus }: TaskSize): Partition {
  return gpus > 0 ? 'gpu' : 'cpu'
}

export function dueAt(pass: Pass, epochMs: number): void {
  if (epochMs > pass.turn.now) pass.nextEpochMs = Math.min(pass.nextEpochMs, epochMs)
}

/** Accounts for the slots that the bids of a job's open round reserve. */
export function claimRound(pass: Pass, id: JobId): void {
  const { view } = pass.turn
  const round = view.get('openRounds', id)!
  const job = view.get('jobs', id)!
  const auction = view.get('auctions', auctionKey(id, job.round))!
  const jobClass = auction.closedEpochMs === 0 ? classOf(pass.turn, id) : undefined
  pass.rounds++
  if (round.limitedBy !== undefined && auction.closedEpochMs === 0) {
    pass.limitsInUse.set(round.limitedBy, id)
  }
  for (const [site, entry] of Object.entries(auction.entries)) {
    const host = pass.hosts.get(site as SiteName)
    if (!host || (entry.kind !== 'asked' && entry.kind !== 'bid')) continue
    host.claimedCores += round.tasks * round.cores
    if (!round.hasRecalled) host.calls++
    const slots = entry.kind === 'bid' ? entry.bid.slots : freeSlotsAt(host, round)
    const mayQueue = slots < round.tasks && round.limits[site]?.mayQueue !== false
    if (jobClass && mayQueue) claimQueue(pass, host, job, jobClass)
  }
}

function claimQueue(pass: Pass, { site, firstCallers }: Host, job: Job, jobClass: JobClass): void {
  if (jobClass.declinedBy?.includes(site)) return
  const partition = partitionOf(jobClass)
  const rank = pendingRank(pass, job, jobClass)
  if (compareRanks(rank, firstCallers[partition] ?? rank) <= 0) firstCallers[partition] = rank
}

/** [ALLOW-6] Ranks a pending job. Jobs beyond their allowance follow all others. */
export function pendingRank({ turn, rank, slow }: Pass, job: Job, jobClass: JobClass): Rank {
  const ranked = rank(job, jobClass)
  const isLast = slow.get(jobClass.family) ?? isSlow(turn, job)
  slow.set(jobClass.family, isLast)
  return isLast ? { ...ranked, tier: -1 } : ranked
}

/** Estimates how many tasks the site can start now, beside tasks that take `claimedCores`. */
export function freeSlotsAt({ offer }: Host, size: TaskSize, claimedCores = 0): number {
  const unreserved = Math.min(
    (offer.cores_free - claimedCores) / size.cores,
    offer.memory_mib_free / size.memoryMib,
    size.gpus > 0 ? (offer.gpus_free ?? 0) / size.gpus : Infinity,
  )
  // [BID-12] Cores that wait for a wide task may be backfilled.
  const mayBackfill = size.gpus === 0 && offer.cores_free < size.cores
  const backfilled = mayBackfill ? (offer.cores_idle - claimedCores) / size.cores : 0
  return Math.max(0, Math.floor(Math.max(unreserved, backfilled)))
}

export function isEligible(pass: Pass, contender: Contender, host: Host): boolean {
  const { turn } = pass
  let verdict = contender.verdicts.get(host.site)
  if (verdict === undefined) {
    if (isExcluded(turn, contender.jobClass, host.site)) return false
    pass.cost += evaluationCost
    contender.judge ??= siteJudge(turn, auctionRequestFor(turn, contender.job))
    const judged = contender.judge(host.stored)
    verdict = judged ? (judged.why?.reason ?? '') : 'placement'
    contender.verdicts.set(host.site, verdict)
  }
  return verdict === ''
}

/** Stores the ineligible sites, so that the next passes need not evaluate them. */
export function storeVerdicts({ turn }: Pass, { jobClass, verdicts }: Contender): void {
  exclude(turn, jobClass.key, new Map([...verdicts].filter(([, reason]) => reason !== '')))
}

/**
 * [QUEUE-8] Returns a job with more points that is entitled to the site's queue slots before a task
 * of this size. Also adds the demand of the active contenders to the site's claims.
 */
export function blockerAt(
  pass: Pass,
  host: Host,
  size: TaskSize & { readonly user: string },
): JobId | undefined {
  for (; host.examined < pass.contenders.length; host.examined++) {
    const contender = pass.contenders[host.examined]!
    const { jobClass, job, isActive } = contender
    const partition = partitionOf(jobClass)
    const claim = isActive ? allTasks : claimOf(pass, host, contender)
    const isStronger = claim !== undefined && !covers(host.blockers[partition], claim)
    const userKey = `${partition}/${jobClass.user}`
    const isNext = claim?.kind === 'wide' && !host.nextOfUser.has(userKey)
    if (!isActive && !isStronger && !isNext) continue
    if (jobClass.declinedBy?.includes(host.site) || !isEligible(pass, contender, host)) continue
    if (isActive) {
      host.hasActiveContender = true
      host.claimedCores += jobClass.jobs * rangesSize(job.waiting) * jobClass.cores
    }
    if (isNext) host.nextOfUser.set(userKey, job.id)
    if (isStronger) host.blockers[partition] = { ...claim, job: job.id }
  }
  const blocker = host.blockers[partitionOf(size)]
  if (blocker && keepsOut(blocker, size.cores)) return blocker.job
  // The user's own narrow tasks would otherwise keep the user's share of the queue full.
  return host.nextOfUser.get(`${partitionOf(size)}/${size.user}`)
}

function keepsOut(claim: Claim, cores: number): boolean {
  return claim.kind === 'all' || cores >= claim.coresMin
}

/** Returns whether an earlier job already keeps out all tasks that a claim does. */
function covers(blocker: Blocker | undefined, claim: Claim): boolean {
  if (!blocker) return false
  return claim.kind === 'all' ? blocker.kind === 'all' : keepsOut(blocker, claim.coresMin)
}

/** Returns the tasks that may not be queued at the site before the class, if any. */
function claimOf(pass: Pass, host: Host, { jobClass, job }: Contender): Claim | undefined {
  if (hasRefused(host.state, jobClass.family, jobClass)) return undefined
  // Narrow tasks would keep the queue full, and a wide task would never enter it.
  if (hasRefused(host.state, 'queue', jobClass) && freeSlotsAt(host, jobClass) === 0)
    return allTasks
  // Overdue tasks may be stuck at a limit of their account, which does not apply to other users.
  const overdue = pass.overdue.get(backlogKey(host.site, jobClass.user)) ?? 0
  const queued = backlogOf(pass.turn, host.site, jobClass.user)
  const hasPlace = queued === 0 ? occupiesHost(pass, host, job, jobClass) : queued > overdue
  if (hasPlace) return { kind: 'wide', coresMin: jobClass.cores }
  // The tasks that may pass an earlier job must not pass one that it keeps from having a place.
  const blocker = host.blockers[partitionOf(jobClass)]
  return queued === 0 && blocker && keepsOut(blocker, jobClass.cores) ? allTasks : undefined
}

/** Such an array gets no further contract, and sends its next task when one of its own ends. */
function occupiesHost({ turn }: Pass, host: Host, job: Job, { cores }: TaskSize): boolean {
  const tasks = openContracts(turn, job)
    .filter((contract) => contract.host === host.site)
    .reduce((sum, { outstanding }) => sum + outstanding, 0)
  return tasks > 0 && (tasks + 1) * cores > host.offer.cores_total
}
