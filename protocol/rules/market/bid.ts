// Decides a host's answer to a call: a firm bid, or a refusal with its reason. The host reserves
// what it bids until the bid expires. Its prices are those of its tariff times one factor.
//
// Reasons to refuse, in order of precedence: scheduler_unknown [BID-1], cores [BID-2], memory
// [BID-3], ability, nodes, gpus and licences (needs.ts), walltime [BID-4], account
// [ACCOUNT-1], credit [BID-5], draining [BID-6], too_many_bids [BID-7], spool [BID-8], busy
// [BID-9]. machine/host/bids.ts comes first, with what only the node knows: a home that it deals
// with no more, or no posted prices (both draining). `gridnode why` prints reason and detail.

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
  record,
  shaped,
  siteName,
  text,
  union,
  unshape,
  type Shaped,
} from '../../base/shape.ts'
import { formatBytes, formatDuration } from '../../base/units.ts'
import { lackOf, misfitOf, type Holdings } from '../jobs/needs.ts'
import type { Announcement } from './announce.ts'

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
  'busy',
  'scheduler_unknown',
] as const

export type BidRefusalReason = (typeof refusalReasons)[number]

const head = { fed: hash(), auction: hex({ bytes: 8 }), host: siteName() }
export const answerShape = union('kind', {
  bid: record({
    kind: literal('bid'),
    ...head,
    /** Tasks that can start at once. Their slots are reserved until the bid expires. */
    slots: integer({ min: 0, max: limits.tasksPerJob }),
    /** Further tasks that may wait in the host's queue. */
    queue_slots: integer({ min: 0, max: limits.tasksPerJob }),
    tariff: hash(),
    factor_permille: integer({ min: 1, max: 1_000_000 }),
    speed_permille: integer({ min: 1, max: 1_000_000 }),
    /** [BID-11] The estimated wait for a queue slot. */
    queue_seconds: integer({ min: 0, max: 10 ** 9 }),
    valid_seconds: integer({ min: 1, max: 86_400 }),
  }),
  refusal: record({
    kind: literal('refusal'),
    ...head,
    reason: oneOf(...refusalReasons),
    detail: text({ bytesMax: 512 }),
  }),
})

/** Waiting tasks may need so many times the host's cores. */
const machinesWaitingMax = 16

export type BidResponse = Shaped<typeof answerShape>
export type Bid = Extract<BidResponse, { kind: 'bid' }>

export function sealBidAnswer(answer: BidResponse, signer: Signer): string {
  return seal(answer.kind, unshape(answer), signer).note
}

/** [BID-10] An answer counts only from the site that signed it. */
export function readBidAnswer(
  note: string,
  expected: { federation: FederationId; from: SiteName; verifier: Verifier },
): Outcome<BidResponse, { reason: 'malformed'; detail: string }> {
  const sealed = parseSealed(note, { bytesMax: limits.statementBytes })
  if (!sealed.ok) return sealed
  const decoded = shaped(answerShape, sealed.value.body)
  if (!decoded.ok) return decoded
  const answer = decoded.value
  const wrong =
    sealed.value.kind !== answer.kind ||
    answer.fed !== expected.federation ||
    answer.host !== expected.from ||
    !verifySealed(sealed.value, expected.verifier)
  return wrong
    ? refuse({ reason: 'malformed', detail: `not a bid of ${expected.from}` })
    : ok(answer)
}

/** What a host considers when it is called. Reserved = open bids and open contracts. */
export interface HostState extends Holdings {
  readonly coresFree: number
  readonly coresReserved: number
  readonly memoryMibTotal: number
  readonly memoryMibFree: number
  readonly memoryMibReserved: number
  /** Graphics processors that are neither used nor promised. */
  readonly gpusLeft: number
  readonly walltimeSecondsMax: number
  /** The cores that tasks in the queue may need, beyond free ones. */
  readonly queueCores: number
  /** [ACCOUNT-1] Why the owner has no account here; undefined: there is one, or none is needed. */
  readonly noAccount?: string
  readonly bidsOpen: number
  /** How many of the open bids are to this home. */
  readonly bidsOpenToHome: number
  /** [GUEST-1] Why a task with this walltime cannot run now, by the hours for guests. */
  readonly outOfHours?: string
  /** [GUEST-2] So soon such a task has to start; absent: at any time. */
  readonly startWithinSeconds?: number
  readonly draining: boolean
  /** How many more tasks the scheduler takes now; undefined: no limit is known. */
  readonly tasksTaken?: number
  readonly spoolBytesFree: number
  /** How many such tasks the home may owe us, beside those that we have bid for already. */
  readonly tasksAffordable: number
  readonly creditDetail: string
  /** When such a task would start at the latest, by the walltimes of what runs and waits. */
  readonly secondsUntilStart: number
}

export interface BidRoom {
  readonly slots: number
  readonly queueSlots: number
  readonly queueSeconds: number
}

/** Decides how many tasks the host bids for, or the first reason to refuse. */
export function considerAnnouncement(
  call: Announcement,
  host: HostState,
): Outcome<BidRoom, { reason: BidRefusalReason; detail: string }> {
  const no = (
    reason: BidRefusalReason,
    detail: string,
  ): Outcome<never, { reason: BidRefusalReason; detail: string }> => refuse({ reason, detail })
  const lack = lackOf(call, host)
  if (!lack.ok) return lack
  if (call.walltime_seconds > host.walltimeSecondsMax) {
    const [wanted, most] = [call.walltime_seconds, host.walltimeSecondsMax].map(formatDuration)
    return no('walltime', `a task wants ${wanted}, at most ${most} here`)
  }
  const misfit = misfitOf(call, host)
  if (!misfit.ok) return misfit
  if (host.outOfHours !== undefined) return no('walltime', host.outOfHours)
  if (host.noAccount !== undefined) return no('account', host.noAccount)
  if (host.tasksAffordable < 1) return no('credit', host.creditDetail)
  if (host.draining) return no('draining', 'the site takes no new work')
  const full =
    host.bidsOpen >= limits.bidsOpenPerHost || host.bidsOpenToHome >= limits.bidsOpenPerHome
  if (full) return no('too_many_bids', `${host.bidsOpen} bids are open; ask again later`)
  // A job without inputs needs some space, too: for its script and its output.
  if (call.inputs_bytes >= host.spoolBytesFree) {
    const [wanted, left] = [call.inputs_bytes, host.spoolBytesFree].map(formatBytes)
    return no('spool', `the inputs take ${wanted}, the spool has ${left} left`)
  }
  if (host.tasksTaken === 0) {
    return no('busy', 'its scheduler takes no more tasks at present')
  }
  const room = roomFor(call, host)
  if (room.slots === 0 && room.queueSlots === 0) {
    const wait = formatDuration(host.secondsUntilStart)
    // Free cores may be promised already, by open bids and to tasks that will come.
    const left = Math.max(0, host.coresFree - host.coresReserved)
    return no(
      'busy',
      `no room; ${left} of ${host.coresTotal} cores free and not promised, ` +
        `one more would start within ${wait}`,
    )
  }
  return ok(room)
}

/**
 * [BID-9] Whether a task may wait here. Each task must have a place in some queue, or narrower ones
 * would always go first. A task of an array waits where nothing else does, however wide it is; a
 * single task waits behind others.
 */
function mayWait({ tasks }: Announcement, host: HostState): boolean {
  const waiting = host.coresReserved - host.coresFree
  const most = tasks === 1 ? machinesWaitingMax * host.coresTotal : 0
  return host.queueCores > 0 && waiting <= most
}

function roomFor(call: Announcement, host: HostState): BidRoom {
  const coresLeft = host.coresFree - host.coresReserved
  const memoryLeft = host.memoryMibFree - host.memoryMibReserved
  const byCores = Math.floor(coresLeft / call.cores)
  const byMemory = Math.floor(memoryLeft / call.memory_mib)
  // The host reserves no more than the home could pay for.
  const tasks = Math.min(call.tasks, host.tasksAffordable, host.tasksTaken ?? call.tasks)
  const gpus = call.needs?.gpus ?? 0
  const byGpus = gpus === 0 ? tasks : Math.floor(host.gpusLeft / gpus)
  // [BID-12] A task that delays none of the waiting ones may run before them.
  const between = host.secondsUntilStart === 0 && gpus === 0 ? 1 : 0
  const slots = Math.max(between, Math.min(byCores, byMemory, byGpus, tasks))
  // Reservations beyond the free cores already wait, and use up room in the queue.
  const queueLeft = host.queueCores + Math.min(0, coresLeft)
  const first = slots === 0 && mayWait(call, host) ? 1 : 0
  const queued = Math.max(first, Math.floor(queueLeft / call.cores))
  const inTime = startingInTime(call, host)
  const queueSlots = Math.max(0, Math.min(queued, tasks - slots, inTime))
  return { slots, queueSlots, queueSeconds: host.secondsUntilStart }
}

/** [GUEST-2] How many tasks of the queue can start in time, if each takes its whole walltime. */
function startingInTime(call: Announcement, host: HostState): number {
  const { startWithinSeconds = Infinity, secondsUntilStart, coresTotal } = host
  const left = startWithinSeconds - secondsUntilStart
  if (left < 0) return 0
  const waves = 1 + Math.floor(left / call.walltime_seconds)
  return waves * Math.max(1, Math.floor(coresTotal / call.cores))
}
