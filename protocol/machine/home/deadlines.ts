// Keeps the times that an owner has set for a job: takes tasks back from hosts where they would
// start too late, and ends those that no site can do in time any more.
//
// Invariant: a task that runs is never ended. So a task is first held at its host, and taken back
// when the host has reported it as held: one that has started meanwhile runs on.

import { clip } from '../../base/clip.ts'
import { compareBytes, type JobId, type SiteName } from '../../base/ids.ts'
import { timeText } from '../../base/iso-time.ts'
import { limits } from '../../base/limits.ts'
import {
  addRanges,
  emptyRanges,
  rangesOf,
  rangesSize,
  rangesValues,
  subtractRanges,
  type Ranges,
} from '../../base/ranges.ts'
import { formatDuration } from '../../base/units.ts'
import { lackOf, needsOf } from '../../rules/jobs/needs.ts'
import { compileRequirement } from '../../rules/jobs/requirements.ts'
import {
  latestStart,
  reserveMs,
  runMs,
  tasksInTime,
  timesOf,
  type Times,
} from '../../rules/market/deadlines.ts'
import { offerHoldings } from '../../rules/market/offer.ts'
import { isFrozen } from '../ledger/evidence.ts'
import type { WishedJob } from '../model/current-job.ts'
import type { HomeContract, HomeTranche, Job } from '../model/home-records.ts'
import { auctionKey, taskKey } from '../model/tables.ts'
import { setTimer, type Turn } from '../model/turn.ts'
import { closeContract, documentOf, dropWaiting, openContracts, unplaced } from './records.ts'
import { attributesOf } from './shortlist.ts'
import { order, roomFor, tranchesWith } from './task-control.ts'

/** A host that does not report within this time that a task is held may be unable to hold it. */
const holdMsMax = 60_000
const againMs = 5_000
const everyTask: Ranges = [[0, limits.taskNumberMax]]

/** The times that no task may miss; undefined: there are none, or it runs all the same. */
export function strictTimes(turn: Turn, id: JobId): Times | undefined {
  const changed = turn.view.get('jobOrders', id)?.changed
  if (!changed || changed.late === 'finish') return undefined
  const isTimed = (changed.deadline_ms ?? 0) + (changed.start_by_ms ?? 0) > 0
  return isTimed ? timesOf(documentOf(turn, id)) : undefined
}

/** How many more tasks may go to a host by the times of the job. */
export function leftInTime(turn: Turn, contract: HomeContract): number {
  const times = strictTimes(turn, contract.job)
  if (!times) return Infinity
  const room = { ...contract, queueSeconds: contract.queueSeconds ?? 0 }
  return Math.max(0, tasksInTime(times, room, turn.now) - contract.outstanding)
}

interface Fastest {
  readonly site: SiteName
  readonly speedPermille: number
}

/** The fastest site that could ever run such a task, as far as offers are known. */
function fastestFor(turn: Turn, document: WishedJob): Fastest | undefined {
  const { cores, memory_mib, requirements, sites, place, walltime_seconds: walltime } = document
  const compiled = requirements === '' ? undefined : compileRequirement(requirements)
  const needs = needsOf(document)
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
    if (!lackOf({ cores, memory_mib, needs }, offerHoldings(offer)).ok) continue
    const met = compiled?.ok
      ? compiled.value(attributesOf(turn, document, offer, requirements))
      : undefined
    if (met && !(met.ok && met.value)) continue
    found = { site, speedPermille }
  }
  return found
}

function runText({ walltimeSeconds }: Times, speedPermille: number): string {
  return formatDuration(Math.ceil(runMs(walltimeSeconds, speedPermille) / 1_000))
}

/** Whether offers of linked sites are still on their way. */
function mayBeFaster({ view }: Turn): boolean {
  return [...view.entries('links')].some(([site]) => !view.get('offers', site))
}

const referenceSpeed = 1_000
const offersMsMax = 60_000

/** [LATE-2] Why the times of a job cannot be kept, whatever site takes it; undefined: they can. */
export function tooLate(turn: Turn, document: WishedJob): string | undefined {
  const times = timesOf(document)
  if (!times || document.late === 'finish') return undefined
  const from = Math.max(turn.now, document.begin_ms ?? 0)
  if (from > times.startMs) {
    return `it may begin at ${timeText(from)}, and is to start by ${timeText(times.startMs)}`
  }
  const speed = fastestFor(turn, document)?.speedPermille
  const isSure = speed !== undefined && !mayBeFaster(turn)
  if (!isSure || from <= latestStart(times, speed)) return undefined
  const left = Math.max(0, Math.floor((times.endMs - from) / 1_000))
  const minutes = left > 600 ? left - (left % 60) : left
  return (
    `a task may take ${formatDuration(times.walltimeSeconds)}, the fastest site needs ` +
    `${runText(times, speed)} for that, and ${timeText(times.endMs)} is in ` +
    `${formatDuration(minutes)}: ask for less --walltime, or --late finish`
  )
}

/** At the end of a step, for each job that was marked. Its timer marks it, too. */
export function seeToTimes(turn: Turn, id: JobId): void {
  const job = turn.view.get('jobs', id)
  const orders = turn.view.get('jobOrders', id)
  const times = orders && strictTimes(turn, id)
  if (job?.state.kind !== 'open' || !orders || (!times && !orders.recalled)) return
  const planned = turn.view.get('timers', `late/${id}`) ?? 0
  if (planned > turn.now && !orders.recalled) return endMissed(turn, job)
  const chance = times ? lastChance(turn, job, times) : Infinity
  const recalls = times ? recall(turn, job, times) : Infinity
  const next = Math.min(chance, recalls, takeRecalled(turn, job))
  setTimer(turn, `late/${id}`, next === Infinity ? undefined : next)
  endMissed(turn, job)
}

/** A tranche was given to a host: when it is time to look whether its tasks have started. */
export function lookInTime(turn: Turn, { job, speedPermille }: HomeContract): void {
  const times = strictTimes(turn, job)
  if (!times) return
  const at = Math.max(turn.now, latestStart(times, speedPermille)) + 1
  const planned = turn.view.get('timers', `late/${job}`)
  if (planned === undefined || planned > at) setTimer(turn, `late/${job}`, at)
}

/** Until when some site could do a task that starts at once. Notes when that is over. */
function lastChance(turn: Turn, job: Job, times: Times): number {
  const orders = turn.view.get('jobOrders', job.id)!
  if (orders.missed) return Infinity
  const fastest = fastestFor(turn, documentOf(turn, job.id))
  const chance = latestStart(times, fastest?.speedPermille ?? referenceSpeed)
  if (turn.now <= chance) return chance + 1
  if (turn.now < job.submittedEpochMs + offersMsMax && mayBeFaster(turn)) return turn.now + againMs
  const words = missedText(turn, job, { times, fastest })
  turn.view.put('jobOrders', job.id, { ...orders, missed: { words, tasks: 0 } })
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
    : `cannot be done by ${timeText(times.endMs)}`
  const latestMs = isStart ? times.startMs : times.endMs - reserveMs
  let soonest: { readonly site: string; readonly lateMs: number } | undefined
  const auction = turn.view.get('auctions', auctionKey(id, round))
  for (const [site, entry] of Object.entries(auction?.entries ?? {})) {
    if (entry.kind !== 'bid' || entry.leftOut?.reason !== 'too_late') continue
    const seconds = isStart ? entry.bid.queue_seconds : entry.completionSeconds
    const lateMs = auction!.closedEpochMs + seconds * 1_000 - latestMs
    if (lateMs > 0 && (!soonest || lateMs < soonest.lateMs)) soonest = { site, lateMs }
  }
  if (soonest) {
    const more = formatDuration(Math.ceil(soonest.lateMs / 1_000))
    return `${what}: ${soonest.site}, which bid the soonest, needs ${more} more`
  }
  if (!fastest) return `${what}: no site that fits is known`
  const { site, speedPermille } = fastest
  // More time is of no use where something else, such as the budget, kept the job from the site.
  const entry = auction?.entries[site]
  if (
    (entry?.kind === 'unfit' && entry.reason !== 'not_shortlisted') ||
    (entry?.kind === 'refused' && entry.reason !== 'busy')
  ) {
    return clip(`${what}: ${site}, the fastest, could not take it: ${entry.detail}`, 400)
  }
  const run = runText(times, speedPermille)
  return `${what}: no site had room in time; ${site}, the fastest, may need ${run}`
}

/** [LATE-2] Tasks that no host has end at once when no site can do them in time any more. */
function endMissed(turn: Turn, { id }: Job): void {
  const job = turn.view.get('jobs', id)!
  const orders = turn.view.get('jobOrders', id)!
  const tasks = rangesSize(unplaced(job))
  if (!orders.missed || tasks === 0) return
  const { words } = orders.missed
  dropWaiting(turn, job, words)
  const missed = { words, tasks: orders.missed.tasks + tasks }
  turn.view.put('jobOrders', id, { ...orders, missed })
  turn.toPlace.add(id)
}

/** [LATE-1] Holds the tasks that wait at a host where they would start too late now. */
function recall(turn: Turn, job: Job, times: Times): number {
  let next = Infinity
  const { again, recalled } = turn.view.get('jobOrders', job.id)!
  let told = emptyRanges
  for (const contract of openContracts(turn, job)) {
    if (turn.now > latestStart(times, contract.speedPermille)) closeContract(turn, contract)
  }
  for (const { tranche, tasks } of tranchesWith(turn, job, everyTask, ['queued'])) {
    const { speedPermille } = turn.view.get('homeContracts', tranche.contract)!
    const latest = latestStart(times, speedPermille)
    const fresh = subtractRanges(subtractRanges(tasks, again), recalled?.tasks ?? emptyRanges)
    if (turn.now <= latest) next = Math.min(next, latest + 1)
    else if (rangesSize(fresh) === 0) continue
    else if (roomFor(turn, [{ tranche }]) !== undefined) next = Math.min(next, turn.now + againMs)
    else {
      order(turn, tranche, { verb: 'hold', tasks: fresh })
      told = addRanges(told, fresh)
    }
  }
  if (rangesSize(told) === 0) return next
  turn.view.put('jobOrders', job.id, {
    ...turn.view.get('jobOrders', job.id)!,
    recalled: { tasks: addRanges(recalled?.tasks ?? emptyRanges, told), sinceEpochMs: turn.now },
  })
  return next
}

/** [LATE-1] Takes back those that are held by now. Those that run, run on. */
function takeRecalled(turn: Turn, job: Job): number {
  const { recalled, ...orders } = turn.view.get('jobOrders', job.id)!
  if (!recalled) return Infinity
  const until = recalled.sinceEpochMs + holdMsMax
  let [again, left] = [orders.again, emptyRanges]
  for (const { tranche, tasks } of tranchesWith(turn, job, recalled.tasks, ['queued'])) {
    const open = subtractRanges(tasks, again)
    // Until the host has answered, it may have started them.
    const hasAnswered = (turn.view.get('trancheOrders', tranche.id)?.open.length ?? 0) === 0
    const held = turn.now >= until && hasAnswered ? open : heldIn(turn, tranche, open)
    const isFull = rangesSize(held) > 0 && roomFor(turn, [{ tranche }]) !== undefined
    if (rangesSize(held) > 0 && !isFull) {
      order(turn, tranche, { verb: 'requeue', tasks: held })
      again = addRanges(again, held)
    }
    left = addRanges(left, isFull ? open : subtractRanges(open, held))
  }
  const waits = rangesSize(left) > 0
  turn.view.put('jobOrders', job.id, {
    ...orders,
    again,
    ...(waits && { recalled: { ...recalled, tasks: left } }),
  })
  return waits ? Math.max(until, turn.now + againMs) : Infinity
}

function heldIn(turn: Turn, { job }: HomeTranche, tasks: Ranges): Ranges {
  return rangesOf(
    [...rangesValues(tasks)].filter(
      (task) => turn.view.get('homeTasks', taskKey(job, task))?.report?.halt === 'held',
    ),
  )
}
