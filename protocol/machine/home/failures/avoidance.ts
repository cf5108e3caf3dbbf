// Determines the sites and nodes that a job avoids because tasks fail there [FAIL-6].
//
// Invariant: a site is avoided only in favor of a better one, so no finding leaves a job without a
// site.

import type { SiteName } from '../../../base/ids.ts'
import { plural } from '../../../base/units.ts'
import { avoidedMs, avoidedNodesMax } from '../../../rules/jobs/failures.ts'
import type { Ineligibility } from '../../../rules/market/announce.ts'
import type { StoredOffer } from '../../../rules/market/offer.ts'
import type { FailedAt } from '../../model/failure-records.ts'
import type { Job } from '../../model/home-records.ts'
import type { Turn } from '../../model/turn.ts'
import { documentOf } from '../records.ts'
import { isAvoided, seriesOf, streakAt } from './series.ts'

/** A job uses the eligible sites with the lowest `level`. */
interface Objection {
  readonly level: number
  readonly detail: string
}

/** Returns a function that tells why an eligible site is not called. */
export function avoidanceOf(
  turn: Turn,
  job: Job | undefined,
  isEligible: (stored: StoredOffer) => boolean,
): (site: SiteName) => Ineligibility | undefined {
  let least: number | undefined
  return (site) => {
    const objection = objectionTo(turn, job, site)
    if (!objection) return undefined
    least ??= usableSites(turn, job, isEligible).reduce(
      (level, one) => Math.min(level, objectionTo(turn, job, one)?.level ?? 0),
      Infinity,
    )
    return objection.level > least ? { reason: 'failing', detail: objection.detail } : undefined
  }
}

/** A site that has tasks of the job may be ineligible only because they reserve the funds. */
export function usableSites(
  { view, now }: Turn,
  job: Job | undefined,
  isEligible: (stored: StoredOffer) => boolean,
): SiteName[] {
  const working = (job?.contracts ?? []).flatMap((id) => {
    const contract = view.get('homeContracts', id)
    return contract?.tranches.some((one) => view.get('homeTranches', one)?.state.kind === 'live')
      ? contract.host
      : []
  })
  const eligible = [...view.entries('offers')]
    .filter(([, stored]) => stored.expiresEpochMs > now && isEligible(stored))
    .map(([, { offer }]) => offer.site)
  return [...new Set([...working, ...eligible])]
}

function objectionTo(turn: Turn, job: Job | undefined, site: SiteName): Objection | undefined {
  const streak = job && streakAt(seriesOf(turn, job), { site })
  const avoided = streak && isAvoided(streak, turn.now) ? streak : undefined
  const found =
    avoided?.verdict === 'faulty'
      ? avoided
      : job && storedPlaces(turn, job).find((one) => one.site === site && one.node === undefined)
  if (found) return { level: 3, detail: `tasks fail only there: ${found.detail}` }
  if (avoided) {
    const tasks = plural(avoided.tasks, 'task')
    return { level: 2, detail: `${tasks} failed there quickly; another site is tried first` }
  }
  const { suspendedUntilEpochMs = 0 } = turn.view.get('startRecords', site)?.failures ?? {}
  return suspendedUntilEpochMs > turn.now
    ? { level: 1, detail: 'tasks of several users fail there, and work at other sites' }
    : undefined
}

/** A job that cannot repeat its tasks would lose some in each further trial of a place. */
function storedPlaces(turn: Turn, { id, failsAt = [] }: Job): FailedAt[] {
  return failsAt.filter(
    ({ isSetup, untilEpochMs }) =>
      !isSetup && (untilEpochMs > turn.now || documentOf(turn, id).rerun === 0),
  )
}

/** [FAIL-9] Returns the nodes that the host is asked to exclude for the job's next tranche. */
export function avoidedNodes(turn: Turn, job: Job, host: SiteName): string[] {
  const streaks = seriesOf(turn, job)?.streaks.filter((one) => isAvoided(one, turn.now)) ?? []
  const nodes = [...storedPlaces(turn, job), ...streaks].flatMap(({ site, node }) =>
    site === host && node !== undefined ? node : [],
  )
  return [...new Set(nodes)].slice(-avoidedNodesMax)
}

/** [FAIL-6] Returns the places that a resubmitted job avoids, however late it is submitted. */
export function inheritedPlaces({ now }: Turn, { failsAt = [] }: Job): Pick<Job, 'failsAt'> {
  const places = failsAt
    .filter(({ isSetup }) => !isSetup)
    .map((one) => ({ ...one, tasks: 0, untilEpochMs: now + avoidedMs(Infinity) }))
  return places.length > 0 ? { failsAt: places } : {}
}
