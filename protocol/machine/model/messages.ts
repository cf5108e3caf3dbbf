// Defines the messages between two sites: their fields, encoding and decoding. The connection
// authenticates the sender. Offers, calls, bids, statements and jobs are embedded as signed notes,
// so that third parties can verify them. A message may be lost, duplicated or delayed. Every
// handler therefore accepts every message at any time, and every request has a retry.

import { jobNumberMax } from '../../base/decimal-id.ts'
import { decode, encode, type Malformed } from '../../base/encoding.ts'
import { limits } from '../../base/limits.ts'
import { ok, type Outcome } from '../../base/outcome.ts'
import {
  contractId,
  hash,
  hex,
  integer,
  list,
  literal,
  oneOf,
  opened,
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
import { checkpointPatternsShape } from '../../rules/jobs/checkpoint.ts'
import { rentalMachinesMax } from '../../rules/jobs/constraints.ts'
import { avoidedNodesMax, findingShape, nodeShape } from '../../rules/jobs/failures.ts'
import { jobNoteBytesMax } from '../../rules/jobs/job.ts'
import { peerAddressShape } from '../../rules/jobs/peers.ts'
import { moduleListFields } from '../../rules/jobs/platform/module-list.ts'
import { signalNames } from '../../rules/jobs/request.ts'
import { sentReportShape } from '../../rules/jobs/run.ts'
import { evidenceBytesMax } from '../../rules/ledger/evidence.ts'
import { renewalsMax } from '../../rules/ledger/membership.ts'
import { ballotShape } from '../../rules/ledger/motion.ts'
import { trancheDocumentShape } from '../../rules/market/contract.ts'
import { stagedShape } from '../../rules/market/locality/staged.ts'
import {
  protocolField,
  protocolNumber,
  statedProtocol,
} from '../../rules/market/protocol-number.ts'
import { commandsOpenMax } from './control-records.ts'

const note = text({ bytesMax: limits.statementBytes })
const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const epoch = integer({ min: 1, max: 1_000_000_000 })
const ranges = text({ bytesMax: 65_536 })

/**
 * A member as exchanged between sites: its genesis, the policy statement that admits it ('' for the
 * founder), and its later geneses and key rotations, in order.
 */
export const memberShape = openRecord({
  genesis: note,
  policy: text({ bytesMax: limits.statementBytes }),
  addresses: list(text({ bytesMax: 256 }), { max: 16 }),
  renewals: list(note, { max: renewalsMax }),
})

export const reportShape = openRecord({
  tranche: trancheId(),
  /** Incremented with every change to the tranche at its host. */
  revision: count,
  phase: oneOf('waiting', 'staging', 'running', 'settling'),
  tasks: list(sentReportShape, { max: limits.tasksPerTranche }),
  /** Present if the progress has changed since the last acknowledgment. */
  staged: optional(stagedShape),
  /** [ADOPT-6] The host honors `dropped` in an acknowledgment. A constant, which [PROTOCOL-4] retains. */
  drops: literal(1),
})

export const ackShape = openRecord({
  tranche: trancheId(),
  /** The latest revision from the host that the home has processed. */
  revision: count,
  /**
   * `go`: run the tasks; the lease is renewed. `stop`: terminate running tasks and claim the usage
   * so far. `lapsed`: claim only the tasks in `taken`.
   */
  directive: oneOf('go', 'stop', 'lapsed'),
  lease_seconds: integer({ min: 0, max: 1_000_000_000 }),
  /** Tasks whose results the home has stored. */
  taken: ranges,
  /** [ADOPT-6] With `go` or `stop`: tasks that were not adopted after a lapse. */
  dropped: optional(ranges),
  /** [ADOPT-7] The reason code for `dropped` or `lapsed`. */
  loss: optional(text({ bytesMax: 64 })),
  /** [COPY-3] With `go`, 1: the sibling has the right to run. */
  start: optional(integer({ min: 0, max: 1 })),
})

/**
 * Far above the number of commands for any tranche, and low enough that its successors are
 * encodable.
 */
const commandNumberMax = 2 ** 48

export const orderShape = openRecord({
  n: integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  verb: oneOf('hold', 'release', 'suspend', 'resume', 'signal', 'requeue', 'cancel', 'connect'),
  /** Signal name without the SIG prefix; '' for other commands. */
  signal: oneOf('', ...signalNames),
  tasks: ranges,
})

/** Maximum number of third-party heads per message, and maximum size of a cosigned checkpoint. */
export const headsPerMessage = 64
export const headNoteBytesMax = 4_096
const headNote = text({ bytesMax: headNoteBytesMax })
const proof = list(hex({ bytes: 32 }), { max: 128 })
/** Maximum number of receipts per message, and of receipts requested in one message. */
export const receiptsPerMessage = 64
export const receiptNumbersMax = 256

export const messageShape = union('kind', {
  /**
   * Summarizes the sender's view of the federation. The receiver responds with anything newer.
   * `members` and `offers` cover the site names after `after`, up to and including `until`; ''
   * means unbounded.
   */
  summary: openRecord({
    after: text({ bytesMax: 63 }),
    until: text({ bytesMax: 63 }),
    members: hash(),
    charter: hash(),
    /** [GOVERN-7] The id of the latest decision, and a hash of the open votes, if there are any. */
    decision: optional(hash()),
    votes: optional(hash()),
    offers: list(openRecord({ site: siteName(), sequence: count }), { max: limits.sitesMax }),
  }),
  /** Lists members, with their later epochs and keys. */
  members: openRecord({ members: list(memberShape, { max: limits.sitesMax }) }),
  /** Carries offers that are newer than the receiver's. */
  offers: openRecord({
    notes: list(text({ bytesMax: limits.offerBytes }), { max: limits.sitesMax }),
  }),
  /** A call for bids. */
  announce: openRecord({ note }),
  /** A bid or a refusal. `tariff` is the tariff that the bid refers to, or '' for a refusal. */
  answer: openRecord({
    note,
    tariff: text({ bytesMax: limits.statementBytes }),
  }),
  /** Notifies a losing bidder, so that it frees its reserved slots. */
  auction_closed: openRecord({ auction: hex({ bytes: 8 }) }),
  /**
   * Carries statements for the receiver. `have` is the number of the receiver's last statement that
   * the sender has logged, in epoch `have_e`. `heard` is 1 if the sender has received the
   * receiver's corresponding counter.
   */
  statements: openRecord({
    notes: list(note, { max: limits.statementsPerMessage }),
    have: count,
    have_e: epoch,
    heard: integer({ min: 0, max: 1 }),
  }),
  /**
   * Requests the statements between the two sites that follow those the sender has: `issued` counts
   * its own and `received` the receiver's. `cursor` is where the previous response ended among the
   * public statements, initially ''.
   */
  history_wanted: openRecord({
    issued_e: epoch,
    issued: count,
    received_e: epoch,
    received: count,
    cursor: text({ bytesMax: 256 }),
  }),
  /**
   * Responds to `history_wanted` with the next statements of each kind from the sender's log. The
   * `_end` fields are 1 if no more follow.
   */
  history: openRecord({
    issued: list(note, { max: limits.statementsPerMessage }),
    issued_end: integer({ min: 0, max: 1 }),
    received: list(note, { max: limits.statementsPerMessage }),
    received_end: integer({ min: 0, max: 1 }),
    publics: list(note, { max: limits.statementsPerMessage }),
    publics_end: integer({ min: 0, max: 1 }),
    /** 1 if the next entry was pruned from the sender's log; mirrors still have it. */
    pruned: integer({ min: 0, max: 1 }),
    cursor: text({ bytesMax: 256 }),
  }),
  /**
   * Requests that the receiver close the sender's sequence, because the sender has started `epoch`.
   * The sender has its own statements up to `issued` of epoch `ends`, the last with hash `last`,
   * and the receiver's up to `have` of epoch `have_e`. The receiver closes the sequence if it has
   * the same.
   */
  close_wanted: openRecord({
    epoch,
    ends: epoch,
    issued: count,
    last: text({ bytesMax: 64, pattern: /^([0-9a-f]{64})?$/ }),
    have: count,
    have_e: epoch,
  }),
  /** Carries the documents for a credit hold. `job` is the owner's signed note. */
  documents: openRecord({
    contract: contractId(),
    tranche: trancheId(),
    job: text({ bytesMax: jobNoteBytesMax }),
    document: trancheDocumentShape,
    /** How often the tranche's task was requeued with its files; 0 for a first run. */
    restarts: integer({ min: 0, max: limits.taskRestarts }),
    /** [RUN-14] The files that a requeued, stopped or lost task returns as its checkpoint. */
    checkpoint: optional(checkpointPatternsShape),
    /** [CHILD-2] 1: the tasks may submit jobs, so the host requests a token for them. */
    children: optional(integer({ min: 0, max: 1 })),
    /** [JOB-19] The numbers of the job and of the first task of the entire array. */
    number: optional(integer({ min: 1, max: jobNumberMax })),
    first_task_number: optional(integer({ min: 1, max: jobNumberMax })),
    /** [FAIL-9] Nodes at which tasks of the job have failed. */
    avoid_nodes: optional(list(nodeShape, { max: avoidedNodesMax })),
    /** [HOST-6] 1: the recorder has obstructed a task of the job, so these run without it. */
    unrecorded: optional(integer({ min: 0, max: 1 })),
    /** [COPY-1] 1: the only task is queued elsewhere too, and must not start without `start`. */
    copy: optional(integer({ min: 0, max: 1 })),
  }),
  /** Requests the documents of a tranche. */
  documents_wanted: openRecord({ tranche: trancheId() }),
  /**
   * Carries decisions that the sender has adopted, in order, or the votes on an open motion. With
   * `wanted`, requests the receiver's decisions instead.
   */
  ballots: openRecord({
    decided: list(opened(ballotShape), { max: 512 }),
    open: optional(opened(ballotShape)),
    wanted: optional(integer({ min: 0, max: 1 })),
  }),
  /** Carries policies and allocations that the receiver may be missing. */
  charter: openRecord({ notes: list(note, { max: limits.statementsPerMessage }) }),
  /**
   * Requests the receiver's head. `known` is the head that the sender has stored, and `also` is one
   * that other sites have seen; '' means none.
   */
  head_wanted: openRecord({ known: headNote, also: headNote }),
  /**
   * Carries the sender's head, with consistency proofs from the sizes `from` and `also` (0 for
   * none).
   */
  head: openRecord({ note: headNote, from: count, proof, also: count, also_proof: proof }),
  /**
   * Confirms that the sender has stored the receiver's head of this size. `line` is its
   * cosignature.
   */
  cosigned: openRecord({ size: count, root: hash(), line: text({ bytesMax: 512 }) }),
  /**
   * Proves (tlog-proof) that a credit hold on an allocation is in a head that the witnesses have
   * cosigned.
   */
  hold_proof: openRecord({ hold: hash(), proof: text({ bytesMax: 16_384 }) }),
  /**
   * Proves (tlog-proof) that the receiver's statements `n` of epoch `e` are in the sender's log.
   */
  receipts: openRecord({
    proofs: list(openRecord({ e: epoch, n: count, proof: text({ bytesMax: tlogProofBytesMax }) }), {
      max: receiptsPerMessage,
    }),
  }),
  /** Requests the missing receipts for these statements of the sender. */
  receipts_wanted: openRecord({
    numbers: list(openRecord({ e: epoch, n: count }), { max: receiptNumbersMax }),
  }),
  /** Carries heads of third-party logs that the sender has stored. */
  heads: openRecord({ notes: list(headNote, { max: headsPerMessage }) }),
  /** Carries a proof that a site misbehaved. The receiver verifies the document itself. */
  evidence: openRecord({ document: text({ bytesMax: evidenceBytesMax }) }),
  /**
   * Lists the sites and epochs for which the sender has evidence, and requests any other evidence.
   */
  evidence_known: openRecord({
    known: list(openRecord({ accused: siteName(), epoch: count }), { max: limits.evidenceKept }),
  }),
  /** Reports the state of tranches at the host. */
  reports: openRecord({ reports: list(reportShape, { max: 256 }) }),
  /** Acknowledges reports and fetched results, and renews or ends the tranches' leases. */
  acks: openRecord({ acks: list(ackShape, { max: 256 }) }),
  /**
   * Heartbeat from a host. `leased` is the hash of all tranches that it has for the home; see
   * market/heartbeat.ts. `down_until_ms` announces a downtime, by the same clock as `at`.
   */
  pulse: openRecord({ at: count, leased: hash(), down_until_ms: optional(count) }),
  /**
   * Acknowledges a heartbeat and renews all leases. A `lease_seconds` of 0 means that the two sites
   * disagree, and the host then reports each tranche.
   */
  pulse_heard: openRecord({ at: count, lease_seconds: integer({ min: 0, max: 1_000_000_000 }) }),
  /**
   * Carries control commands (`orders`) for the tasks of a tranche, in numerical order. They are
   * resent until acknowledged.
   */
  control: openRecord({ tranche: trancheId(), orders: list(orderShape, { max: commandsOpenMax }) }),
  /**
   * Confirms that all commands up to `through` were executed, except those in `refused`, where
   * `words` is the reason.
   */
  controlled: openRecord({
    tranche: trancheId(),
    // The home continues from this number, so its successor must still be in range.
    through: integer({ min: 0, max: commandNumberMax }),
    refused: list(openRecord({ n: count, words: text({ bytesMax: 512 }) }), {
      max: commandsOpenMax,
    }),
  }),
  /**
   * Announces that the home sends no further tasks under this contract, so the host may free its
   * idle slots.
   */
  contract_closed: openRecord({ contract: contractId(), finding: optional(findingShape) }),
  /** Requests the module list. Sent only to a site whose offer has the digest of one. */
  modules_wanted: openRecord({}),
  /** Lists the environment modules of the sender. */
  modules: openRecord(moduleListFields),
  /** Reports the known addresses of a rental's machines at the host, and requests the others. */
  peers_wanted: openRecord({
    contract: contractId(),
    machines: list(
      openRecord({
        task: integer({ min: 0, max: rentalMachinesMax - 1 }),
        address: peerAddressShape,
      }),
      { max: rentalMachinesMax },
    ),
  }),
  /** Lists all machines of a rental in the order of their numbers. An unknown address is ''. */
  peers: openRecord({
    contract: contractId(),
    machines: list(openRecord({ site: siteName(), address: peerAddressShape }), {
      max: rentalMachinesMax,
    }),
  }),
})

export type Message = Shaped<typeof messageShape>
export type MessageOf<K extends Message['kind']> = Extract<Message, { kind: K }>
export type Report = Shaped<typeof reportShape>
export type Ack = Shaped<typeof ackShape>

const senderShape = openRecord({ protocol: protocolField })

/** [PROTOCOL-2] Every message states the protocol number of its sender. */
export function encodeMessage(message: Message, protocol = protocolNumber): string {
  return encode(unshape({ ...message, protocol }))
}

export function decodeMessage(
  encoded: string,
): Outcome<{ readonly message: Message; readonly protocol: number }, Malformed> {
  const value = decode(encoded, { bytesMax: limits.messageBytes })
  if (!value.ok) return value
  const sender = shaped(senderShape, value.value)
  if (!sender.ok) return sender
  const message = shaped(messageShape, value.value)
  return message.ok
    ? ok({ message: message.value, protocol: statedProtocol(sender.value) })
    : message
}
