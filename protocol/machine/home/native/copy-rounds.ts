// [NATIVE-12] Opens the rounds in which the tasks in the home's scheduler get copies.
//
// Invariant: only a request of the owner's process opens one, because no copy can start without it.

import type { JobId, SiteName } from '../../../base/ids.ts'
import { rangesSize, rangesValues } from '../../../base/ranges.ts'
import { microcredits, microcreditsMax } from '../../../base/units.ts'
import { freeSlots } from '../../../rules/market/round-width.ts'
import type { Job } from '../../model/home-records.ts'
import type { Race } from '../../model/race-records.ts'
import type { Turn } from '../../model/turn.ts'
import { auctionRequestFor } from '../auction-request.ts'
import { openAuction } from '../auction.ts'
import {
  copyLimits,
  hasOtherLoad,
  isQueuedAt,
  isWithinBounds,
  mayTry,
  openRaceOf,
} from '../copies/eligibility.ts'
import { reservedByCopies } from '../copies/races.ts'
import { isBarred } from '../failures/refusers.ts'
import { sizeOf } from '../queue/classes.ts'
import { dispatcherOf } from '../queue/parking.ts'
import { documentOf, runningAuction } from '../records.ts'
import { siteJudge } from '../shortlist.ts'
import { copiedTasks, hasFixedInputs, lastReadyTasks, nativeRaces, snapshotOf } from './copies.ts'
import { changeNative } from './native-tasks.ts'

export const snapshotsMax = 6
const pauseMsMin = 15_000
const pauseMsMax = 30 * 60_000
/** A free slot is soon gone, so it shortens the pause. */
const slotPauseDivisor = 8

interface CalledSite {
  readonly site: SiteName
  readonly hasSlot: boolean
}

/** Returns the races that may get a further copy, with this snapshot or the next. */
function openRaces(turn: Turn, job: Job): Race[] {
  const tasks = lastReadyTasks(job)
  const isExhausted = !snapshotOf(job) && (job.native!.snapshots ?? 0) >= snapshotsMax
  if (tasks.length === 0 || isExhausted || !isWithinBounds(turn, job.user, 0)) return []
  return [...rangesValues(tasks)].flatMap((task) => openRaceOf(turn, job, task) ?? [])
}

/** Returns the sites that a round would call now. Only the round applies the budget. */
export function sitesForCopies(turn: Turn, job: Job): CalledSite[] {
  const { view, now } = turn
  const { count = 0, epochMs = 0 } = job.native!.copyRounds ?? {}
  const pauseMs = Math.min(pauseMsMax, pauseMsMin * 2 ** Math.min(count, 16))
  const idleMs = now - epochMs
  if (idleMs < pauseMsMin || idleMs * slotPauseDivisor < pauseMs) return []
  if (job.waiting.length > 0 || view.get('openRounds', job.id) || runningAuction(turn, job))
    return []
  const races = snapshotOf(job) || !hasFixedInputs(turn, job) ? openRaces(turn, job) : []
  if (races.length === 0) return []
  const request = auctionRequestFor(turn, job)
  const document = { ...request.document, place: 'remote' as const }
  const budgetLeft = microcredits(microcreditsMax)
  const judge = siteJudge(turn, { ...request, document, budgetLeft })
  return [...view.entries('offers')].flatMap(([, stored]) => {
    const { site } = stored.offer
    const open = races.filter((race) => mayTry(turn, race, site))
    const candidate = open.length > 0 && stored.expiresEpochMs > now && judge(stored)?.candidate
    if (!candidate) return []
    const hasSlot = freeSlots(document, candidate) > 0
    const isUnfilled = open.some(({ copies }) => copies.length < copyLimits.perTask)
    return hasSlot || (isUnfilled && idleMs >= pauseMs) ? { site, hasSlot } : []
  })
}

export function callForCopies(turn: Turn, id: JobId): void {
  const { view, now } = turn
  const job = view.get('jobs', id)!
  const tasks = rangesSize(copiedTasks(job))
  const called = tasks > 0 ? sitesForCopies(turn, job) : []
  if (called.length === 0) return
  const { copyRounds, price } = job.native!
  changeNative(turn, id, { copyRounds: { count: (copyRounds?.count ?? 0) + 1, epochMs: now } })
  const sites = new Set(called.map(({ site }) => site))
  const reserved = (price?.taskCap ?? 0n) + reservedByCopies(turn, nativeRaces(job)[0])
  view.put('openRounds', id, {
    ...sizeOf(documentOf(turn, id)),
    job: id,
    tasks,
    version: dispatcherOf(turn).version,
    preferred: called.filter(({ hasSlot }) => hasSlot).map(({ site }) => site),
    skipped: allSites(turn).filter((site) => !sites.has(site)),
    limits: {},
    revises: { tranches: [], reserved },
  })
  if (openAuction(turn, id) === 0) view.remove('openRounds', id)
}

/**
 * [NATIVE-4] Returns the sites whose free slots are not worth the tasks' places at the home.
 *
 * @param getsCopies false if the user's older jobs get the copies
 */
export function uncertainSites(turn: Turn, job: Job, getsCopies: boolean): SiteName[] {
  const refusers = (job.refusedBy ?? []).map(({ site }) => site)
  if (lastReadyTasks(job).length === 0) return refusers.filter((one) => isBarred(turn, job, one))
  const { hasStalled } = job.native!
  const races = nativeRaces(job)
  if (races.some(({ stage }) => stage.kind === 'holding')) return allSites(turn)
  const open =
    getsCopies && (job.inputBytes ?? 0) <= copyLimits.bytesPerUser ? openRaces(turn, job) : []
  if (!hasStalled && races.length + open.length === 0) return refusers
  return allSites(turn).filter(
    (site) =>
      refusers.includes(site) ||
      races.some((race) => isQueuedAt(race, site)) ||
      (hasStalled && turn.view.get('offers', site)!.offer.cores_other !== 0) ||
      ((hasStalled ?? hasOtherLoad(turn, site)) && open.some((race) => mayTry(turn, race, site))),
  )
}

function allSites({ view }: Turn): SiteName[] {
  return [...view.entries('offers')].map(([, { offer }]) => offer.site)
}
