// Rules for a contract between a home and a host for one job. Its tasks run in tranches, each paid
// for by one credit hold. The home commits only enough tasks to keep the host's slots busy, so the
// rest can be placed wherever a slot becomes free first.

import { sha256Hex } from '../../base/crypto.ts'
import { encode } from '../../base/encoding.ts'
import type { Hash, SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { formatRanges, parseRanges, rangesSize, type Ranges } from '../../base/ranges.ts'
import {
  hash,
  hex,
  integer,
  optional,
  record,
  text,
  unshape,
  type Shaped,
} from '../../base/shape.ts'
import type { JobDocument } from '../jobs/job.ts'
import type { Owner } from '../jobs/users/account-map.ts'
import type { ContractOffer } from '../ledger/statement.ts'
import type { Allocated } from './allocation-unit.ts'
import type { Bid } from './bid.ts'

/** A tree hash and the size of the tree's files. */
export const inputTreeShape = record({
  tree: hash(),
  bytes: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
})
export type InputTree = Shaped<typeof inputTreeShape>

/** The document of a tranche. The credit hold contains its salted hash. */
export const trancheDocumentShape = record({
  salt: hex({ bytes: 16 }),
  tasks: text({ bytesMax: 65_536 }),
  /** The inputs of its tasks. Default: the job's inputs. */
  inputs: optional(inputTreeShape),
})
type TrancheDocument = Shaped<typeof trancheDocumentShape>

export function trancheCommitment(document: TrancheDocument): Hash {
  return sha256Hex('gridnode/v1/tranche\n', encode(unshape(document)))
}

/** Builds the document of a tranche from the home's or the host's record. */
export function trancheDocument({
  salt,
  tasks,
  inputs,
}: {
  readonly salt: string
  readonly tasks: Ranges
  readonly inputs?: InputTree
}): TrancheDocument {
  return { salt, tasks: formatRanges(tasks), ...(inputs && { inputs }) }
}

/**
 * [CONTRACT-2] Returns a document's tasks, or undefined if the credit hold's hash or count differs.
 */
export function trancheTasks(
  document: TrancheDocument,
  committed: { readonly doc: Hash; readonly tasks: number },
): Ranges | undefined {
  if (trancheCommitment(document) !== committed.doc) return undefined
  const tasks = parseRanges(document.tasks, { last: limits.taskNumberMax })
  if (!tasks || rangesSize(tasks) !== committed.tasks) return undefined
  return rangesSize(tasks) <= limits.tasksPerTranche ? tasks : undefined
}

/** Builds the terms that the home offers. */
export function termsFor(options: {
  readonly job: JobDocument
  readonly jobSid: Hash
  readonly bid: Bid
  readonly bidNote: string
  readonly tasksMax: number
  readonly leaseSeconds: number
  readonly acceptSeconds: number
  readonly interimSeconds: number
  readonly exposurePermille: number
  readonly autoPermille: number
  readonly arbiter: SiteName | ''
}): ContractOffer {
  const { job, bid } = options
  return {
    side: 'offer',
    job: options.jobSid,
    auction: bid.auction,
    bid: sha256Hex(options.bidNote),
    tariff: bid.tariff,
    factor_permille: bid.factor_permille,
    cores: job.cores,
    memory_mib: job.memory_mib,
    walltime_s: job.walltime_seconds,
    lease_s: options.leaseSeconds,
    accept_s: options.acceptSeconds,
    tasks_max: options.tasksMax,
    interim_s: options.interimSeconds,
    exposure_permille: options.exposurePermille,
    auto_permille: options.autoPermille,
    arbiter: options.arbiter,
  }
}

export interface ChosenAccount {
  readonly name: string
  readonly owner: Owner
}

/** [PRICE-9] The size that a call announced, which its job must not exceed. */
export interface CalledSize {
  readonly tasks: number
  readonly inputsBytes: number
  readonly dataBytes: number
}

/** A bid, as the host stores it until it expires or becomes a contract. */
export interface OpenBid {
  readonly auction: string
  readonly home: SiteName
  readonly noteHash: Hash
  readonly bid: Bid
  readonly cores: number
  readonly memoryMib: number
  readonly walltimeSeconds: number
  /** [UNIT-1] Absent if the tasks get the cores that they request. */
  readonly allocated?: Allocated
  /** GPUs per task; absent if none. */
  readonly gpus?: number
  /** [PRICE-10] The GPU model of the call, if the price depends on it. */
  readonly gpuModel?: string
  /** The scheduler queue to which the price applies; absent for the default queues. */
  readonly queue?: string
  /** The price list row that the host's pricing program selected, if any. */
  readonly row?: string
  readonly called?: CalledSize
  /** [RENT-1] The start of a rental; absent for other jobs. */
  readonly startEpochMs?: number
  /** [RENT-7] Set if `queue` is dedicated to rentals, so that no reservation is needed. */
  readonly isDedicated?: true
  /** [SPARE-2] Present if the host may interrupt the tasks: the time from SIGTERM to SIGKILL. */
  readonly noticeSeconds?: number
  /** The local account for the job, and its owner. */
  readonly account?: ChosenAccount
  readonly expiresEpochMs: number
}

/** [CONTRACT-1] Returns why the host rejects a contract offer, or undefined if it must agree. */
export function disagreement(
  terms: ContractOffer,
  openBid: OpenBid | undefined,
  nowEpochMs: number,
): string | undefined {
  if (!openBid || openBid.noteHash !== terms.bid) return 'no matching open bid'
  if (openBid.expiresEpochMs <= nowEpochMs) return 'the bid has expired'
  const same =
    terms.tariff === openBid.bid.tariff &&
    terms.cores === openBid.cores &&
    terms.factor_permille === openBid.bid.factor_permille &&
    terms.memory_mib === openBid.memoryMib &&
    terms.walltime_s === openBid.walltimeSeconds
  return same ? undefined : 'the terms do not match the bid'
}

export interface ContractCapacity {
  readonly slots: number
  readonly queueSlots: number
}

/** [CONTRACT-5] Returns the maximum open tasks of a contract: the slots of the bid plus half. */
export function tasksCommittedMax({ slots, queueSlots }: ContractCapacity): number {
  const capacity = slots + queueSlots
  return capacity + Math.ceil(capacity / 2)
}

export interface Ran {
  readonly tasks: number
  readonly ms: number
}

const slotWorkMs = 10_000

/**
 * [CONTRACT-7] Returns how many short tasks share one slot: ten seconds of work, estimated from
 * completed tasks, and at most `max`.
 */
export function tasksPerSlot({ tasks, ms }: Ran, max: number): number {
  if (tasks === 0) return 1
  return Math.max(1, Math.min(max, Math.floor((slotWorkMs * tasks) / Math.max(1, ms))))
}

/**
 * [UNIT-5] Rounds `count` down to full scheduler jobs. The last tasks of a job and those for an idle
 * contract are committed regardless.
 */
export function inFullJobs(
  count: number,
  waiting: number,
  { allocated, outstanding }: { readonly allocated?: Allocated; readonly outstanding: number },
): number {
  const full = count - (count % (allocated?.tasks ?? 1))
  return count >= waiting || (full === 0 && outstanding === 0) ? count : full
}

/**
 * Returns how many more tasks to commit to a host that already has `outstanding` tasks. With plenty
 * of work left, a few tasks beyond the slots hide the round-trip latency. Near the end of a job
 * they would only withhold tasks from slots elsewhere, so none are added unless the tasks are so
 * short (`brief`) that the round trip would cost more.
 */
export function tasksToCommit(options: {
  readonly waiting: number
  readonly outstanding: number
  readonly room: ContractCapacity
  readonly slotsElsewhere: number
  readonly brief?: boolean
  readonly perPlace?: number
}): number {
  const {
    waiting,
    outstanding,
    room: capacity,
    slotsElsewhere,
    brief = false,
    perPlace = 1,
  } = options
  const slots = capacity.slots + capacity.queueSlots
  const plenty = waiting > 2 * (slots + slotsElsewhere)
  const prefetch = plenty || brief
  const target = prefetch ? tasksCommittedMax(capacity) * perPlace : slots
  const missing = target - outstanding
  // Commit in batches, because a hold costs four statements for any number of tasks.
  const batch = prefetch ? Math.min(waiting, Math.max(1, Math.floor((slots * perPlace) / 4))) : 1
  return missing >= batch ? Math.min(waiting, missing, limits.tasksPerTranche) : 0
}
