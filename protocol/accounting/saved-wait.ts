// Estimates the waiting time that the federation saved: for each job that left, its wait at a home
// without any federation, minus its real wait. Effects on the jobs that stayed are not included.
//
// The wait at home is that of the job's peers: similar jobs that waited longer and started at home.
// Their queue lacked the departures and competed with guests, so a fluid model of the backlog with
// and without the federation corrects it. No prediction or policy of a scheduler is used.
//
// The constants are fitted in the simulator; `npm run scenarios -- saved-wait` checks them.

import { dayMs } from '../base/units.ts'

export interface ObservedRun {
  readonly eligibleEpochMs: number
  readonly startEpochMs: number
  /** Undefined while the job runs. */
  readonly endEpochMs?: number | undefined
  readonly cores: number
  readonly limitSeconds: number
  /** At the home. Jobs of different partitions are never peers. */
  readonly partition?: string | undefined
}

export interface HomeRun extends ObservedRun {
  readonly isGuest: boolean
}

export interface Observations {
  /** The jobs that left and did not return, with their start and end at the host. */
  readonly departures: readonly ObservedRun[]
  /** All jobs that started at the home. */
  readonly homeJobs: readonly HomeRun[]
  readonly nowEpochMs: number
}

/** Each value can be negative, because a site's own jobs also wait for its guests to end. */
export interface SavedWaitEstimate {
  readonly seconds: number
  readonly lowSeconds: number
  readonly highSeconds: number
}

/**
 * The caller passes the jobs that ended within `days`, and at most `jobsMax` of each list. An
 * estimate is final `settledDays` after the job's start, when most of its peers have started.
 */
export const savedWaitWindow = { days: 7, settledDays: 3, jobsMax: 20_000 } as const

/** The range is calibrated for sums of at least this many jobs. */
export const savedWaitJobsMin = 50

export const savedWaitMethod =
  'The saved wait is an estimate for the jobs that left: their wait without the federation, minus ' +
  'their real wait. It is derived from similar jobs that started here, and corrected for the load ' +
  `that was sent and hosted. Its range holds for ${savedWaitJobsMin} jobs or more.`

const peersPerJob = 3
/** Bounds the work for each departure. */
const scannedMax = 1_000
/** A job that was eligible this much earlier is as unlike as one with twice the cores. */
const doublingMs = 7_200_000
const unitsPerDoubling = 16
const stepMs = 600_000
const steps = (savedWaitWindow.days * dayMs) / stepMs
/** Much smaller mean backlogs do not explain any wait, and leave the peers' waits uncorrected. */
const backlogSecondsMin = 20
const busyBacklogSeconds = 1_200
const correctionPercentMax = 300
/** Times the change of the mean backlog, it bounds the correction of a wait. */
const backlogFactorMax = 2
const [lowPercent, highPercent] = [35, 220]

/**
 * Returns an estimate for each departure, which can be added to others. It is undefined if the job
 * has no peer, and neither the home's jobs nor its guests explain why it waited.
 */
export function estimateSavedWaits(seen: Observations): (SavedWaitEstimate | undefined)[] {
  const { departures, homeJobs, nowEpochMs } = seen
  const own = homeJobs.filter(({ isGuest }) => !isGuest)
  const coresTotal = usageOf(homeJobs).reduce((most, { cores }) => Math.max(most, cores), 1)
  const cluster = { coresTotal, nowEpochMs }
  const backlogs = {
    alone: meanBacklogSeconds([...own, ...departures], cluster),
    real: meanBacklogSeconds(homeJobs, cluster),
  }
  const percent = correctionPercent(backlogs)
  // Jobs also wait for limits, which a small change of the backlog does not multiply.
  const changeSecondsMax = backlogFactorMax * Math.abs(backlogs.alone - backlogs.real)
  const leastPercent = mayWaitOnlyForGuests(seen, backlogs) ? 0 : lowPercent
  const [peers, ownUsage] = [peersOf(own), usageOf(own)]
  return departures.map((job) => {
    const homeMs =
      waitOfPeersMs(job, peers) ??
      waitForCoresMs(job, ownUsage, cluster) ??
      // Omitting the jobs that waited longest for guests would hide a loss.
      (leastPercent === 0 ? waitMs(job) : undefined)
    if (homeMs === undefined) return undefined
    const seenSeconds = Math.floor(homeMs / 1_000)
    const homeSeconds = Math.min(percentOf(seenSeconds, percent), seenSeconds + changeSecondsMax)
    // The estimate may fall further, because a guest blocks wide jobs without much backlog.
    const mostSeconds = Math.max(homeSeconds, seenSeconds - changeSecondsMax)
    // Rounded up, so that the range contains the loss of a job that would not have waited.
    const waitedSeconds = Math.ceil(waitMs(job) / 1_000)
    return {
      seconds: homeSeconds - waitedSeconds,
      lowSeconds: percentOf(homeSeconds, leastPercent) - waitedSeconds,
      highSeconds: percentOf(mostSeconds, highPercent) - waitedSeconds,
    }
  })
}

interface Cluster {
  /** The most cores that were in use at once. */
  readonly coresTotal: number
  readonly nowEpochMs: number
}

/** The mean backlog in seconds, without the federation and with it. */
interface Backlogs {
  readonly alone: number
  readonly real: number
}

interface Peer {
  readonly epochMs: number
  readonly waitMs: number
  readonly width: number
  readonly length: number
  readonly partition: string | undefined
}

/** The cores in use from `epochMs` until the next entry. */
interface Usage {
  readonly epochMs: number
  readonly cores: number
}

function peerOf(job: ObservedRun): Peer {
  return {
    epochMs: job.eligibleEpochMs,
    waitMs: waitMs(job),
    width: magnitudeOf(job.cores),
    length: magnitudeOf(job.limitSeconds),
    partition: job.partition,
  }
}

/** Returns an even sample, in order of time, of the jobs that waited. */
function peersOf(own: readonly ObservedRun[]): Peer[] {
  // Any job can wait this long for the scheduler's next cycle.
  const waited = own.filter((job) => waitMs(job) > 30_000)
  const stride = Math.ceil(waited.length / scannedMax)
  return waited
    .sort((a, b) => a.eligibleEpochMs - b.eligibleEpochMs)
    .filter((_, at) => at % stride === 0)
    .map(peerOf)
}

/** Returns the mean wait of the most similar jobs among those that waited longer than this one. */
function waitOfPeersMs(departure: ObservedRun, peers: readonly Peer[]): number | undefined {
  const job = peerOf(departure)
  const nearest: { readonly distance: number; readonly waitMs: number }[] = []
  const middle = countUntil(peers, job.epochMs)
  for (const direction of [-1, 1]) {
    for (
      let at = Math.min(middle, middle + direction);
      at >= 0 && at < peers.length;
      at += direction
    ) {
      const peer = peers[at]!
      const apart = Math.abs(peer.epochMs - job.epochMs) * unitsPerDoubling
      const farthest = nearest[peersPerJob - 1]?.distance
      if (farthest !== undefined && apart >= farthest) break
      if (peer.waitMs <= job.waitMs || !sharePartition(peer, job)) continue
      const unlike = Math.abs(peer.width - job.width) + Math.abs(peer.length - job.length)
      const distance = apart + unlike * doublingMs
      if (farthest !== undefined && distance >= farthest) continue
      nearest.push({ distance, waitMs: peer.waitMs })
      nearest.sort((a, b) => a.distance - b.distance).splice(peersPerJob)
    }
  }
  if (nearest.length === 0) return undefined
  return Math.floor(nearest.reduce((sum, peer) => sum + peer.waitMs, 0) / nearest.length)
}

function sharePartition(a: Peer, b: Peer): boolean {
  return a.partition === undefined || b.partition === undefined || a.partition === b.partition
}

/** Returns the wait until the home's own jobs had released enough cores, or until now. */
function waitForCoresMs(
  job: ObservedRun,
  usage: readonly Usage[],
  { coresTotal, nowEpochMs }: Cluster,
): number | undefined {
  const current = countUntil(usage, job.startEpochMs) - 1
  if (current < 0) return undefined
  for (let at = current; at < current + scannedMax; at++) {
    if (at === usage.length) return Math.max(waitMs(job), nowEpochMs - job.eligibleEpochMs)
    const { cores, epochMs } = usage[at]!
    if (cores > Math.max(0, coresTotal - job.cores)) continue
    return at === current ? undefined : epochMs - job.eligibleEpochMs
  }
  return undefined
}

function usageOf(jobs: readonly ObservedRun[]): Usage[] {
  const changes = new Map<number, number>()
  const change = (epochMs: number, cores: number): unknown =>
    changes.set(epochMs, (changes.get(epochMs) ?? 0) + cores)
  for (const { startEpochMs, endEpochMs, cores } of jobs) {
    change(startEpochMs, cores)
    if (endEpochMs !== undefined) change(Math.max(startEpochMs, endEpochMs), -cores)
  }
  let cores = 0
  return [...changes.keys()]
    .sort((a, b) => a - b)
    .map((epochMs) => ({ epochMs, cores: (cores += changes.get(epochMs)!) }))
}

/**
 * Returns the square root of the ratio of the backlogs without and with the federation: waits change
 * less than the backlog, because backfill lets most jobs pass it. Below a ratio of a quarter, the
 * result falls linearly, because the queue itself is due to guests.
 */
function correctionPercent(backlogs: Backlogs): number {
  const [alone, real] = [backlogs.alone + backlogSecondsMin, backlogs.real + backlogSecondsMin]
  let percent = Math.min(correctionPercentMax, Math.floor((200 * alone) / real))
  while (percent * percent * real > 10_000 * alone) percent--
  return percent
}

/**
 * Whether the site has guests, and hosts 50% more than it sends, or its backlog has grown by 50%, or
 * its own jobs would hardly cause one.
 */
function mayWaitOnlyForGuests(seen: Observations, { alone, real }: Backlogs): boolean {
  const coreSeconds = (jobs: readonly ObservedRun[]): number =>
    jobs.reduce((sum, job) => sum + job.cores * Math.floor(runMs(job, seen) / 1_000), 0)
  const hosted = coreSeconds(seen.homeJobs.filter(({ isGuest }) => isGuest))
  const isHost = 2 * hosted > 3 * coreSeconds(seen.departures) || 2 * real > 3 * alone
  return hosted > 0 && (isHost || alone < busyBacklogSeconds)
}

/**
 * Each job demands its cores for its run time from when it is eligible, and a guest from its start.
 * Demand beyond the cluster's size accumulates. The result is in seconds of the whole cluster.
 */
function meanBacklogSeconds(
  jobs: readonly (ObservedRun & Partial<HomeRun>)[],
  { coresTotal, nowEpochMs }: Cluster,
): number {
  const changes = Array.from({ length: steps + 1 }, () => 0)
  const stepOf = (epochMs: number): number =>
    Math.min(steps, Math.max(0, steps + Math.floor((epochMs - nowEpochMs) / stepMs)))
  for (const job of jobs) {
    const fromEpochMs = job.isGuest ? job.startEpochMs : job.eligibleEpochMs
    changes[stepOf(fromEpochMs)]! += job.cores
    changes[stepOf(fromEpochMs + runMs(job, { nowEpochMs }))]! -= job.cores
  }
  let [demand, backlog, sum] = [0, 0, 0]
  for (const change of changes.slice(0, steps)) {
    demand += change
    backlog = Math.max(0, backlog + demand - coresTotal)
    sum += backlog
  }
  return Math.floor((Math.floor(sum / coresTotal) * (stepMs / 1_000)) / steps)
}

function waitMs({ eligibleEpochMs, startEpochMs }: ObservedRun): number {
  return Math.max(0, startEpochMs - eligibleEpochMs)
}

function runMs(job: ObservedRun, { nowEpochMs }: Pick<Cluster, 'nowEpochMs'>): number {
  return Math.max(0, (job.endEpochMs ?? nowEpochMs) - job.startEpochMs)
}

/** Returns the binary logarithm in `unitsPerDoubling`, interpolated linearly and rounded down. */
function magnitudeOf(value: number): number {
  const bounded = Math.min(Math.max(1, value), 2 ** 31)
  let [doublings, power] = [0, 1]
  for (; power * 2 <= bounded; power *= 2) doublings++
  return doublings * unitsPerDoubling + Math.floor(((bounded - power) * unitsPerDoubling) / power)
}

/** Returns the number of sorted entries up to and including `epochMs`. */
function countUntil(sorted: readonly { readonly epochMs: number }[], epochMs: number): number {
  let [low, high] = [0, sorted.length]
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    if (sorted[middle]!.epochMs <= epochMs) low = middle + 1
    else high = middle
  }
  return low
}

/** Rounds down, which understates the saving. */
function percentOf(value: number, percent: number): number {
  return Math.floor((value * percent) / 100)
}
