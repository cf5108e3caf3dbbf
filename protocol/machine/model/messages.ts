// The messages between two sites: their fields, encoding and decoding. The connection proves the
// sender. Offers, calls, bids, statements and jobs are inside as signed notes, so that third
// parties can check them. A message may be lost, doubled or late. So every handler accepts every
// message at any time, and everything that waits for an answer has a retry.

import { decode, encode, type Malformed } from '../../base/encoding.ts'
import { limits } from '../../base/limits.ts'
import type { Outcome } from '../../base/outcome.ts'
import {
  contractId,
  hash,
  hex,
  integer,
  list,
  oneOf,
  openRecord,
  optional,
  shaped,
  siteName,
  text,
  trancheId,
  union,
  unshape,
  type Shaped,
} from '../../base/shape.ts'
import { tlogProofBytesMax } from '../../base/tlog-proof.ts'
import { jobNoteBytesMax } from '../../rules/jobs/job.ts'
import { signalNames } from '../../rules/jobs/request.ts'
import { sentReportShape } from '../../rules/jobs/run.ts'
import { evidenceBytesMax } from '../../rules/ledger/evidence.ts'
import { renewalsMax } from '../../rules/ledger/membership.ts'
import { trancheDocumentShape } from '../../rules/market/contract.ts'
import { ordersOpenMax } from './control-records.ts'

const note = text({ bytesMax: limits.statementBytes })
const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const epoch = integer({ min: 1, max: 1_000_000_000 })
const ranges = text({ bytesMax: 65_536 })

/**
 * A member as sites pass it on: its genesis, the policy that admits it ('' for the founder), and
 * the geneses of later epochs and changes of keys, in order.
 */
export const memberShape = openRecord({
  genesis: note,
  policy: text({ bytesMax: limits.statementBytes }),
  addresses: list(text({ bytesMax: 256 }), { max: 16 }),
  renewals: list(note, { max: renewalsMax }),
})

export const reportShape = openRecord({
  tranche: trancheId(),
  /** Grows with every change of the tranche at its host. */
  revision: count,
  phase: oneOf('waiting', 'staging', 'running', 'settling'),
  tasks: list(sentReportShape, { max: limits.tasksPerTranche }),
})

export const ackShape = openRecord({
  tranche: trancheId(),
  /** The newest revision of the host that the home has processed. */
  revision: count,
  /**
   * go: run; the lease is renewed. stop: end what runs and claim what was used. lapsed: claim only
   * the tasks in `taken`.
   */
  directive: oneOf('go', 'stop', 'lapsed'),
  lease_seconds: integer({ min: 0, max: 1_000_000_000 }),
  /** Tasks whose results the home has stored. */
  taken: ranges,
})

/** No home issues nearly as many orders for one tranche, and larger numbers can be written. */
const orderNumberMax = 2 ** 48

export const orderShape = openRecord({
  n: integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  verb: oneOf('hold', 'release', 'suspend', 'resume', 'signal', 'requeue', 'cancel'),
  /** Without SIG; '' for other verbs. */
  signal: oneOf('', ...signalNames),
  tasks: ranges,
})

/** How many heads of third logs a message has at most, and the bytes of a cosigned checkpoint. */
export const headsPerMessage = 64
export const headNoteBytesMax = 4_096
const headNote = text({ bytesMax: headNoteBytesMax })
const proof = list(hex({ bytes: 32 }), { max: 128 })
/** How many receipts a message has at most, and for how many one can ask. */
export const receiptsPerMessage = 64
export const receiptNumbersMax = 256

export const messageShape = union('kind', {
  /**
   * What the sender knows of the federation. The receiver answers with what is newer. `members` and
   * `offers` are of the sites after `after` up to and with `until`, by name; '' is no bound.
   */
  summary: openRecord({
    after: text({ bytesMax: 63 }),
    until: text({ bytesMax: 63 }),
    members: hash(),
    charter: hash(),
    offers: list(openRecord({ site: siteName(), sequence: count }), { max: limits.sitesMax }),
  }),
  /** Who belongs, with later epochs and keys. */
  members: openRecord({ members: list(memberShape, { max: limits.sitesMax }) }),
  /** Newer offers. */
  offers: openRecord({
    notes: list(text({ bytesMax: limits.offerBytes }), { max: limits.sitesMax }),
  }),
  /** A call for bids. */
  announce: openRecord({ note }),
  /** A bid or a refusal, with the tariff that a bid names ('' with a refusal). */
  answer: openRecord({ note, tariff: text({ bytesMax: limits.statementBytes }) }),
  /** Sent to every bidder that got nothing, so that it frees the slots that it reserved. */
  auction_closed: openRecord({ auction: hex({ bytes: 8 }) }),
  /**
   * Statements for the receiver. `have`: the number of its last statement that the sender has
   * logged, in epoch `have_e`. `heard`: whether the sender knows the same number of the receiver.
   */
  statements: openRecord({
    notes: list(note, { max: limits.statementsPerMessage }),
    have: count,
    have_e: epoch,
    heard: integer({ min: 0, max: 1 }),
  }),
  /**
   * Asks for the statements between the two sites after those that the sender has: `issued` are its
   * own, `received` the receiver's. `cursor` is where the last answer ended among public
   * statements, '' at first.
   */
  history_wanted: openRecord({
    issued_e: epoch,
    issued: count,
    received_e: epoch,
    received: count,
    cursor: text({ bytesMax: 256 }),
  }),
  /** The answer, from the sender's log: the next statements of each kind, and whether it is all. */
  history: openRecord({
    issued: list(note, { max: limits.statementsPerMessage }),
    issued_end: integer({ min: 0, max: 1 }),
    received: list(note, { max: limits.statementsPerMessage }),
    received_end: integer({ min: 0, max: 1 }),
    publics: list(note, { max: limits.statementsPerMessage }),
    publics_end: integer({ min: 0, max: 1 }),
    /** The next entry was pruned from the sender's log; mirrors have it. */
    pruned: integer({ min: 0, max: 1 }),
    cursor: text({ bytesMax: 256 }),
  }),
  /**
   * Asks the receiver to close the sender's sequence. The sender has begun `epoch`. It holds its
   * own statements up to `issued` of epoch `ends`, the last with the hash `last`, and the
   * receiver's up to `have` of `have_e`. The receiver closes if it holds the same.
   */
  close_wanted: openRecord({
    epoch,
    ends: epoch,
    issued: count,
    last: text({ bytesMax: 64, pattern: /^([0-9a-f]{64})?$/ }),
    have: count,
    have_e: epoch,
  }),
  /** The documents behind a hold; `job` is the owner's signed note. */
  documents: openRecord({
    contract: contractId(),
    tranche: trancheId(),
    job: text({ bytesMax: jobNoteBytesMax }),
    document: trancheDocumentShape,
    /**
     * How often the tranche's task was requeued with its files; 0 for a first run. Absent: the home
     * accepts neither checkpoints nor file attributes.
     */
    restarts: optional(integer({ min: 0, max: limits.taskRestarts })),
  }),
  /** The sender lacks the documents of this tranche. */
  documents_wanted: openRecord({ tranche: trancheId() }),
  /** Policies and allocations that the receiver may lack. */
  charter: openRecord({ notes: list(note, { max: limits.statementsPerMessage }) }),
  /**
   * Asks for the receiver's head. `known` is the one held, `also` one that others have shown; '' is
   * none.
   */
  head_wanted: openRecord({ known: headNote, also: headNote }),
  /**
   * The sender's head, with proofs that it continues those of sizes `from` and `also` (0: none).
   */
  head: openRecord({ note: headNote, from: count, proof, also: count, also_proof: proof }),
  /** The sender has stored the receiver's head of this size; `line` is its signature. */
  cosigned: openRecord({ size: count, root: hash(), line: text({ bytesMax: 512 }) }),
  /** Proof (tlog-proof) that a hold on an allocation is in a head that the witnesses cosigned. */
  hold_proof: openRecord({ hold: hash(), proof: text({ bytesMax: 16_384 }) }),
  /**
   * Proofs (tlog-proof) that statements `n` of epoch `e` of the receiver are in the sender's log.
   */
  receipts: openRecord({
    proofs: list(openRecord({ e: epoch, n: count, proof: text({ bytesMax: tlogProofBytesMax }) }), {
      max: receiptsPerMessage,
    }),
  }),
  /** The sender lacks the receipts of these statements of its own. */
  receipts_wanted: openRecord({
    numbers: list(openRecord({ e: epoch, n: count }), { max: receiptNumbersMax }),
  }),
  /** Heads of other logs that the sender holds. */
  heads: openRecord({ notes: list(headNote, { max: headsPerMessage }) }),
  /** A proof that a site lied. The receiver checks the document itself. */
  evidence: openRecord({ document: text({ bytesMax: evidenceBytesMax }) }),
  /** The sites and epochs for which the sender has such a proof; asks for others. */
  evidence_known: openRecord({
    known: list(openRecord({ accused: siteName(), epoch: count }), { max: limits.evidenceKept }),
  }),
  /** How tranches are at the host. */
  reports: openRecord({ reports: list(reportShape, { max: 256 }) }),
  /** What the home has taken in of tranches, and their leases. */
  acks: openRecord({ acks: list(ackShape, { max: 256 }) }),
  /** The host still has all tranches of the home: `leased` is their hash, see market/heartbeat.ts. */
  pulse: openRecord({ at: count, leased: hash() }),
  /** All leases are renewed. With 0 seconds the two sites differ: the host reports each tranche. */
  pulse_heard: openRecord({ at: count, lease_seconds: integer({ min: 0, max: 1_000_000_000 }) }),
  /** Orders for tasks of a tranche, in order of their numbers; sent until they are answered. */
  control: openRecord({ tranche: trancheId(), orders: list(orderShape, { max: ordersOpenMax }) }),
  /** All orders up to `through` were done, except those in `refused`. */
  controlled: openRecord({
    tranche: trancheId(),
    // The home continues from this number, so there must be room for the next one.
    through: integer({ min: 0, max: orderNumberMax }),
    refused: list(openRecord({ n: count, words: text({ bytesMax: 512 }) }), { max: ordersOpenMax }),
  }),
  /** The home sends no further tasks under this contract: the host may free the idle slots. */
  contract_closed: openRecord({ contract: contractId() }),
})

export type Message = Shaped<typeof messageShape>
export type MessageOf<K extends Message['kind']> = Extract<Message, { kind: K }>
export type Report = Shaped<typeof reportShape>
export type Ack = Shaped<typeof ackShape>

export function encodeMessage(message: Message): string {
  return encode(unshape(message))
}

export function decodeMessage(encoded: string): Outcome<Message, Malformed> {
  const value = decode(encoded, { bytesMax: limits.messageBytes })
  return value.ok ? shaped(messageShape, value.value) : value
}
