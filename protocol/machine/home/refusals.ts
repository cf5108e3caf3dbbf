// Tracks the hosts that returned tasks of a job, and excludes them from later rounds while other
// sites can run the job. This keeps a single misconfigured site from failing a job.

import { clip } from '../../base/clip.ts'
import type { SiteName } from '../../base/ids.ts'
import type { Ranges } from '../../base/ranges.ts'
import { isRejection, refusalMeaning } from '../../rules/jobs/run.ts'
import type { Auction, HomeTranche, Job } from '../model/home-records.ts'
import { taskKey } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'
import { backOff } from './queue/classes.ts'
import { isLastingReason } from './queue/parking.ts'
import { changeJob, closeContract, openContracts, placeAgain } from './records.ts'

const excludedMs = 10 * 60_000
const sitesMax = 64

/** [ANNOUNCE-18] Excludes hosts that recently returned tasks, if the job has any other host. */
export function withoutRefusers<T>(
  turn: Turn,
  job: Job,
  all: readonly T[],
  siteOf: (one: T) => SiteName,
): readonly T[] {
  const others = all.filter((one) => !hasReturnedTasks(turn, job, siteOf(one)))
  return others.length > 0 || openContracts(turn, job).length > 0 ? others : all
}

export function hasReturnedTasks({ now }: Turn, { refusedBy = [] }: Job, host: SiteName): boolean {
  return refusedBy.some(({ site, epochMs }) => site === host && epochMs + excludedMs > now)
}

/**
 * [RUN-9] Requeues tasks that a host returned without starting them. After a temporary refusal, the
 * host reduces its own bids. Any other refusal counts as an attempt only if no other site has bid.
 */
export function placeRefused(
  turn: Turn,
  tranche: HomeTranche,
  tasks: Ranges,
  detail: string,
): void {
  const { view } = turn
  const { host, job: id } = tranche
  const job = view.get('jobs', id)
  const first = tasks[0]?.[0]
  if (!job || first === undefined) return
  // The host cannot currently run what it bid for.
  const contract = view.get('homeContracts', tranche.contract)
  if (contract) closeContract(turn, contract)
  if (job.rental) {
    const message = refusalMeaning(detail) ? detail.slice(detail.indexOf(':') + 1).trim() : detail
    const failure = { reason: 'taken', detail: `${host} could not reserve: ${message}` } as const
    placeAgain(turn, id, tasks, failure.detail)
    // [RENT-16] Another start may be free. The rental falls through at the end of this step.
    const isTaken = refusalMeaning(detail) === 'later' && !job.rental.confirmed
    if (isTaken && view.get('homeTasks', taskKey(id, first))?.state === 'waiting') {
      changeJob(turn, id, { rental: { ...job.rental, failure } })
    }
    return
  }
  const isLater = refusalMeaning(detail) === 'later'
  const isAttempt =
    !isLater && otherBidders(turn, tranche).every((site) => hasReturnedTasks(turn, job, site))
  if (!isLater) {
    noteReturnedTasks(turn, job, host, detail)
    const attempts = view.get('homeTasks', taskKey(id, first))?.attempts ?? 1
    // A job with no alternative site retries with backoff.
    if (isAttempt) changeJob(turn, id, { idleRounds: attempts })
  }
  const isFinal = isRejection(detail) && isOnlySite(turn, tranche)
  placeAgain(turn, id, tasks, `${host} did not start the task: ${detail}`, {
    isAttempt,
    ...(isFinal && { failure: 'attempts_exhausted' }),
  })
  backOff(turn, id)
}

/** Returns whether the auction that the host won has ruled out every other site permanently. */
function isOnlySite(turn: Turn, tranche: HomeTranche): boolean {
  const auction = auctionOf(turn, tranche)
  if (!auction || auction.passedOver || auction.hasMoreSites) return false
  const reasons = Object.entries(auction.entries).flatMap(([site, entry]) =>
    site === tranche.host ? [] : 'reason' in entry ? entry.reason : entry.kind,
  )
  return [...reasons, ...Object.keys(auction.unnamed ?? {})].every(isLastingReason)
}

function auctionOf({ view }: Turn, { contract }: HomeTranche): Auction | undefined {
  const named = view.get('homeContracts', contract)?.auction
  const key = named === undefined ? undefined : view.get('auctionKeys', named)
  return key === undefined ? undefined : view.get('auctions', key)
}

/** [ANNOUNCE-18] Records that a host returned tasks of the job, and why. */
export function noteReturnedTasks(turn: Turn, job: Job, host: SiteName, reason: string): void {
  const others = (job.refusedBy ?? []).filter(({ site }) => site !== host)
  const last = { site: host, epochMs: turn.now, words: clip(reason, 500) }
  changeJob(turn, job.id, { refusedBy: [...others, last].slice(-sitesMax) })
}

/** Returns the other sites that bid in the auction that the tranche's host won. */
export function otherBidders(turn: Turn, tranche: HomeTranche): readonly SiteName[] {
  return Object.entries(auctionOf(turn, tranche)?.entries ?? {}).flatMap(([site, { kind }]) =>
    kind === 'bid' && site !== tranche.host ? [site as SiteName] : [],
  )
}
