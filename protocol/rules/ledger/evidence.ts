// Verifies proofs that a site misbehaved. A proof is a self-contained document that can be verified
// with only the site's public keys. The site that finds it, its peers and auditors all use
// `checkEvidence`.

import { parseCheckpoint, type Checkpoint } from '../../base/checkpoint.ts'
import { fromHex, sameBytes, sha256Hex } from '../../base/crypto.ts'
import { decode, encode, type Malformed } from '../../base/encoding.ts'
import { verifySealed } from '../../base/envelope.ts'
import { parseSiteName, type FederationId, type Hash, type SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { formatNote, parseNote, verifyNote, type OpenNote, type Verifier } from '../../base/note.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { record, shaped, text, union, unshape, type Shaped } from '../../base/shape.ts'
import type { View } from '../../base/tables.ts'
import { parseTlogProof, tlogProofBytesMax, verifyTlogProof } from '../../base/tlog-proof.ts'
import { keysAt, logVerifier, withKeys } from './keys.ts'
import {
  everybody,
  isStatementKind,
  parseStatement,
  signerNameOf,
  statementSignerName,
  type EvidenceKind,
  type PlacedStatement,
  type StatementOf,
} from './statement.ts'
import { openHead, type LedgerTables, type MemberKeys } from './tables.ts'
import { price } from './tariff.ts'

/** Maximum size of a proof: four notes with escaped quotation marks, plus the field names. */
export const evidenceBytesMax = 144 * 1024
const headBytesMax = 16 * 1024

const note = text({ bytesMax: limits.statementBytes })
const head = text({ bytesMax: headBytesMax })
const included = record({ leaf: note, proof: text({ bytesMax: tlogProofBytesMax }) })

const evidenceShape = union('kind', {
  /** Two different checkpoints of the same log and size. */
  fork_head: record({ first: head, second: head }),
  /** Two different entries at the same index of a log, each with its receipt. */
  fork_leaf: record({ first: included, second: included }),
  /** Two different statements with the same number. */
  double_number: record({ first: note, second: note }),
  /** A malformed statement that its author signed. */
  malformed: record({ note }),
  /** A claim that is not the price of its usage, or that covers more tasks than the hold. */
  overcharge: record({ usage: note, hold: note, contract: note, tariff: note }),
  /** Two claims on the same hold, of which the later one is lower. */
  fell: record({ first: note, second: note }),
})

export type Evidence = Shaped<typeof evidenceShape>
type EvidenceOf<K extends EvidenceKind> = Extract<Evidence, { readonly kind: K }>

/** The context that is required to verify a proof. */
export interface EvidenceContext {
  readonly federation: FederationId
  readonly founder: SiteName
  /** Returns all known past and present keys of a member, or undefined for a non-member. */
  keysOf(site: SiteName): MemberKeys | undefined
}

export interface ProvenMisbehavior {
  readonly accused: SiteName
  /** The epoch of the accused site. */
  readonly epoch: number
  readonly kind: EvidenceKind
  /** A one-sentence description for users. */
  readonly what: string
  /** The hash of the document, which an `evidence` statement refers to. */
  readonly doc: Hash
}

/** Reasons for rejecting a proof, in the order of the checks. */
export type EvidenceRefusal =
  | Malformed
  /** The site's admission or the genesis of that epoch is not yet known, but may still arrive. */
  | { readonly reason: 'unknown_site'; readonly detail: string }
  | { readonly reason: 'other_federation'; readonly detail: string }
  /** The signature is not by the key that is valid at that sequence position. */
  | { readonly reason: 'bad_signature'; readonly detail: string }
  /** All parts are authentic, but they do not contradict each other. */
  | { readonly reason: 'proves_nothing'; readonly detail: string }

type Refused = { readonly ok: false; readonly refusal: EvidenceRefusal }
type Checked<T> = Outcome<T, EvidenceRefusal>
type Misbehavior = Omit<ProvenMisbehavior, 'kind' | 'doc'>

/** Returns the verification context of the log in `view`. */
export function evidenceContext(view: View<LedgerTables>): EvidenceContext {
  const { federation, founder } = openHead(view)
  return { federation, founder, keysOf: (site) => view.get('ledgerMembers', site) }
}

/** Returns the canonical encoding of a proof. */
export function encodeEvidence(evidence: Evidence): string {
  return encode(unshape(evidence))
}

export function readEvidence(document: string): Outcome<Evidence, Malformed> {
  const value = decode(document, { bytesMax: evidenceBytesMax })
  return value.ok ? shaped(evidenceShape, value.value) : value
}

/**
 * [EVIDENCE-2] Verifies a proof and identifies the accused site. Every site gets the same result.
 */
export function checkEvidence(
  document: string,
  context: EvidenceContext,
): Checked<ProvenMisbehavior> {
  const read = readEvidence(document)
  if (!read.ok) return read
  const misbehavior = misbehaviorIn(read.value, context)
  if (!misbehavior.ok) return misbehavior
  return ok({ ...misbehavior.value, kind: read.value.kind, doc: sha256Hex(document) })
}

function misbehaviorIn(evidence: Evidence, context: EvidenceContext): Checked<Misbehavior> {
  switch (evidence.kind) {
    case 'fork_head':
      return forkedHead(evidence, context)
    case 'fork_leaf':
      return forkedLeaf(evidence, context)
    case 'double_number':
      return doubleNumber(evidence, context)
    case 'malformed':
      return malformedText(evidence, context)
    case 'overcharge':
      return overcharge(evidence, context)
    case 'fell':
      return decreasingUsage(evidence, context)
  }
}

function forkedHead(
  { first, second }: EvidenceOf<'fork_head'>,
  context: EvidenceContext,
): Checked<Misbehavior> {
  const one = openedHead(first, context)
  if (!one.ok) return one
  const two = openedHead(second, context)
  if (!two.ok) return two
  const [left, right] = [one.value.checkpoint, two.value.checkpoint]
  if (left.origin !== right.origin) return provesNothing('the heads belong to different logs')
  if (left.size !== right.size) return provesNothing('the heads have different sizes')
  if (sameBytes(left.rootHash, right.rootHash)) return provesNothing('the heads are identical')
  const { site: accused, epoch } = one.value.log
  return ok({
    accused,
    epoch,
    what: `signed two different heads of its log with ${left.size} entries`,
  })
}

function forkedLeaf(
  { first, second }: EvidenceOf<'fork_leaf'>,
  context: EvidenceContext,
): Checked<Misbehavior> {
  const one = openedReceipt(first, context)
  if (!one.ok) return one
  const two = openedReceipt(second, context)
  if (!two.ok) return two
  if (one.value.log.origin !== two.value.log.origin)
    return provesNothing('the entries belong to different logs')
  if (one.value.index !== two.value.index)
    return provesNothing('the entries have different indexes')
  if (first.leaf === second.leaf) return provesNothing('the entries are identical')
  const { site: accused, epoch } = one.value.log
  const what = `signed heads of its log with two different entries at index ${one.value.index}`
  return ok({ accused, epoch, what })
}

interface NamedLog {
  readonly origin: string
  readonly site: SiteName
  readonly epoch: number
  readonly verifier: Verifier
}

/** Resolves an origin to its log and to the key that signs its heads. */
function logOf(origin: string, context: EvidenceContext): Checked<NamedLog> {
  const [name = '', , fed = ''] = origin.split('/')
  const site = parseSiteName(name)
  const epoch = Number(/\/e([1-9][0-9]{0,9})$/.exec(origin)?.[1])
  if (!site || !Number.isSafeInteger(epoch)) {
    return refuse({ reason: 'malformed', detail: 'the head does not belong to a gridnode log' })
  }
  if (fed !== context.federation.slice(0, 16)) return otherFederation(fed)
  const member = context.keysOf(site)
  const at = { fed: context.federation, epoch }
  const verifier = member && logVerifier(member, site, at)
  if (!verifier) return unknownSite(site, epoch)
  return verifier.name === origin
    ? ok({ origin, site, epoch, verifier })
    : refuse({ reason: 'malformed', detail: 'the head does not belong to a gridnode log' })
}

function openedHead(
  signed: string,
  context: EvidenceContext,
): Checked<{ readonly log: NamedLog; readonly checkpoint: Checkpoint }> {
  const open = parseNote(signed, { bytesMax: headBytesMax })
  if (!open.ok) return open
  const checkpoint = parseCheckpoint(open.value.text)
  if (!checkpoint.ok) return checkpoint
  const log = logOf(checkpoint.value.origin, context)
  if (!log.ok) return log
  return verifyNote(open.value, log.value.verifier)
    ? ok({ log: log.value, checkpoint: checkpoint.value })
    : unsigned(log.value.origin)
}

function openedReceipt(
  { leaf, proof: receipt }: Shaped<typeof included>,
  context: EvidenceContext,
): Checked<{ readonly log: NamedLog; readonly index: number }> {
  const proof = parseTlogProof(receipt)
  if (!proof.ok) return proof
  const checkpoint = parseCheckpoint(proof.value.note.text)
  if (!checkpoint.ok) return checkpoint
  const log = logOf(checkpoint.value.origin, context)
  if (!log.ok) return log
  const claim = { leaf: Buffer.from(leaf), log: log.value.verifier }
  const proven = verifyTlogProof(proof.value, claim)
  if (proven.ok) return ok({ log: log.value, index: proven.value.index })
  const { refusal } = proven
  return refusal.reason === 'bad_signature'
    ? unsigned(log.value.origin)
    : provesNothing(refusal.detail)
}

interface OpenedStatement {
  readonly statement: PlacedStatement
  readonly sid: Hash
}

/**
 * [EVIDENCE-1] Parses a statement and verifies its signature. `member` overrides the author's keys.
 */
function opened(
  signed: string,
  context: EvidenceContext,
  member?: MemberKeys,
): Checked<OpenedStatement> {
  const parsed = parseStatement(signed)
  if (!parsed.ok) {
    const { refusal } = parsed
    return refuse(
      refusal.reason === 'malformed'
        ? refusal
        : { reason: 'malformed', detail: `unknown statement kind ${refusal.kind}` },
    )
  }
  const { statement, sid, sealed } = parsed.value
  if (statement.kind === 'federation')
    return provesNothing('a federation statement has no sequence number')
  const { from, fed } = statement
  if (fed !== context.federation) return otherFederation(fed)
  const keys = member ?? context.keysOf(from)
  const key = keys && keyFor(keys, statement)
  if (!key) return unknownSite(from, statement.e)
  const name = signerNameOf(statement)
  const isSigned =
    sealed.signerName === name &&
    verifySealed(sealed, { name, publicKey: fromHex(key) ?? new Uint8Array() })
  return isSigned ? ok({ statement, sid }) : unsigned(name)
}

function keyFor(member: MemberKeys, statement: PlacedStatement): string | undefined {
  const isByRoot = statement.kind === 'genesis' || statement.kind === 'key'
  return isByRoot ? member.root : keysAt(member, statement)?.statement
}

function doubleNumber(
  { first, second }: EvidenceOf<'double_number'>,
  context: EvidenceContext,
): Checked<Misbehavior> {
  const one = opened(first, context)
  if (!one.ok) return one
  const two = opened(second, context)
  if (!two.ok) return two
  const [left, right] = [one.value, two.value]
  const { from: accused, to, e: epoch, n } = left.statement
  if (left.sid === right.sid) return provesNothing('the statements are identical')
  if (right.statement.from !== accused)
    return provesNothing('the statements are from different sites')
  if (right.statement.to !== to)
    return provesNothing('the statements belong to different sequences')
  if (right.statement.e !== epoch) return provesNothing('the statements belong to different epochs')
  if (right.statement.n !== n) return provesNothing('the statements have different numbers')
  for (const { statement } of [left, right]) {
    // A member is admitted with one genesis; others that its root key signed have no effect.
    if (statement.kind === 'genesis' && epoch === 1 && accused !== context.founder) {
      return provesNothing('the other genesis was never admitted')
    }
    const revoked = statement.kind === 'key' ? revokedBy(statement, context) : undefined
    if (!revoked) continue
    // An attacker with the revoked key may have signed a statement with the same number.
    const other = opened(statement === left.statement ? second : first, context, revoked)
    if (!other.ok) return other
  }
  const where = to === everybody ? 'to all sites' : `to ${to}`
  return ok({ accused, epoch, what: `signed two different statements with number ${n} ${where}` })
}

/** Returns the author's keys after `statement`, or undefined if it has already been applied. */
function revokedBy(
  statement: StatementOf<'key'>,
  context: EvidenceContext,
): MemberKeys | undefined {
  const member = context.keysOf(statement.from)
  if (!member || member.epoch !== statement.e) return undefined
  const isKnown = member.retired.some(
    ({ epoch, endedBy }) => epoch === statement.e && endedBy === statement.n,
  )
  return isKnown ? undefined : withKeys(member, statement)
}

/**
 * Considers only the text and one valid signature, because the other lines are not authenticated.
 */
function malformedText(
  { note: signed }: EvidenceOf<'malformed'>,
  context: EvidenceContext,
): Checked<Misbehavior> {
  const open = parseNote(signed, { bytesMax: limits.statementBytes })
  if (!open.ok) return open
  const kind = /^gridnode\/v1\/([a-z][a-z0-9_-]*)\n/.exec(open.value.text)?.[1] ?? ''
  if (!isStatementKind(kind) || isRootSigned(kind)) {
    return provesNothing('this kind of document has no required format')
  }
  const author = authorOf(open.value, context)
  if (!author.ok) return author
  const { signature, site: accused, epoch } = author.value
  const alone = formatNote({ text: open.value.text, signatures: [signature] })
  const parsed = parseStatement(alone)
  if (parsed.ok) return provesNothing('the statement is well formed')
  if (parsed.refusal.reason !== 'malformed')
    return provesNothing('this kind of document has no required format')
  const what = `signed a malformed ${kind} statement: ${parsed.refusal.detail}`
  return ok({ accused, epoch, what })
}

function isRootSigned(kind: string): boolean {
  return kind === 'federation' || kind === 'genesis' || kind === 'key'
}

/** Finds the site whose valid statement key signed a text that has no sequence number. */
function authorOf(
  open: OpenNote,
  context: EvidenceContext,
): Checked<{
  readonly site: SiteName
  readonly epoch: number
  readonly signature: OpenNote['signatures'][number]
}> {
  for (const signature of open.signatures) {
    const [name = '', , last = ''] = signature.name.split('/')
    const site = parseSiteName(name)
    const epoch = Number(/^s([1-9][0-9]{0,9})$/.exec(last)?.[1])
    if (!site || signature.name !== statementSignerName(site, epoch)) continue
    const member = context.keysOf(site)
    const key = member && newestKey(member, epoch)
    if (!key) return unknownSite(site, epoch)
    const verifier = { name: signature.name, publicKey: fromHex(key) ?? new Uint8Array() }
    const alone = { text: open.text, signatures: [signature] }
    if (verifyNote(alone, verifier)) return ok({ site, epoch, signature })
  }
  return unsigned('the accused site')
}

/** Returns the newest statement key of an epoch. Older keys may have been compromised. */
function newestKey(member: MemberKeys, epoch: number): string | undefined {
  if (epoch === member.epoch) return member.keys.statement
  return member.retired.find((era) => era.epoch === epoch && era.endedBy === 0)?.keys.statement
}

function overcharge(
  evidence: EvidenceOf<'overcharge'>,
  context: EvidenceContext,
): Checked<Misbehavior> {
  const usage = openedAs('usage', evidence.usage, context)
  if (!usage.ok) return usage
  const hold = openedAs('hold', evidence.hold, context)
  if (!hold.ok) return hold
  const contract = openedAs('contract', evidence.contract, context)
  if (!contract.ok) return contract
  const tariff = openedAs('tariff', evidence.tariff, context)
  if (!tariff.ok) return tariff
  const [claimed, reserved, terms, rates] = [
    usage.value.body,
    hold.value.body,
    contract.value.body,
    tariff.value.body,
  ]
  if (terms.side !== 'offer') return provesNothing('the contract statement is not an offer')
  const { from: host, to: home } = claimed
  const belongs =
    claimed.hold === hold.value.sid &&
    reserved.contract === contract.value.sid &&
    terms.tariff === tariff.value.sid &&
    rates.from === host &&
    [reserved, terms].every(({ from, to }) => from === home && to === host)
  if (!belongs)
    return provesNothing(
      'the usage, hold, contract and tariff statements do not refer to each other',
    )
  const claim = { accused: host, epoch: claimed.e }
  if (claimed.tasks > reserved.tasks) {
    const what = `claimed ${claimed.tasks} tasks on a hold for ${reserved.tasks}`
    return ok({ ...claim, what })
  }
  const charge = price(rates, terms.factor_permille, claimed)
  const due = charge > reserved.amount ? reserved.amount : charge
  if (claimed.amount === due) return provesNothing('the claimed amount is correct')
  const what = `claimed ${claimed.amount} microcredits for usage that costs ${due} under its own tariff`
  return ok({ ...claim, what })
}

function decreasingUsage(
  { first, second }: EvidenceOf<'fell'>,
  context: EvidenceContext,
): Checked<Misbehavior> {
  const one = openedAs('usage', first, context)
  if (!one.ok) return one
  const two = openedAs('usage', second, context)
  if (!two.ok) return two
  const [before, after] = [one.value.body, two.value.body]
  const { from: accused, to, e: epoch } = before
  if (after.from !== accused || after.to !== to)
    return provesNothing('the claims belong to different sequences')
  if (after.e !== epoch) return provesNothing('the claims belong to different epochs')
  if (after.hold !== before.hold) return provesNothing('the claims are on different holds')
  if (after.n <= before.n) return provesNothing('the second claim is not later than the first')
  const fields = ['tasks', 'core_s', 'gib_s', 'amount'] as const
  const field = fields.find((name) => after[name] < before[name])
  if (!field) return provesNothing('no claimed value decreased')
  const what = `decreased its claim of ${field} from ${before[field]} to ${after[field]} on one hold`
  return ok({ accused, epoch, what })
}

function openedAs<K extends 'usage' | 'hold' | 'contract' | 'tariff'>(
  kind: K,
  signed: string,
  context: EvidenceContext,
): Checked<{ readonly body: StatementOf<K>; readonly sid: Hash }> {
  const statement = opened(signed, context)
  if (!statement.ok) return statement
  const { statement: body, sid } = statement.value
  if (body.kind !== kind) return provesNothing(`expected a ${kind} statement, got ${body.kind}`)
  return ok({ body: body as StatementOf<K>, sid })
}

function provesNothing(detail: string): Refused {
  return refuse({ reason: 'proves_nothing', detail })
}

function unsigned(name: string): Refused {
  return refuse({ reason: 'bad_signature', detail: `not signed by a valid key of ${name}` })
}

function otherFederation(fed: string): Refused {
  const detail = `it belongs to federation ${fed.slice(0, 16)}`
  return refuse({ reason: 'other_federation', detail })
}

function unknownSite(site: SiteName, epoch: number): Refused {
  const detail = `no known keys for ${site} in epoch ${epoch}`
  return refuse({ reason: 'unknown_site', detail })
}
