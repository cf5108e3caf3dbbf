// Defines the call for bids that a home sends, and decides which sites are eligible for a job. A
// call contains only what a host needs in order to bid. Ineligible sites receive no call, and the
// reason is recorded.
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
  openRecord,
  optional,
  record,
  shaped,
  siteName,
  text,
  unshape,
  type Shaped,
} from '../../base/shape.ts'
import { formatCredits, formatDuration, type Microcredits } from '../../base/units.ts'
import { missingContainerProgram } from '../jobs/container-program.ts'
import { weekTime } from '../jobs/hours.ts'
import type { JobDocument } from '../jobs/job.ts'
import {
  checkResourceCombination,
  checkResources,
  needsOf,
  needsShape,
  type ResourceRefusal,
} from '../jobs/needs.ts'
import type { PlatformMismatch } from '../jobs/platform/site-platform.ts'
import { valuesNamed, type Attributes, type Requirement } from '../jobs/requirements.ts'
import { noRecordText, recordGapOf } from './host-gaps.ts'
import { isBuyerOnly, offerResources, type ClusterOffer } from './offer.ts'
import { bytesPerTaskOf, zoneOf, type PricedTask } from './prices.ts'
import { protocolField, statedProtocol } from './protocol-number.ts'

/** The latest start that a call may name, in the year 2255. */
export const startMsMax = 9 * 10 ** 12

/** [PROTOCOL-2] These fields are the same under every protocol number. */
const headerFields = {
  protocol: protocolField,
  fed: hash(),
  /** The auction id: 16 hex digits, unique at the home. */
  auction: hex({ bytes: 8 }),
  home: siteName(),
}
const headerShape = openRecord(headerFields)

export const announcementShape = openRecord({
  ...headerFields,
  protocol: integer({ min: 1, max: 1_000_000 }),
  tasks: integer({ min: 1, max: limits.tasksPerJob }),
  cores: integer({ min: 1, max: 65_536 }),
  memory_mib: integer({ min: 1, max: 2 ** 32 }),
  walltime_seconds: integer({ min: 1, max: 366 * 86_400 }),
  inputs_bytes: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  /** [PRICE-9] The size of the sources that these tasks need. Present if the job has `data`. */
  data_bytes: optional(integer({ min: 0, max: Number.MAX_SAFE_INTEGER })),
  /** Requirements other than cores, memory and time. Default: none. */
  needs: optional(needsShape),
  /** The job's owner. Present if a called site runs tasks under per-user accounts. */
  owner: optional(
    record({
      user: text({ bytesMax: 64, pattern: /^[A-Za-z0-9._-]{1,64}$/ }),
      project: text({ bytesMax: 63, pattern: /^[A-Za-z0-9._@-]{0,63}$/ }),
    }),
  ),
  /** The allocation that would pay. Default: the home's credit at the host. */
  grant: optional(hash()),
  /** [RENT-1] All tasks start at this time. It needs the ability `rentals`. */
  start_ms: optional(integer({ min: 1, max: startMsMax })),
  /** [SPARE-1] The tasks may be interrupted. */
  interruptible: optional(integer({ min: 1, max: 1 })),
  /** [PRICE-10] The GPU model that the job requires. */
  gpu_model: optional(text({ bytesMax: 64, pattern: /^[A-Za-z0-9_. -]{1,64}$/ })),
  /** How long the home collects bids after sending the call. */
  window_ms: integer({ min: 1, max: 600_000 }),
})

export type Announcement = Shaped<typeof announcementShape>

/** An authentic call of a home with another protocol number. */
export type ForeignCall = Shaped<typeof headerShape> & { readonly isForeign: true }

/** Extracts the inputs of a price lookup from a call. */
export function calledTask(call: Announcement): PricedTask & { readonly home: SiteName } {
  return {
    home: call.home,
    cores: call.cores,
    memoryMib: call.memory_mib,
    walltimeSeconds: call.walltime_seconds,
    gpus: call.needs?.gpus ?? 0,
    ...(call.gpu_model !== undefined && { gpuModel: call.gpu_model }),
    ...bytesPerTaskOf(call.inputs_bytes + (call.data_bytes ?? 0), call.tasks),
    ...(call.interruptible === 1 && { interruptible: true }),
    ...(call.start_ms !== undefined && { startEpochMs: call.start_ms }),
  }
}

export function sealAnnouncement(announcement: Announcement, signer: Signer): string {
  return seal('announce', unshape(announcement), signer).note
}

/**
 * [ANNOUNCE-10] Parses and verifies a call, which is accepted only from the member that signed it.
 */
export function readAnnouncement(
  note: string,
  expected: { federation: FederationId; from: SiteName; verifier: Verifier; protocol: number },
): Outcome<Announcement | ForeignCall, { reason: 'malformed'; detail: string }> {
  const sealed = parseSealed(note, { bytesMax: limits.statementBytes })
  if (!sealed.ok) return sealed
  const header = shaped(headerShape, sealed.value.body)
  if (!header.ok) return header
  const decoded =
    statedProtocol(header.value) === expected.protocol
      ? shaped(announcementShape, sealed.value.body)
      : ok({ ...header.value, isForeign: true as const })
  if (!decoded.ok) return decoded
  const isInvalid =
    sealed.value.kind !== 'announce' ||
    decoded.value.fed !== expected.federation ||
    decoded.value.home !== expected.from ||
    !verifySealed(sealed.value, expected.verifier)
  if (isInvalid) {
    return refuse({
      reason: 'malformed',
      detail: `not a valid call for bids from ${expected.from}`,
    })
  }
  return ok(decoded.value)
}

/** Why a site is ineligible, in order of precedence. The first reason that applies is shown. */
export type IneligibleReason =
  | 'placement'
  | 'unreachable'
  | 'draining'
  | ResourceRefusal['reason']
  | 'walltime'
  | 'requirements'
  | 'credit'
  | 'budget'
  | 'not_shortlisted'
  | 'frozen'
  | 'account'
  | 'unapproved'
  | 'gave_back'
  | 'declined'
  | 'failing'

export interface Ineligibility {
  readonly reason: IneligibleReason
  readonly detail: string
}

export const unapprovedSite: Ineligibility = {
  reason: 'unapproved',
  detail: "the home's administrator has not approved the site",
}

/** The home's information about a site when it selects the recipients of a call. */
export interface Candidate {
  readonly offer: ClusterOffer
  readonly own: boolean
  readonly up: boolean
  /** Why the site is not connected, if more is known. */
  readonly whyDown?: string | undefined
  /** Why no contract is currently possible with the site, although it is connected. */
  readonly apart?: string | undefined
  /** Maximum cost of one task at the site's current prices; 0 at the home. */
  readonly taskCap: Microcredits
  /** The attributes that expressions can read. */
  readonly attributes: Attributes
  /** [PLATFORM-5] Why the job cannot run on the site's platform. */
  readonly mismatch?: PlatformMismatch | undefined
  /** The value of the job's `rank` expression, where higher is better; 0 if it has none. */
  readonly rank: bigint
  /** [ACCOUNT-2] Whether the local export rules allow the owner's jobs to run at the site. */
  readonly mayGo: boolean
  /** [STANDING-1] Whether the home's administrator has yet to approve the site. */
  readonly isUnapproved?: boolean
  /** Remaining credit at the site; undefined for the home itself. */
  readonly creditLeft: Microcredits | undefined
  /** [PLACE-3] Estimated time to fetch the job's missing inputs. Defaults to 0. */
  readonly transferSeconds?: number | undefined
  /** Random tiebreaker for the shortlist, drawn for each round of each job. */
  readonly lot?: string
}

/** Returns why the site is ineligible for the job, or undefined if it is eligible. */
export function ineligibilityOf(
  job: JobDocument,
  requirement: Requirement | undefined,
  budgetLeft: Microcredits,
  candidate: Candidate,
): Ineligibility | undefined {
  const { offer, own } = candidate
  const listed = job.sites.length === 0 || job.sites.includes(offer.site)
  if (!listed) return { reason: 'placement', detail: `the job allows only ${job.sites.join(', ')}` }
  if (job.place === 'home' && !own)
    return { reason: 'placement', detail: 'the job must run at its home' }
  if (job.place === 'remote' && own)
    return { reason: 'placement', detail: 'excluded by --sites remote' }
  if (isBuyerOnly(offer)) {
    return { reason: 'placement', detail: 'the site has no scheduler and only submits jobs' }
  }
  if (!candidate.mayGo) {
    return {
      reason: 'account',
      detail: "the home's export rules do not allow this user's jobs at the site",
    }
  }
  if (candidate.isUnapproved) return unapprovedSite
  if (!candidate.up)
    return { reason: 'unreachable', detail: candidate.whyDown ?? 'no connection to the site' }
  if (candidate.apart !== undefined) return { reason: 'unreachable', detail: candidate.apart }
  // [ANNOUNCE-17] A site that accepts no new tasks offers zero cores per task.
  if (offer.cores_per_task_max === 0) {
    return { reason: 'draining', detail: closedText(offer) }
  }
  return (
    excessOf(job, offer, own) ??
    unmetRequirement(job, requirement, candidate) ??
    unaffordable(budgetLeft, candidate)
  )
}

/** Returns why a task does not fit the site, even if that is idle. */
export function excessOf(
  job: JobDocument,
  offer: Candidate['offer'],
  own: boolean,
): Ineligibility | undefined {
  const { cores, memory_mib, walltime_seconds } = job
  const [task, has] = [{ cores, memory_mib, needs: needsOf(job, own) }, offerResources(offer)]
  const resources = checkResources(task, has)
  if (!resources.ok) return resources.refusal
  if (job.walltime_seconds > offer.walltime_seconds_max) {
    const requested = formatDuration(job.walltime_seconds)
    const max = formatDuration(offer.walltime_seconds_max)
    return {
      reason: 'walltime',
      detail: `a task requests ${requested}, but the site allows at most ${max}`,
    }
  }
  const combination = checkResourceCombination({ ...task, walltime_seconds }, has)
  return combination.ok ? undefined : combination.refusal
}

/** Checks the job's requirement expression and platform, whatever the state of the site. */
export function unmetRequirement(
  job: JobDocument,
  requirement: Requirement | undefined,
  candidate: Candidate,
): Ineligibility | undefined {
  const met = requirement === undefined ? ok(true) : requirement(candidate.attributes)
  if (!met.ok) return { reason: 'requirements', detail: met.refusal.detail }
  if (!met.value) {
    const program = missingContainerProgram(job.requirements, candidate.attributes)
    if (program !== undefined) {
      return { reason: 'requirements', detail: `tasks at the site cannot run ${program}` }
    }
    const stated = job.requirements
    const values = valuesNamed(stated, candidate.attributes)
    const here = values === '' ? '' : `; ${values}`
    return { reason: 'requirements', detail: `requirement not met: ${stated}${here}` }
  }
  const { offer, own, mismatch } = candidate
  if (recordGapOf(job, offer, own)) {
    return { reason: 'requirements', detail: `the site ${noRecordText}` }
  }
  return mismatch && { reason: 'requirements', detail: mismatch.detail }
}

/** [GUEST-4] Explains why a site is closed, which may be because of its guest hours. */
function closedText({ at, guests, prices }: ClusterOffer): string {
  if (!guests || guests.from_ms <= at) return 'the site is not accepting new tasks'
  const { day, time } = weekTime(guests.from_ms, zoneOf(prices ?? { offset_minutes: 0 }))
  return `the site accepts guest jobs from ${day} ${time} (site time)`
}

function unaffordable(budgetLeft: Microcredits, candidate: Candidate): Ineligibility | undefined {
  const { taskCap, creditLeft } = candidate
  if (creditLeft !== undefined && creditLeft < taskCap) {
    const detail =
      `one task may cost ${formatCredits(taskCap)}, but only ${formatCredits(creditLeft)} of ` +
      'credit is available at the site'
    return { reason: 'credit', detail }
  }
  if (taskCap > budgetLeft) {
    const detail =
      `one task may cost ${formatCredits(taskCap)}, but the budget has ` +
      `${formatCredits(budgetLeft)} left`
    return { reason: 'budget', detail }
  }
  return undefined
}

/**
 * [ANNOUNCE-11] Sorts the best candidates first: by rank, free cores, price and transfer time,
 * tiebreaker and name.
 */
export function compareCandidates(
  left: Candidate,
  right: Candidate,
  job?: Pick<JobDocument, 'policy' | 'walltime_seconds'>,
): number {
  if (left.rank !== right.rank) return left.rank > right.rank ? -1 : 1
  const free = Number(right.offer.cores_free > 0) - Number(left.offer.cores_free > 0)
  if (free !== 0) return free
  // [PLACE-3] The policy weighs the transfer against the price, as it does for bids.
  const later = (left.transferSeconds ?? 0) - (right.transferSeconds ?? 0)
  if (job?.policy === 'soonest' && later !== 0) return later
  const cost = ({ taskCap, transferSeconds = 0 }: Candidate): bigint =>
    job?.policy === 'balanced' && later !== 0
      ? (taskCap + 1n) * BigInt(job.walltime_seconds + transferSeconds + 1)
      : taskCap
  if (cost(left) !== cost(right)) return cost(left) < cost(right) ? -1 : 1
  if (later !== 0) return later
  return (
    compareBytes(left.lot ?? '', right.lot ?? '') || compareBytes(left.offer.site, right.offer.site)
  )
}
