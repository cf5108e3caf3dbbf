// Enforces the deadline and latest start time of a job: recalls tasks from hosts where they would
// start too late, and cancels tasks that no site can run in time.

import { clip } from '../../base/clip.ts'
import { compareBytes, type JobId, type SiteName } from '../../base/ids.ts'
import { timeText } from '../../base/iso-time.ts'
import { limits } from '../../base/limits.ts'
import { emptyRanges, rangesSize, subtractRanges, type Ranges } from '../../base/ranges.ts'
import { formatDuration } from '../../base/units.ts'
import { checkResources, needsOf } from '../../rules/jobs/needs.ts'
import { compileRequirement } from '../../rules/jobs/requirements.ts'
import { knownStartSeconds } from '../../rules/market/award.ts'
import {
  capacityAtHome,
  latestStart,
  reserveMs,
  runMs,
  tasksInTime,
  timesOf,
  type Times,
} from '../../rules/market/deadlines.ts'
import { offerResources } from '../../rules/market/offer.ts'
import { isFrozen } from '../ledger/evidence.ts'
import type { ConstrainedJob } from '../model/current-job.ts'
import type { HomeContract, HomeTranche, Job } from '../model/home-records.ts'
import { mismatchAt } from '../model/site-platforms.ts'
import { auctionKey } from '../model/tables.ts'
import { isSuspended } from '../model/time-doubt.ts'
import { setTimer, type Turn } from '../model/turn.ts'
import { holdForRecall, requeueRecalled } from './queue/recalled-tasks.ts'
import { closeContract, documentOf, dropWaiting, openContracts, unplaced } from './records.ts'
import { attributesOf } from './shortlist.ts'
import { backloggedHost, tranchesWith } from './task-control.ts'

const retryMs = 5_000
const everyTask: Ranges = [[0, limits.taskNumberMax]]

/** Returns the job's strict time limits, or undefined if it has none or may run late. */
export function strictTimes(turn: Turn, id: JobId): Times | undefined {
  const changed = turn.view.get('jobOrders', id)?.changed
  if (!changed || changed.late === 'finish') return undefined
  const isTimed = (changed.deadline_ms ?? 0) + (changed.start_by_ms ?? 0) > 0
  return isTimed ? timesOf(documentOf(turn, id)) : undefined
}

/** Returns how many more tasks a host can be given without missing the job's time limits. */
export function leftInTime(turn: Turn, contract: HomeContract): number {
  const times = strictTimes(turn, contract.job)
  if (!times) return Infinity
  const stated = { ...contract, queueSeconds: contract.queueSeconds ?? 0 }
  const slots = contract.host === turn.self.site ? capacityAtHome(stated) : stated
  const from = Math.max(turn.now, contract.stagedEpochMs ?? 0)
  return Math.max(0, tasksInTime(times, slots, from) - contract.outstanding)
}

interface Fastest {
  readonly site: SiteName
  readonly speedPermille: number
}

/** Returns the fastest site that could ever run the job's tasks, based on the known offers. */
function fastestFor(turn: Turn, document: ConstrainedJob): Fastest | undefined {
  const { cores, memory_mib, requirements, sites, place, walltime_seconds: walltime } = document
  const compiled = requirements === '' ? undefined : compileRequirement(requirements)
  let found: Fastest | undefined
  for (const [, { offer, expiresEpochMs }] of turn.view.entries('offers')) {
    const { site, speed_permille: speedPermille } = offer
    const isBetter =
      !found ||
      speedPermille > found.speedPermille ||
      (speedPermille === found.speedPermille && compareBytes(site, found.site) < 0)
    if (!isBetter || expiresEpochMs <= turn.now || isFrozen(turn.view, site)) continue
    const own = site === turn.self.site
    if ((place === 'home' && !own) || (place === 'remote' && own)) continue
    if (sites.length > 0 && !sites.includes(site)) continue
    if (walltime > offer.walltime_seconds_max) continue
    const needs = needsOf(document, own)
    if (!checkResources({ cores, memory_mib, needs }, offerResources(offer)).ok) continue
    const met = compiled?.ok
      ? compiled.value(attributesOf(turn, document, offer, requirements))
      : undefined
    if (met && !(met.ok && met.value)) continue
    if ((mismatchAt(turn, document, offer)?.kind ?? 'pending') !== 'pending') continue
    found = { site, speedPermille }
  }
  return found
}

function runText({ walltimeSeconds }: Times, speedPermille: number): string {
  return formatDuration(Math.ceil(runMs(walltimeSeconds, speedPermille) / 1_000))
}

/** Returns whether the offer of any linked site has yet to arrive. */
function mayBeFaster({ view }: Turn): boolean {
  return [...view.entries('links')].some(([site]) => !view.get('offers', site))
}

const referenceSpeed = 1_000
const offersMsMax = 60_000

/** [LATE-2] Returns why no site can meet the job's time limits, or undefined if one may. */
export function tooLate(turn: Turn, document: ConstrainedJob): string | undefined {
  const times = timesOf(document)
  if (!times || document.late === 'finish') return undefined
  const from = Math.max(turn.now, document.begin_ms ?? 0)
  if (from > times.startMs) {
    return `the job cannot start before ${timeText(from)} but must start by ${timeText(times.startMs)}`
  }
  const speed = fastestFor(turn, document)?.speedPermille
  const isSure = speed !== undefined && !mayBeFaster(turn)
  if (!isSure || from <= latestStart(times, speed)) return undefined
  const left = Math.max(0, Math.floor((times.endMs - from) / 1_000))
  const minutes = left > 600 ? left - (left % 60) : left
  return (
    `a task with a walltime of ${formatDuration(times.walltimeSeconds)} needs ` +
    `${runText(times, speed)} at the fastest site, but the deadline ${timeText(times.endMs)} ` +
    `is in ${formatDuration(minutes)}; reduce --walltime or use --late finish`
  )
}

/** Runs at the end of a step for each marked job. The job's `late/` timer also marks it. */
export function enforceDeadlines(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  const control = turn.view.get('jobOrders', id)
  const times = control && strictTimes(turn, id)
  if (job?.state.kind !== 'open' || !control || (!times && !control.recalled)) return
  const planned = turn.view.get('timers', `late/${id}`) ?? 0
  if (planned > 0 && isSuspended(turn.doubt, `late/${id}`, planned)) return undefined
  if (planned > turn.now && !control.recalled) return endMissed(turn, job)
  const cutoff = times ? startCutoff(turn, job, times) : Infinity
  const recalls = times ? recall(turn, job, times) : Infinity
  const isLate = ({ contract }: HomeTranche): boolean =>
    times !== undefined &&
    turn.now > latestStart(times, turn.view.get('homeContracts', contract)!.speedPermille)
  const next = Math.min(cutoff, recalls, requeueRecalled(turn, job, isLate))
  setTimer(turn, `late/${id}`, next === Infinity ? undefined : next)
  endMissed(turn, job)
}

/** Schedules a check that the tasks of a newly awarded tranche have started in time. */
export function scheduleStartCheck(turn: Turn, { job, speedPermille }: HomeContract): void {
  const times = strictTimes(turn, job)
  if (!times) return
  const at = Math.max(turn.now, latestStart(times, speedPermille)) + 1
  const planned = turn.view.get('timers', `late/${job}`)
  if (planned === undefined || planned > at) setTimer(turn, `late/${job}`, at)
}

/**
 * Returns the last time at which a task could start at any site. Records a miss once it has passed.
 */
function startCutoff(turn: Turn, job: Job, times: Times): number {
  const control = turn.view.get('jobOrders', job.id)!
  if (control.missed) return Infinity
  const fastest = fastestFor(turn, documentOf(turn, job.id))
  const cutoff = latestStart(times, fastest?.speedPermille ?? referenceSpeed)
  if (turn.now <= cutoff) return cutoff + 1
  if (turn.now < job.submittedEpochMs + offersMsMax && mayBeFaster(turn)) return turn.now + retryMs
  const message = missedText(turn, job, { times, fastest })
  turn.view.put('jobOrders', job.id, { ...control, missed: { words: message, tasks: 0 } })
  return Infinity
}

function missedText(
  turn: Turn,
  { id, round }: Job,
  {
    times,
    fastest,
  }: {
    readonly times: Times
    readonly fastest: Fastest | undefined
  },
): string {
  const isStart = turn.now > times.startMs
  const what = isStart
    ? `cannot start by ${timeText(times.startMs)}`
    : `cannot finish by ${timeText(times.endMs)}`
  const latestMs = isStart ? times.startMs : times.endMs - reserveMs
  let soonest: { readonly site: string; readonly lateMs: number } | undefined
  const auction = turn.view.get('auctions', auctionKey(id, round))
  for (const [site, entry] of Object.entries(auction?.entries ?? {})) {
    if (entry.kind !== 'bid' || entry.leftOut?.reason !== 'too_late') continue
    const start = knownStartSeconds(entry)
    if (start === undefined) continue
    const seconds = isStart ? start : entry.completionSeconds
    const lateMs = auction!.closedEpochMs + seconds * 1_000 - latestMs
    if (lateMs > 0 && (!soonest || lateMs < soonest.lateMs)) soonest = { site, lateMs }
  }
  if (soonest) {
    const more = formatDuration(Math.ceil(soonest.lateMs / 1_000))
    return `${what}: the earliest bid, from ${soonest.site}, is ${more} too late`
  }
  if (!fastest) return `${what}: no eligible site is known`
  const { site, speedPermille } = fastest
  // More time would not help if something else, such as the budget, excluded the site.
  const entry = auction?.entries[site]
  if (
    (entry?.kind === 'unfit' && entry.reason !== 'not_shortlisted') ||
    (entry?.kind === 'refused' && entry.reason !== 'busy')
  ) {
    return clip(`${what}: the fastest site, ${site}, could not accept it: ${entry.detail}`, 400)
  }
  const run = runText(times, speedPermille)
  return `${what}: no site had free slots in time; the fastest site, ${site}, may need ${run}`
}

/** [LATE-2] Cancels unplaced tasks as soon as no site can run them in time. */
function endMissed(turn: Turn, { id }: Job): void {
  const job = turn.view.get('jobs', id)!
  const control = turn.view.get('jobOrders', id)!
  const tasks = rangesSize(unplaced(job))
  if (!control.missed || tasks === 0) return
  const { words: message } = control.missed
  dropWaiting(turn, job, message)
  const missed = { words: message, tasks: control.missed.tasks + tasks }
  turn.view.put('jobOrders', id, { ...control, missed })
  turn.toPlace.add(id)
}

/** [LATE-1] Holds tasks that are queued at a host where they would now start too late. */
function recall(turn: Turn, job: Job, times: Times): number {
  let next = Infinity
  const { again, recalled } = turn.view.get('jobOrders', job.id)!
  for (const contract of openContracts(turn, job)) {
    if (turn.now > latestStart(times, contract.speedPermille)) closeContract(turn, contract)
  }
  for (const { tranche, tasks } of tranchesWith(turn, job, everyTask, ['queued'])) {
    const { speedPermille } = turn.view.get('homeContracts', tranche.contract)!
    const latest = latestStart(times, speedPermille)
    const fresh = subtractRanges(subtractRanges(tasks, again), recalled?.tasks ?? emptyRanges)
    if (turn.now <= latest) next = Math.min(next, latest + 1)
    else if (rangesSize(fresh) === 0) continue
    else if (backloggedHost(turn, [{ tranche }]) !== undefined)
      next = Math.min(next, turn.now + retryMs)
    else holdForRecall(turn, tranche, fresh)
  }
  return next
}
