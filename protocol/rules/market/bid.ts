// Decides a host's response to a call: a binding bid, or a refusal with a reason. The host reserves
// the capacity until the bid expires. The prices are those of its tariff times one factor.
//
// Refusal reasons, in order of precedence: scheduler_unknown [BID-1], cores [BID-2], memory
// [BID-3], ability, nodes, gpus and `licences` (needs.ts), walltime [BID-4], account [ACCOUNT-1],
// credit [BID-5], draining [BID-6], too_many_bids [BID-7], spool [BID-8], busy [BID-9].
// machine/host/bids.ts first checks the daemon's state: a home that it no longer serves, or no
// posted prices (both draining). `gridnode why` prints the reason and detail.

import { parseSealed, seal, verifySealed } from '../../base/envelope.ts'
import type { FederationId, SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { Signer, Verifier } from '../../base/note.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import {
  hash,
  hex,
  integer,
  literal,
  oneOf,
  openRecord,
  optional,
  shaped,
  siteName,
  text,
  union,
  unshape,
  type Shaped,
} from '../../base/shape.ts'
import { formatBytes, formatDuration } from '../../base/units.ts'
import { checkResourceCombination, checkResources, type SiteResources } from '../jobs/needs.ts'
import { allocatedShape, tasksIn, type Allocated } from './allocation-unit.ts'
import type { Announcement } from './announce.ts'
import { unknownWaitSeconds } from './queue-wait.ts'

const refusalReasons = [
  'cores',
  'memory',
  'ability',
  'nodes',
  'gpus',
  'licences',
  'walltime',
  'credit',
  'draining',
  'too_many_bids',
  'spool',
  'account',
  'unapproved',
  'busy',
  'scheduler_unknown',
] as const

export type BidRefusalReason = (typeof refusalReasons)[number]

const head = { fed: hash(), auction: hex({ bytes: 8 }), host: siteName() }
/**
 * [RENT-1] Only in response to a call with `start_ms`: the next whole minute at which the host has
 * more capacity or another price.
 */
const nextStart = { next_ms: optional(integer({ min: 1, max: Number.MAX_SAFE_INTEGER })) }
export const bidResponseShape = union('kind', {
  bid: openRecord({
    kind: literal('bid'),
    ...head,
    /**
     * Number of tasks that can start immediately. Their slots are reserved until the bid expires.
     */
    slots: integer({ min: 0, max: limits.tasksPerJob }),
    /** Number of additional tasks that may wait in the host's queue. */
    queue_slots: integer({ min: 0, max: limits.tasksPerJob }),
    tariff: hash(),
    factor_permille: integer({ min: 1, max: 1_000_000 }),
    speed_permille: integer({ min: 1, max: 1_000_000 }),
    /** [BID-11] The estimated wait for a queue slot. [BID-16] Absent if the host has no estimate. */
    queue_seconds: optional(integer({ min: 0, max: 10 ** 9 })),
    valid_seconds: integer({ min: 1, max: 86_400 }),
    ...nextStart,
    /** [RENT-12] Only for a rental: the home's limit, if it is why there are fewer slots. */
    limit: optional(text({ bytesMax: 512 })),
    /** [SPARE-2] Only in response to an `interruptible` call: the host may interrupt the tasks. */
    notice_s: optional(integer({ min: 1, max: 86_400 })),
    /** [UNIT-2] Present if the tasks get more cores than they request. */
    allocated: optional(allocatedShape),
  }),
  refusal: openRecord({
    kind: literal('refusal'),
    ...head,
    reason: oneOf(...refusalReasons),
    detail: text({ bytesMax: 512 }),
    /** [BID-15] 1, with `ability`: the scheduler rejects this request, but may accept a larger one. */
    rejected: optional(integer({ min: 1, max: 1 })),
    ...nextStart,
  }),
})

/** Limit on the cores of waiting tasks, as a multiple of the host's total cores. */
const backlogFactorMax = 16

type SentResponse = Shaped<typeof bidResponseShape>
/** A wait without an estimate is `unknownWaitSeconds`, so that it ranks last. */
export type Bid = Extract<SentResponse, { kind: 'bid' }> & { readonly queue_seconds: number }
export type BidResponse = Bid | Extract<SentResponse, { kind: 'refusal' }>

export function sealBidResponse(response: BidResponse, signer: Signer): string {
  const isUnknown = response.kind === 'bid' && response.queue_seconds >= unknownWaitSeconds
  const sent = isUnknown ? { ...response, queue_seconds: undefined } : response
  return seal(response.kind, unshape(sent), signer).note
}

/** [BID-10] Parses and verifies a response, which is accepted only from the site that signed it. */
export function readBidResponse(
  note: string,
  expected: { federation: FederationId; from: SiteName; verifier: Verifier },
): Outcome<BidResponse, { reason: 'malformed'; detail: string }> {
  const sealed = parseSealed(note, { bytesMax: limits.statementBytes })
  if (!sealed.ok) return sealed
  const decoded = shaped(bidResponseShape, sealed.value.body)
  if (!decoded.ok) return decoded
  const response = decoded.value
  const isInvalid =
    sealed.value.kind !== response.kind ||
    response.fed !== expected.federation ||
    response.host !== expected.from ||
    !verifySealed(sealed.value, expected.verifier)
  return isInvalid
    ? refuse({ reason: 'malformed', detail: `not a valid bid from ${expected.from}` })
    : ok(response.kind === 'bid' ? { queue_seconds: unknownWaitSeconds, ...response } : response)
}

/** The host state that determines a bid. Reserved amounts cover open bids and open contracts. */
export interface HostState extends SiteResources {
  readonly coresFree: number
  readonly coresReserved: number
  /** [UNIT-1] Absent if the tasks get the cores that they request. */
  readonly allocated?: Allocated | undefined
  readonly memoryMibTotal: number
  readonly memoryMibFree: number
  readonly memoryMibReserved: number
  /** GPUs that are neither in use nor reserved. */
  readonly gpusLeft: number
  readonly walltimeSecondsMax: number
  /** Cores that queued tasks may request in addition to the free ones. */
  readonly queueCores: number
  /** [ACCOUNT-1] Why the owner has no local account; absent if it has one or none is required. */
  readonly noAccount?: string
  readonly bidsOpen: number
  /** Number of open bids to this home. */
  readonly bidsOpenToHome: number
  /** [GUEST-1] Why the guest hours do not currently allow a task with this walltime. */
  readonly outOfHours?: string
  /** [GUEST-2] Time within which such a task must start; absent if unlimited. */
  readonly startWithinSeconds?: number
  readonly draining: boolean
  /** Number of additional tasks that the scheduler accepts now; absent if no limit is known. */
  readonly tasksTaken?: number
  readonly spoolBytesFree: number
  /** Number of such tasks that the home's credit covers, after existing bids. */
  readonly tasksAffordable: number
  readonly creditDetail: string
  /** [BID-11] Latest start of such a task, or `unknownWaitSeconds`. */
  readonly secondsUntilStart: number
  /** [BID-16] The scheduler would not start such a task now, even on idle cores. */
  readonly mustWait?: true
  /** [RENT-3] Tasks whose whole walltime passes beside the bookings; absent without bookings. */
  readonly tasksBesideBookings?: number | undefined
  /** [BID-12] Tasks that can run now without delaying a queued one. Defaults to one. */
  readonly tasksBackfilled?: number | undefined
  /** If absent, the calling home is the only one. */
  readonly share?: QueueShare
}

/** [BID-13] The part of the host's queue that the calling home uses. */
export interface QueueShare {
  readonly coresWaiting: number
  /** Number of homes with waiting tasks, including the caller. */
  readonly homes: number
  readonly isExceeded: boolean
  /** Set for the host's own jobs, whose depth is not reduced by guests. */
  readonly isOwn?: boolean
}

export interface BidCapacity {
  readonly slots: number
  readonly queueSlots: number
  readonly queueSeconds: number
  /** For a rental: `next_ms` and `limit` of the bid. */
  readonly nextMs?: number
  readonly limit?: string
}

export interface CallRefusal {
  readonly reason: BidRefusalReason
  readonly detail: string
  readonly nextMs?: number
  readonly rejected?: 1
}

/** [BID-15] */
export function rejectionRefusal(words: string): CallRefusal {
  return { reason: 'ability', rejected: 1, detail: `rejected: ${words}` }
}

/** Returns how many tasks the host bids for, or the first reason to refuse. */
export function considerAnnouncement(
  call: Announcement,
  host: HostState,
): Outcome<BidCapacity, CallRefusal> {
  const checked = checkCall(call, host)
  if (!checked.ok) return checked
  const capacity = capacityFor(call, host)
  if (capacity.slots === 0 && capacity.queueSlots === 0) {
    const wait =
      host.secondsUntilStart < unknownWaitSeconds
        ? `another task would start within ${formatDuration(host.secondsUntilStart)}`
        : 'the wait is unknown'
    // Free cores may already be reserved for open bids and expected tasks.
    const left = Math.max(0, host.coresFree - host.coresReserved)
    return no(
      'busy',
      `no capacity; ${left} of ${host.coresTotal} cores are free and unreserved, and ${wait}`,
    )
  }
  return ok(capacity)
}

function no(reason: BidRefusalReason, detail: string): Outcome<never, CallRefusal> {
  return refuse({ reason, detail })
}

/** Checks everything except the free capacity. */
export function checkCall(call: Announcement, host: HostState): Outcome<undefined, CallRefusal> {
  const resources = checkResources(call, host)
  if (!resources.ok) return resources
  if (call.walltime_seconds > host.walltimeSecondsMax) {
    const [requested, max] = [call.walltime_seconds, host.walltimeSecondsMax].map(formatDuration)
    return no('walltime', `a task requests ${requested}, but the site allows at most ${max}`)
  }
  const combination = checkResourceCombination(call, host)
  if (!combination.ok) return combination
  if (host.outOfHours !== undefined) return no('walltime', host.outOfHours)
  if (host.noAccount !== undefined) return no('account', host.noAccount)
  if (host.tasksAffordable < 1) return no('credit', host.creditDetail)
  if (host.draining) return no('draining', 'the site is not accepting new tasks')
  const full =
    host.bidsOpen >= limits.bidsOpenPerHost || host.bidsOpenToHome >= limits.bidsOpenPerHome
  if (full) return no('too_many_bids', `too many open bids (${host.bidsOpen}); try again later`)
  if (host.spoolBytesFree === 0) return no('spool', 'the site has no usable disk space for jobs')
  if (call.inputs_bytes >= host.spoolBytesFree) {
    const [requested, left] = [call.inputs_bytes, host.spoolBytesFree].map(formatBytes)
    return no('spool', `the inputs require ${requested}, but the spool has ${left} available`)
  }
  if (host.tasksTaken === 0) {
    return no('busy', 'the scheduler is currently not accepting more tasks')
  }
  return ok(undefined)
}

/**
 * [BID-9] Checks whether a task may be queued beyond the host's queue slots. Every task must be able
 * to queue somewhere, or smaller tasks would starve it, and every home, or other homes would.
 */
function mayWait(host: HostState, { coresWaiting, homes, isOwn }: QueueShare): boolean {
  const waiting = host.coresReserved - host.coresFree
  const max = backlogFactorMax * host.coresTotal
  const fits = isOwn ? coresWaiting <= max : waiting <= max && coresWaiting * homes <= max
  return host.queueCores > 0 && (coresWaiting <= 0 || fits)
}

function capacityFor(call: Announcement, host: HostState): BidCapacity {
  const coresLeft = host.coresFree - host.coresReserved
  const memoryLeft = host.memoryMibFree - host.memoryMibReserved
  const size = { cores: call.cores, allocated: host.allocated }
  const perJob = host.allocated?.tasks ?? 1
  const byCores = tasksIn(size, coresLeft)
  const byMemory = Math.floor(memoryLeft / call.memory_mib)
  // The host reserves no more than the home can pay for.
  const tasks = Math.min(call.tasks, host.tasksAffordable, host.tasksTaken ?? call.tasks)
  const gpus = call.needs?.gpus ?? 0
  const byGpus = gpus === 0 ? tasks : Math.floor(host.gpusLeft / gpus)
  const beside = host.tasksBesideBookings ?? tasks
  // [BID-12] A task that delays no waiting task may be backfilled.
  const backfill =
    host.secondsUntilStart === 0 && gpus === 0 ? Math.max(perJob, host.tasksBackfilled ?? 0) : 0
  const idle = Math.max(
    Math.min(backfill, tasks),
    Math.min(byCores, byMemory, byGpus, tasks, beside),
  )
  const slots = host.mustWait ? 0 : idle
  // Reservations beyond the free cores are already waiting and use queue capacity.
  const { share = { coresWaiting: Math.max(0, -coresLeft), homes: 1, isExceeded: false } } = host
  const queueLeft = Math.max(
    host.queueCores + Math.min(0, coresLeft),
    host.queueCores / share.homes - share.coresWaiting,
  )
  const first = slots === 0 && mayWait(host, share) ? perJob : 0
  const queued = share.isExceeded ? 0 : Math.max(first, tasksIn(size, queueLeft))
  const inTime = startingInTime(call, host)
  const queueSlots = Math.max(0, Math.min(queued + idle - slots, tasks - slots, inTime))
  return { slots, queueSlots, queueSeconds: host.secondsUntilStart }
}

/** [GUEST-2] Counts the queued tasks that can start in time, if each uses its full walltime. */
function startingInTime(call: Announcement, host: HostState): number {
  const { startWithinSeconds = Infinity, secondsUntilStart, coresTotal, allocated } = host
  // After an unknown wait, the host returns the tasks that have not started in time.
  const left = startWithinSeconds - (secondsUntilStart < unknownWaitSeconds ? secondsUntilStart : 0)
  if (left < 0) return 0
  const waves = 1 + Math.floor(left / call.walltime_seconds)
  return waves * Math.max(1, tasksIn({ cores: call.cores, allocated }, coresTotal))
}
