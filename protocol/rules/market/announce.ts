// Defines the call for bids that a home sends, and decides which sites can win a job. A call has
// only what a host needs in order to bid. Sites that cannot win are not asked, each for a stated
// reason.
//
// Reasons in order of precedence: placement [ANNOUNCE-1], unreachable [ANNOUNCE-2], cores
// [ANNOUNCE-3], memory [ANNOUNCE-4] and the others of needs.ts, walltime [ANNOUNCE-5], requirements
// [ANNOUNCE-6], credit [ANNOUNCE-7], budget [ANNOUNCE-8], not_shortlisted [ANNOUNCE-9].

import { parseSealed, seal, verifySealed } from '../../base/envelope.ts'
import { compareBytes, type FederationId, type SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { Signer, Verifier } from '../../base/note.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import {
  hash,
  hex,
  integer,
  optional,
  record,
  shaped,
  siteName,
  text,
  unshape,
  type Shaped,
} from '../../base/shape.ts'
import { formatCredits, formatDuration, type Microcredits } from '../../base/units.ts'
import { weekTime } from '../jobs/hours.ts'
import type { JobDocument } from '../jobs/job.ts'
import { lackOf, misfitOf, needsOf, needsShape, type Lack } from '../jobs/needs.ts'
import { valuesNamed, type Attributes, type Requirement } from '../jobs/requirements.ts'
import { offerHoldings, type ClusterOffer } from './offer.ts'
import { zoneOf } from './prices.ts'

export const announcementShape = record({
  fed: hash(),
  /** The auction's name: 16 hex digits, unique at the home. */
  auction: hex({ bytes: 8 }),
  home: siteName(),
  tasks: integer({ min: 1, max: limits.tasksPerJob }),
  cores: integer({ min: 1, max: 65_536 }),
  memory_mib: integer({ min: 1, max: 2 ** 32 }),
  walltime_seconds: integer({ min: 1, max: 366 * 86_400 }),
  inputs_bytes: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  /** Beyond cores, memory and time; absent: nothing. */
  needs: optional(needsShape),
  /** The job's owner, if a site that is asked runs tasks under accounts of their owners. */
  owner: optional(
    record({
      user: text({ bytesMax: 64, pattern: /^[A-Za-z0-9._-]{1,64}$/ }),
      project: text({ bytesMax: 63, pattern: /^[A-Za-z0-9._@-]{0,63}$/ }),
    }),
  ),
  /** The allocation that would pay; absent: the home's credit at the host. */
  grant: optional(hash()),
  /** How long the home collects bids after it has sent this. */
  window_ms: integer({ min: 1, max: 600_000 }),
})

export type Announcement = Shaped<typeof announcementShape>

export function sealAnnouncement(announcement: Announcement, signer: Signer): string {
  return seal('announce', unshape(announcement), signer).note
}

/** [ANNOUNCE-10] A call is heard only from the member that signed it. */
export function readAnnouncement(
  note: string,
  expected: { federation: FederationId; from: SiteName; verifier: Verifier },
): Outcome<Announcement, { reason: 'malformed'; detail: string }> {
  const sealed = parseSealed(note, { bytesMax: limits.statementBytes })
  if (!sealed.ok) return sealed
  const decoded = shaped(announcementShape, sealed.value.body)
  if (!decoded.ok) return decoded
  const wrong =
    sealed.value.kind !== 'announce' ||
    decoded.value.fed !== expected.federation ||
    decoded.value.home !== expected.from ||
    !verifySealed(sealed.value, expected.verifier)
  if (wrong) {
    return refuse({ reason: 'malformed', detail: `not an announcement of ${expected.from}` })
  }
  return ok(decoded.value)
}

/** In order of precedence: the first that applies is shown. */
export type UnfitReason =
  | 'placement'
  | 'unreachable'
  | 'draining'
  | Lack['reason']
  | 'walltime'
  | 'requirements'
  | 'credit'
  | 'budget'
  | 'not_shortlisted'
  | 'frozen'
  | 'account'
  | 'gave_back'

export interface Unfit {
  readonly reason: UnfitReason
  readonly detail: string
}

/** What the home knows of a site when it chooses whom to ask. */
export interface Candidate {
  readonly offer: ClusterOffer
  readonly own: boolean
  readonly up: boolean
  /** Why nothing can be agreed with the site now, although it is linked. */
  readonly apart?: string | undefined
  /** The most that one task can cost at the site's present prices; 0 at home. */
  readonly taskCap: Microcredits
  /** The values that expressions can read. */
  readonly attributes: Attributes
  /** The value of the job's own `rank` expression: the larger, the sooner; 0 without one. */
  readonly rank: bigint
  /** [ACCOUNT-2] Whether our export rules let the owner's jobs go there. */
  readonly mayGo: boolean
  /** How much more we may owe the site; undefined at home, where nothing is owed. */
  readonly creditLeft: Microcredits | undefined
  /** Decides among equal sites where not all can be asked; drawn for each round of each job. */
  readonly lot?: string
}

/** Why this site cannot win the job; undefined: it may be asked. */
export function unfit(
  job: JobDocument,
  requirement: Requirement | undefined,
  budgetLeft: Microcredits,
  candidate: Candidate,
): Unfit | undefined {
  const { offer, own } = candidate
  const listed = job.sites.length === 0 || job.sites.includes(offer.site)
  if (!listed) return { reason: 'placement', detail: `the job allows only ${job.sites.join(', ')}` }
  if (job.place === 'home' && !own) return { reason: 'placement', detail: 'the job stays at home' }
  if (job.place === 'remote' && own) return { reason: 'placement', detail: 'the job leaves home' }
  if (!candidate.mayGo) {
    return { reason: 'account', detail: 'the home does not let jobs of this user go there' }
  }
  if (!candidate.up) return { reason: 'unreachable', detail: 'no connection to the site' }
  if (candidate.apart !== undefined) return { reason: 'unreachable', detail: candidate.apart }
  // [ANNOUNCE-17] So says the offer of a site that takes no new work.
  if (offer.cores_per_task_max === 0) {
    return { reason: 'draining', detail: closedText(offer) }
  }
  const { cores, memory_mib, walltime_seconds } = job
  const [task, has] = [{ cores, memory_mib, needs: needsOf(job) }, offerHoldings(offer)]
  const lack = lackOf(task, has)
  if (!lack.ok) return lack.refusal
  if (job.walltime_seconds > offer.walltime_seconds_max) {
    const wanted = formatDuration(job.walltime_seconds)
    const most = formatDuration(offer.walltime_seconds_max)
    return { reason: 'walltime', detail: `a task wants ${wanted}, the site allows at most ${most}` }
  }
  const misfit = misfitOf({ ...task, walltime_seconds }, has)
  if (!misfit.ok) return misfit.refusal
  const met = requirement === undefined ? ok(true) : requirement(candidate.attributes)
  if (!met.ok) return { reason: 'requirements', detail: met.refusal.detail }
  if (!met.value) {
    const values = valuesNamed(job.requirements, candidate.attributes)
    const here = values === '' ? '' : `; ${values}`
    return { reason: 'requirements', detail: `not true here: ${job.requirements}${here}` }
  }
  return unaffordable(budgetLeft, candidate)
}

/** [GUEST-4] It may take jobs of other sites at other hours. */
function closedText({ at, guests, prices }: ClusterOffer): string {
  if (!guests || guests.from_ms <= at) return 'the site takes no new work'
  const { day, time } = weekTime(guests.from_ms, zoneOf(prices ?? { offset_minutes: 0 }))
  return `the site takes guests from ${day} ${time} on, by its clock`
}

function unaffordable(budgetLeft: Microcredits, candidate: Candidate): Unfit | undefined {
  const { taskCap, creditLeft } = candidate
  if (creditLeft !== undefined && creditLeft < taskCap) {
    const detail =
      `one task may cost ${formatCredits(taskCap)}, ` +
      `the site lets us owe ${formatCredits(creditLeft)} more`
    return { reason: 'credit', detail }
  }
  if (taskCap > budgetLeft) {
    const detail =
      `one task may cost ${formatCredits(taskCap)}, ` +
      `the budget has ${formatCredits(budgetLeft)} left`
    return { reason: 'budget', detail }
  }
  return undefined
}

/**
 * [ANNOUNCE-11] Sorts the most promising sites first: free slots, then price, then the lot, then
 * the name.
 */
export function compareCandidates(left: Candidate, right: Candidate): number {
  if (left.rank !== right.rank) return left.rank > right.rank ? -1 : 1
  const free = Number(right.offer.cores_free > 0) - Number(left.offer.cores_free > 0)
  if (free !== 0) return free
  if (left.taskCap !== right.taskCap) return left.taskCap < right.taskCap ? -1 : 1
  return (
    compareBytes(left.lot ?? '', right.lot ?? '') || compareBytes(left.offer.site, right.offer.site)
  )
}
