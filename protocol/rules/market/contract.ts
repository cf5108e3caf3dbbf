// Rules for a contract between a home and a host, for one job. Its tasks run in tranches, each paid
// by one hold. The home commits only as many tasks as keep the host's slots busy. The rest can go
// wherever a slot opens first.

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
import type { Bid } from './bid.ts'

/** A tree with the size of its files. */
export const inputTreeShape = record({
  tree: hash(),
  bytes: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
})
export type InputTree = Shaped<typeof inputTreeShape>

/** The document of a tranche. The hold has its hash, with a salt. */
export const trancheDocumentShape = record({
  salt: hex({ bytes: 16 }),
  tasks: text({ bytesMax: 65_536 }),
  /** The inputs of its tasks; absent: those that the job names. */
  inputs: optional(inputTreeShape),
})
export type TrancheDocument = Shaped<typeof trancheDocumentShape>

export function trancheCommitment(document: TrancheDocument): Hash {
  return sha256Hex('gridnode/v1/tranche\n', encode(unshape(document)))
}

/** The document of a tranche, from the record of either site. */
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

/** [CONTRACT-2] The tasks of a document; undefined when the hold has another hash or number. */
export function trancheTasks(
  document: TrancheDocument,
  committed: { readonly doc: Hash; readonly tasks: number },
): Ranges | undefined {
  if (trancheCommitment(document) !== committed.doc) return undefined
  const tasks = parseRanges(document.tasks, { last: limits.taskNumberMax })
  if (!tasks || rangesSize(tasks) !== committed.tasks) return undefined
  return rangesSize(tasks) <= limits.tasksPerTranche ? tasks : undefined
}

/** The terms that the home offers. */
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

/** A bid, as the host remembers it until it expires or becomes a contract. */
export interface OpenBid {
  readonly auction: string
  readonly home: SiteName
  readonly noteHash: Hash
  readonly bid: Bid
  readonly cores: number
  readonly memoryMib: number
  readonly walltimeSeconds: number
  /** Graphics processors of a task; absent: none. */
  readonly gpus?: number
  /** The scheduler's queue that the price is for; absent: the usual ones. */
  readonly queue?: string
  /** The row of the price list that the host's own program chose; absent: none. */
  readonly row?: string
  /** The local account for the job, and its owner. */
  readonly account?: ChosenAccount
  readonly expiresEpochMs: number
}

/** [CONTRACT-1] Why a host does not agree to an offered contract; undefined: it must. */
export function disagreement(
  terms: ContractOffer,
  openBid: OpenBid | undefined,
  nowEpochMs: number,
): string | undefined {
  if (!openBid || openBid.noteHash !== terms.bid) return 'no such bid is open'
  if (openBid.expiresEpochMs <= nowEpochMs) return 'the bid has expired'
  const same =
    terms.tariff === openBid.bid.tariff &&
    terms.cores === openBid.cores &&
    terms.factor_permille === openBid.bid.factor_permille &&
    terms.memory_mib === openBid.memoryMib &&
    terms.walltime_s === openBid.walltimeSeconds
  return same ? undefined : 'the terms are not those of the bid'
}

export interface ContractRoom {
  readonly slots: number
  readonly queueSlots: number
}

/** [CONTRACT-5] The most open tasks of a contract: as many as were bid, and a few more. */
export function tasksCommittedMax({ slots, queueSlots }: ContractRoom): number {
  const room = slots + queueSlots
  return room + Math.ceil(room / 2)
}

export interface Ran {
  readonly tasks: number
  readonly ms: number
}

const placeMs = 10_000

/**
 * [CONTRACT-7] How many brief tasks share one slot: as many as take ten seconds, by those that have
 * run, and at most `most`.
 */
export function tasksPerPlace({ tasks, ms }: Ran, most: number): number {
  if (tasks === 0) return 1
  return Math.max(1, Math.min(most, Math.floor((placeMs * tasks) / Math.max(1, ms))))
}

/**
 * How many more tasks to commit to a host now; `outstanding` ones are there already. With plenty of
 * work, a few tasks beyond the slots hide the round trip. When little is left they would only keep
 * tasks from slots elsewhere. So then there are none, unless the tasks are so `brief` that the
 * round trip would cost more.
 */
export function tasksToCommit(options: {
  readonly waiting: number
  readonly outstanding: number
  readonly room: ContractRoom
  readonly slotsElsewhere: number
  readonly brief?: boolean
  readonly perPlace?: number
}): number {
  const { waiting, outstanding, room, slotsElsewhere, brief = false, perPlace = 1 } = options
  const slots = room.slots + room.queueSlots
  const plenty = waiting > 2 * (slots + slotsElsewhere)
  const stub = plenty || brief
  const target = stub ? tasksCommittedMax(room) * perPlace : slots
  const missing = target - outstanding
  // In batches, because a hold costs four statements for any number of tasks.
  const batch = stub ? Math.min(waiting, Math.max(1, Math.floor((slots * perPlace) / 4))) : 1
  return missing >= batch ? Math.min(waiting, missing, limits.tasksPerTranche) : 0
}
