// [NATIVE-12] Opens the rounds in which the tasks in the home's scheduler get copies.
//
// Invariant: only a request of the owner's agent opens one, because no copy can start without it.

import type { JobId, SiteName } from '../../../base/ids.ts'
import { rangesSize, rangesValues, type Ranges } from '../../../base/ranges.ts'
import { microcredits, microcreditsMax } from '../../../base/units.ts'
import { freeSlots } from '../../../rules/market/round-width.ts'
import type { Job } from '../../model/home-records.ts'
import type { CopyRounds } from '../../model/native-records.ts'
import type { Race } from '../../model/race-records.ts'
import type { Turn } from '../../model/turn.ts'
import { auctionRequestFor } from '../auction-request.ts'
import { openAuction } from '../auction.ts'
import {
  acceptsCopyOf,
  isWithinBounds,
  leastWalltime,
  mayTry,
  openRaceOf,
  wantsQueueSlot,
} from '../copies/eligibility.ts'
import { reservedByCopies } from '../copies/races.ts'
import { sizeOf } from '../queue/classes.ts'
import { dispatcherOf } from '../queue/parking.ts'
import { documentOf, runningAuction } from '../records.ts'
import { siteJudge } from '../shortlist.ts'
import { blockTakers } from './blocks.ts'
import {
  copiedTasks,
  hasFixedInputs,
  nativeRaces,
  needsNoGate,
  snapshotOf,
  windowOf,
} from './copies.ts'
import { changeNative, unfinishedAway } from './native-tasks.ts'

const pauseMsMin = 15_000
const pauseMsMax = 30 * 60_000
/** A free slot is soon gone, so it shortens the pause. */
const slotPauseDivisor = 8

interface CalledSite {
  readonly site: SiteName
  readonly hasSlot: boolean
}

function progressOf(job: Job): number {
  return 2 * rangesSize(job.native!.away) - unfinishedAway(job)
}

/**
 * A task that starts or finishes elsewhere frees capacity for the next, so it ends the pause, unless
 * a block takes that capacity [NATIVE-19].
 */
function roundsOf(turn: Turn, job: Job): CopyRounds {
  const { copyRounds } = job.native!
  const hasProgress =
    progressOf(job) > (copyRounds?.progress ?? Infinity) &&
    blockTakers(turn, job).every(({ isFilled }) => !isFilled)
  return copyRounds && !hasProgress ? copyRounds : { count: 0, epochMs: 0 }
}

function openRaces(turn: Turn, job: Job, tasks: Ranges): Race[] {
  return [...rangesValues(tasks)].flatMap((task) => openRaceOf(turn, job, task) ?? [])
}

/** Returns the sites that a round would call now. Only the round applies the budget. */
export function sitesForCopies(turn: Turn, job: Job): CalledSite[] {
  const { view, now } = turn
  const { count, epochMs } = roundsOf(turn, job)
  const pauseMs = Math.min(pauseMsMax, pauseMsMin * 2 ** Math.min(count, 16))
  const idleMs = now - epochMs
  if (idleMs < pauseMsMin || idleMs * slotPauseDivisor < pauseMs) return []
  if (job.waiting.length > 0 || view.get('openRounds', job.id) || runningAuction(turn, job))
    return []
  if (!snapshotOf(job) && hasFixedInputs(turn, job)) return []
  const races = openRaces(turn, job, windowOf(turn, job))
  const takers = blockTakers(turn, job)
  const wanted = [...view.entries('offers')].flatMap(([, stored]) => {
    const { site, cores_free: coresFree } = stored.offer
    const open = stored.expiresEpochMs > now ? races.filter((one) => mayTry(turn, one, site)) : []
    // [NATIVE-19] A sibling would only displace a task of a block.
    const taker = takers.find(({ host, isFilled }) => host === site && isFilled)
    if (taker && !taker.needsSlots) return []
    const mayQueue = !taker && idleMs >= pauseMs && open.some((race) => wantsQueueSlot(job, race))
    return mayQueue || (open.length > 0 && coresFree > 0) ? { stored, mayQueue } : []
  })
  if (wanted.length === 0 || !isWithinBounds(turn, job.user, { hasSlot: true })) return []
  const slotsAt = slotCounter(turn, job)
  return wanted.flatMap(({ stored, mayQueue }) => {
    const { site } = stored.offer
    const slots = acceptsCopyOf(turn, job, site) ? slotsAt(stored) : undefined
    if (slots === undefined) return []
    const hasSlot = slots > 0
    return hasSlot || (mayQueue && isWithinBounds(turn, job.user)) ? { site, hasSlot } : []
  })
}

/** The function returns undefined for a site that cannot run the job. */
function slotCounter(turn: Turn, job: Job) {
  const request = auctionRequestFor(turn, job)
  const walltime_seconds = leastWalltime(turn.view, job)
  const document = { ...request.document, walltime_seconds, place: 'remote' as const }
  const judge = siteJudge(turn, { ...request, document, budgetLeft: microcredits(microcreditsMax) })
  return (stored: Parameters<typeof judge>[0]): number | undefined => {
    const candidate = judge(stored)?.candidate
    return candidate && freeSlots(document, candidate)
  }
}

/** [FORWARD-4] Returns whether the job may leave for a free slot at a site that takes no copy of it. */
export function hasUngatedSlot(turn: Turn, job: Job): boolean {
  if (!needsNoGate(turn, job) || openRaceOf(turn, job, 0)?.copies.length !== 0) return false
  return [...turn.view.entries('offers')].some(([, stored]) => {
    const { site } = stored.offer
    const isOther = site !== turn.self.site && stored.expiresEpochMs > turn.now
    return isOther && !acceptsCopyOf(turn, job, site) && !!slotCounter(turn, job)(stored)
  })
}

export function callForCopies(turn: Turn, id: JobId, tasksMax: number | undefined): void {
  const { view, now } = turn
  const before = view.get('jobs', id)!
  const called = snapshotOf(before) ? sitesForCopies(turn, before) : []
  if (called.length === 0) return
  const copyRounds = {
    count: roundsOf(turn, before).count + 1,
    epochMs: now,
    progress: progressOf(before),
    ...(tasksMax !== undefined && { tasksMax }),
  }
  changeNative(turn, id, { copyRounds, waitsBecause: undefined })
  const job = view.get('jobs', id)!
  const tasks = rangesSize(copiedTasks(turn, job))
  if (tasks === 0) return
  const sites = new Set(called.map(({ site }) => site))
  const reserved = (job.native!.price?.taskCap ?? 0n) + reservedByCopies(turn, nativeRaces(job)[0])
  view.put('openRounds', id, {
    ...sizeOf(documentOf(turn, id)),
    job: id,
    tasks,
    version: dispatcherOf(turn).version,
    preferred: called.filter(({ hasSlot }) => hasSlot).map(({ site }) => site),
    skipped: [...view.entries('offers')].flatMap(([, { offer }]) =>
      sites.has(offer.site) ? [] : offer.site,
    ),
    limits: {},
    revises: { tranches: [], reserved },
  })
  if (openAuction(turn, id) === 0) view.remove('openRounds', id)
}
