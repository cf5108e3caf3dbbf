// Verifies private documents against the commitments in a log (I13). A file has one per line:
//
//     {"kind":"job","note":"<the owner's signed job>"}             opens a contract's `job`
//     {"kind":"bid","note":"<the host's signed bid>"}              opens a contract's `bid`
//     {"kind":"tranche","salt":"<32 hex>","tasks":"1-16,20"}       opens a hold's `doc`
//     {"kind":"meter","reports":[<task report>…],"salt":"<32 hex>"} opens a usage's `meter`
//     {"count":2,"day":20254,"index":0,"kind":"digest","proof":[…],"record":{…},"root":"<64 hex>"}
//
// Invariants: a document matches a commitment only by its hash, and its content must agree with the
// statement's visible fields. Memory use depends on the documents, not on the log.

import { fromHex, sha256Hex } from '../../base/crypto.ts'
import { decode, encode, type Malformed } from '../../base/encoding.ts'
import type { Hash } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { leafHash, verifyInclusion } from '../../base/merkle.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import {
  hash as hashShape,
  hex,
  integer,
  list,
  record,
  shaped,
  text,
  union,
  unshape,
  type Shaped,
} from '../../base/shape.ts'
import { dayMs } from '../../base/units.ts'
import { jobNoteBytesMax, readJob, type JobDocument } from '../jobs/job.ts'
import {
  chargeable,
  meterCommitment,
  taskReportShape,
  type TaskReport,
  type UsageTotal,
} from '../jobs/run.ts'
import { digestRecordShape, formatDigestRecord, type DigestRecord } from '../ledger/digest.ts'
import type { ContractOffer, HoldFields, Statement, UsageFields } from '../ledger/statement.ts'
import { trancheCommitment, trancheDocumentShape, trancheTasks } from '../market/contract.ts'

const bidNoteBytesMax = 64 * 1024
const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
/** Maximum size of one line. A meter document has a report for each task of a tranche. */
export const documentBytesMax = 16 * 1024 * 1024

const privateDocumentShape = union('kind', {
  job: record({ note: text({ bytesMax: jobNoteBytesMax }) }),
  bid: record({ note: text({ bytesMax: bidNoteBytesMax }) }),
  tranche: trancheDocumentShape,
  meter: record({
    salt: hex({ bytes: 16 }),
    reports: list(taskReportShape, { max: limits.tasksPerTranche }),
  }),
  digest: record({
    day: count,
    count,
    index: count,
    record: digestRecordShape,
    proof: list(hex({ bytes: 32 }), { max: 53 }),
    root: hashShape(),
  }),
})
export type PrivateDocument = Shaped<typeof privateDocumentShape>

/** A parsed document with the hash by which statements refer to it. */
export interface ReadDocument {
  readonly kind: PrivateDocument['kind']
  readonly hash: Hash
  /** The latest time that it describes, if it has one. */
  readonly epochMs?: number | undefined
  /** Describes how the document contradicts the statement that commits to it, if it does. */
  readonly mismatch: (statement: Statement, before: UsageTotal | undefined) => string | undefined
}

/** Serializes a document as one line, without the newline. */
export function formatDocument(document: PrivateDocument): string {
  return encode(unshape(document))
}

export function parseDocument(line: string): Outcome<PrivateDocument, Malformed> {
  const value = decode(line, { bytesMax: documentBytesMax })
  return value.ok ? shaped(privateDocumentShape, value.value) : value
}

export function readDocument(line: string): Outcome<ReadDocument, Malformed> {
  const document = parseDocument(line)
  return document.ok ? readKind(document.value) : document
}

function readKind(document: PrivateDocument): Outcome<ReadDocument, Malformed> {
  switch (document.kind) {
    case 'job': {
      const job = readJob(document.note)
      if (!job.ok)
        return refuse({ reason: 'malformed', detail: `invalid job: ${job.refusal.detail}` })
      const terms = job.value.document
      return ok({
        kind: 'job',
        hash: job.value.sid,
        mismatch: (statement) => (isOffer(statement) ? jobMismatch(statement, terms) : undefined),
      })
    }
    case 'bid':
      return ok({ kind: 'bid', hash: sha256Hex(document.note), mismatch: () => undefined })
    case 'tranche': {
      const { kind, ...tranche } = document
      const { tasks } = tranche
      return ok({
        kind,
        hash: trancheCommitment(tranche),
        mismatch: (statement) =>
          statement.kind === 'hold' && !trancheTasks(tranche, statement)
            ? `the hold is for ${statement.tasks} tasks, but the document lists ${tasks.slice(0, 80)}`
            : undefined,
      })
    }
    case 'meter': {
      const { salt, reports } = document
      return ok({
        kind: 'meter',
        hash: meterCommitment(salt, reports),
        epochMs:
          reports.reduce((at, one) => Math.max(at, one.started_ms, one.ended_ms), 0) || undefined,
        mismatch: (statement, before) =>
          statement.kind === 'usage' ? meterMismatch(statement, reports, before) : undefined,
      })
    }
    case 'digest':
      return readDigest(document)
  }
}

/** Verifies one record of a day's local usage against the Merkle root of that day. */
function readDigest({
  day,
  count: of,
  index,
  record: one,
  proof,
  root,
}: {
  readonly day: number
  readonly count: number
  readonly index: number
  readonly record: DigestRecord
  readonly proof: readonly string[]
  readonly root: Hash
}): Outcome<ReadDocument, Malformed> {
  const isIn = verifyInclusion({
    leafHash: leafHash(Buffer.from(formatDigestRecord(one))),
    index,
    size: of,
    root: fromHex(root) ?? new Uint8Array(),
    proof: proof.map((hash) => fromHex(hash) ?? new Uint8Array()),
  })
  if (!isIn) {
    const detail = `the record is not at index ${index} of the ${of} records under its root`
    return refuse({ reason: 'malformed', detail })
  }
  return ok({
    kind: 'digest',
    hash: root,
    // A day's digest is issued during the next day.
    epochMs: (day + 2) * dayMs,
    mismatch: (statement) =>
      statement.kind === 'digest' && (statement.day !== day || statement.count !== of)
        ? `it is for day ${day} with ${of} records, but the digest is for day ${statement.day} with ` +
          `${statement.count}`
        : undefined,
  })
}

function isOffer(
  statement: Statement,
): statement is Extract<Statement, { side: 'offer'; kind: 'contract' }> {
  return statement.kind === 'contract' && statement.side === 'offer'
}

function jobMismatch(terms: ContractOffer, job: JobDocument): string | undefined {
  const pairs = [
    ['cores', terms.cores, job.cores],
    ['memory_mib', terms.memory_mib, job.memory_mib],
    ['walltime_s', terms.walltime_s, job.walltime_seconds],
  ] as const
  const mismatch = pairs.find(([, agreed, requested]) => agreed !== requested)
  return (
    mismatch &&
    `${mismatch[0]} is ${mismatch[1]} in the contract, but the job requests ${mismatch[2]}`
  )
}

/**
 * Once all tasks have finished, a claim must not exceed both the reports and the previous claim.
 */
function meterMismatch(
  usage: UsageFields,
  reports: readonly TaskReport[],
  before: UsageTotal | undefined,
): string | undefined {
  if (reports.some(({ state, started_ms }) => state !== 'ended' && started_ms > 0)) return undefined
  const sum = chargeable(reports)
  for (const field of ['tasks', 'core_s', 'gib_s'] as const) {
    const max = Math.max(sum[field], before?.[field] ?? 0)
    if (usage[field] <= max) continue
    return `claimed ${field} is ${usage[field]}, but the reports total ${sum[field]}`
  }
  return undefined
}

/** A commitment whose document is known. */
export interface Opened {
  readonly hash: Hash
  readonly kind: ReadDocument['kind']
  readonly mismatch: string | undefined
}

export interface Documents {
  /**
   * Matches the statement's commitments to known documents. `before` is its credit hold's prior
   * usage.
   */
  open(statement: Statement, before: UsageTotal | undefined): Opened[]
}

/** Indexes documents by hash. If two have the same hash, the last one is used. */
export function openDocuments(all: readonly ReadDocument[]): Documents {
  const byHash = new Map<string, ReadDocument[]>()
  for (const one of all) {
    const key = `${one.kind} ${one.hash}`
    // All records of one day have the same root.
    const before = byHash.get(key)
    if (before && one.kind === 'digest') before.push(one)
    else byHash.set(key, [one])
  }
  return {
    open(statement, before) {
      const opened: Opened[] = []
      for (const [kind, hash] of commitmentsOf(statement)) {
        for (const document of byHash.get(`${kind} ${hash}`) ?? []) {
          opened.push({ hash, kind, mismatch: document.mismatch(statement, before) })
        }
      }
      return opened
    },
  }
}

function commitmentsOf(statement: Statement): (readonly [ReadDocument['kind'], Hash])[] {
  switch (statement.kind) {
    case 'contract':
      return statement.side === 'offer'
        ? [
            ['job', statement.job],
            ['bid', statement.bid],
          ]
        : []
    case 'hold':
      return [['tranche', (statement satisfies HoldFields).doc]]
    case 'usage':
      return [['meter', statement.meter]]
    case 'digest':
      return [['digest', statement.root]]
    default:
      return []
  }
}
