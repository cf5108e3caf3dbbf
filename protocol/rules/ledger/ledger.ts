// The ledger interface: opens a log, issues statements, and receives those of other sites. The
// daemon and the offline audit use the same functions. Invariants: a refusal writes nothing. A site
// validates its own statements by the same rules as a receiver. Two logs with the same statements
// between a pair of sites have the same accounts for that pair.

import { assert } from '../../base/assert.ts'
import { toHex } from '../../base/crypto.ts'
import type { FederationId, Sid, SiteName } from '../../base/ids.ts'
import type { Signer } from '../../base/note.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import { tentative, type View } from '../../base/tables.ts'
import {
  checkNow,
  isAuthentic,
  logFederation,
  logPlaced,
  type LoggedEntry,
  type SignatureCheck,
} from './entry.ts'
import { directionOf } from './pairs.ts'
import type { LedgerRefusal } from './refusal.ts'
import {
  everybody,
  parseStatement,
  sealStatement,
  type Addressee,
  type EpochClose,
  type FederationStatement,
  type GenesisStatement,
  type KeyStatement,
  type LastNumber,
  type PairStatement,
  type ParsedStatement,
  type PublicStatement,
  type SiteKeys,
  type Statement,
  type StatementInput,
} from './statement.ts'
import { openHead, type LedgerTables } from './tables.ts'

export { balanceOf, creditLimit, exposure } from './accounts.ts'
export { directionOf } from './pairs.ts'
export type { LedgerRefusal } from './refusal.ts'
export type { LedgerTables } from './tables.ts'
export { checkpointText, coldLedgerTables } from './tables.ts'
export { isMember } from './entry.ts'

export interface LedgerSigner {
  readonly site: SiteName
  readonly epoch: number
  readonly statement: Signer
  /** The earliest date of a new statement [AUDIT-2]. */
  readonly notBeforeEpochMs?: number
}

/** An entry that was just appended. */
export interface Logged<S extends Statement = Statement> {
  readonly sid: Sid
  readonly note: string
  readonly statement: S
  readonly index: number
}

export type Received =
  | ({ readonly kind: 'received' } & Logged<PairStatement>)
  /**
   * The statement was already logged, and nothing changed. `compared` is false if it is too old for
   * its bytes to be compared.
   */
  | {
      readonly kind: 'duplicate'
      readonly sid: Sid
      readonly n: number
      readonly compared: boolean
    }

export interface OpenedLedger {
  readonly federation: FederationId
  readonly genesis: Sid
}

type Sealed<Id> = Outcome<{ readonly note: string; readonly sid: Id }, LedgerRefusal>

/** Signs the `federation` statement as the founder. Its sid is the federation id. */
export function sealFederation(
  root: Signer,
  fields: {
    readonly name: string
    readonly founder: SiteName
    readonly nonce: string
    readonly at: number
  },
): Sealed<FederationId> {
  return sealed({ kind: 'federation', ...fields, root: toHex(root.key.publicKey) }, root)
}

/** Signs the genesis of an epoch with the site's root key. `after` is absent for epoch 1. */
export function sealGenesis(
  root: Signer,
  fields: {
    readonly fed: FederationId
    readonly site: SiteName
    readonly keys: SiteKeys
    readonly at: number
    readonly after?: {
      readonly epoch: number
      readonly genesis: Sid
      readonly closes: readonly EpochClose[]
    }
  },
): Sealed<Sid> {
  return sealed(
    {
      kind: 'genesis',
      e: (fields.after?.epoch ?? 0) + 1,
      fed: fields.fed,
      from: fields.site,
      to: everybody,
      n: 1,
      prev: '',
      at: fields.at,
      root: toHex(root.key.publicKey),
      keys: fields.keys,
      previous: fields.after?.genesis ?? '',
      closes: fields.after?.closes ?? [],
    },
    root,
  )
}

/**
 * Opens the log of `self` with entry 0 (federation) and entry 1 (genesis). Fails if already open.
 */
export function openLedger(
  view: View<LedgerTables>,
  self: SiteName,
  notes: { readonly federation: string; readonly genesis: string },
): Outcome<OpenedLedger, LedgerRefusal> {
  const federation = parseStatement(notes.federation)
  if (!federation.ok) return federation
  const genesis = parseStatement(notes.genesis)
  if (!genesis.ok) return genesis
  const { statement, sid } = genesis.value
  if (statement.kind !== 'genesis' || statement.from !== self) {
    return refuse({ reason: 'misdirected', detail: `entry 1 must be the genesis of ${self}` })
  }
  const trial = tentative(view)
  const first = logFederation(trial.view, self, federation.value, checkNow)
  if (!first.ok) return first
  const second = logPlaced(trial.view, genesis.value, checkNow)
  if (!second.ok) return second
  trial.keep()
  return ok({ federation: federation.value.sid, genesis: sid })
}

/**
 * Logs the policy that admits a site (none for the founder) and the site's genesis. Skips either if
 * it is already logged, so for `self` only the policy is new.
 */
export function admitMember(
  view: View<LedgerTables>,
  self: SiteName,
  notes: { readonly policy?: string; readonly genesis: string },
): Outcome<{ readonly site: SiteName; readonly logged: readonly Logged[] }, LedgerRefusal> {
  assert(openHead(view).site === self, 'a site must write only its own log')
  const genesis = parseStatement(notes.genesis)
  if (!genesis.ok) return genesis
  const member = genesis.value.statement
  if (member.kind !== 'genesis') return misdirected(`expected a genesis, got ${member.kind}`)
  const trial = tentative(view)
  const logged: Logged[] = []
  const steps: ParsedStatement[] = []
  if (notes.policy !== undefined) {
    const policy = parseStatement(notes.policy)
    if (!policy.ok) return policy
    const statement = policy.value.statement
    const isAdmission = statement.kind === 'policy' && statement.about === 'admit'
    if (!isAdmission || statement.admit !== member.from) {
      return misdirected(`expected the policy that admits ${member.from}`)
    }
    steps.push(policy.value)
  }
  for (const parsed of [...steps, genesis.value]) {
    const entry = logPlaced(trial.view, parsed, checkNow)
    if (!entry.ok) return entry
    if (entry.value.kind === 'logged') logged.push(loggedAt(parsed, parsed.statement, entry.value))
  }
  trial.keep()
  return ok({ site: member.from, logged })
}

/**
 * Logs a public statement of another member, or a local one from an earlier epoch. These may arrive
 * in any order and with gaps.
 */
export function logPublic(
  view: View<LedgerTables>,
  self: SiteName,
  note: string,
): Outcome<
  { readonly sid: Sid; readonly duplicate: boolean; readonly statement: ToEverybody },
  LedgerRefusal
> {
  const { site, epoch } = openHead(view)
  assert(site === self, 'a site must write only its own log')
  const parsed = parseStatement(note)
  if (!parsed.ok) return parsed
  const { statement, sid } = parsed.value
  // A first genesis comes with its admission; local statements of this epoch are only issued.
  const isOther =
    isToEverybody(statement) &&
    !(statement.from === self && statement.e >= epoch) &&
    !(statement.kind === 'genesis' && statement.e === 1)
  if (!isOther) {
    return misdirected(`expected a public statement of another site, got ${statement.kind}`)
  }
  const entry = logPlaced(view, parsed.value, checkNow)
  return entry.ok ? ok({ sid, duplicate: entry.value.kind === 'duplicate', statement }) : entry
}

/** Starts the next epoch of the log of `self`, with a genesis signed by its root key. */
export function openEpoch(
  view: View<LedgerTables>,
  self: SiteName,
  note: string,
): Outcome<Logged<GenesisStatement>, LedgerRefusal> {
  const { site, epoch } = openHead(view)
  assert(site === self, 'a site must write only its own log')
  return logOwn(view, note, 'genesis', epoch + 1)
}

/** Replaces the statement and witness keys of `self`, with a statement signed by its root key. */
export function changeKeys(
  view: View<LedgerTables>,
  self: SiteName,
  note: string,
): Outcome<Logged<KeyStatement>, LedgerRefusal> {
  const { site, epoch } = openHead(view)
  assert(site === self, 'a site must write only its own log')
  return logOwn(view, note, 'key', epoch)
}

function logOwn<K extends 'genesis' | 'key'>(
  view: View<LedgerTables>,
  note: string,
  kind: K,
  epoch: number,
): Outcome<Logged<Extract<Statement, { readonly kind: K }>>, LedgerRefusal> {
  const { site } = openHead(view)
  const parsed = parseStatement(note)
  if (!parsed.ok) return parsed
  const { statement } = parsed.value
  if (
    !isToEverybody(statement) ||
    statement.kind !== kind ||
    statement.from !== site ||
    statement.e !== epoch
  ) {
    return misdirected(
      `expected a ${kind} statement of ${site} in epoch ${epoch}, got ${statement.kind}`,
    )
  }
  const entry = logPlaced(view, parsed.value, checkNow)
  if (!entry.ok) return entry
  if (entry.value.kind !== 'logged')
    return misdirected(`this ${kind} statement is already in the log`)
  const own = statement as Extract<Statement, { readonly kind: K }>
  return ok(loggedAt(parsed.value, own, entry.value))
}

/** Signs a `key` statement with the root key, using the next number of the public sequence. */
export function sealKeys(
  view: View<LedgerTables>,
  root: Signer,
  fields: {
    readonly statement: string
    readonly witness: string
    readonly last: readonly LastNumber[]
    readonly at: number
  },
): Sealed<Sid> {
  const { site, epoch, federation } = openHead(view)
  const last = directionOf(view, site, everybody)
  return sealed(
    {
      kind: 'key',
      ...fields,
      e: epoch,
      fed: federation,
      from: site,
      to: everybody,
      n: last.n + 1,
      prev: last.sid,
      at: Math.max(fields.at, last.at),
    },
    root,
  )
}

/** Issues a statement: numbers and signs it, validates it as a receiver would, and appends it. */
export function issueStatement(
  view: View<LedgerTables>,
  signer: LedgerSigner,
  input: StatementInput,
): Outcome<Logged<PublicStatement | PairStatement>, LedgerRefusal> {
  const { site, epoch, federation } = openHead(view)
  assert(signer.site === site && signer.epoch === epoch, 'a site must write only its own log')
  const keys = view.get('ledgerMembers', site)?.keys
  assert(
    keys?.statement === toHex(signer.statement.key.publicKey),
    'the signer must use the current statement key',
  )
  const last = directionOf(view, site, input.to)
  const opens = last.e < epoch && input.kind === 'reconcile' && input.side === 'close'
  if (last.e !== epoch && !opens) {
    return refuse({ reason: 'wrong_epoch', expected: last.e, found: epoch })
  }
  const parsed = sealStatement(
    {
      ...input,
      e: epoch,
      fed: federation,
      from: site,
      n: opens ? 1 : last.n + 1,
      prev: opens ? '' : last.sid,
      // Timestamps in a sequence must not decrease, even if the clock was set back.
      at: Math.max(input.at, last.at, signer.notBeforeEpochMs ?? 0),
    },
    signer.statement,
  )
  if (!parsed.ok) return parsed
  const entry = logPlaced(view, parsed.value, signedByUs)
  if (!entry.ok) return entry
  assert(entry.value.kind === 'logged', 'a newly numbered statement cannot be a duplicate')
  const { statement } = parsed.value
  assert(
    isPublic(statement) || isBetweenSites(statement),
    'an issued statement must be public or between two sites',
  )
  return ok(loggedAt(parsed.value, statement, entry.value))
}

/** Logs a statement from `from` to `self`. A `gap` refusal contains the number to request. */
export function receiveStatement(
  view: View<LedgerTables>,
  self: SiteName,
  from: SiteName,
  note: string,
): Outcome<Received, LedgerRefusal> {
  assert(openHead(view).site === self, 'a site must write only its own log')
  const parsed = parseStatement(note)
  if (!parsed.ok) return parsed
  const { statement, sid } = parsed.value
  if (
    !isBetweenSites(statement) ||
    statement.from !== from ||
    statement.to !== self ||
    from === self
  ) {
    return misdirected(`expected a statement from ${from} to ${self}, got ${statement.kind}`)
  }
  const entry = logPlaced(view, parsed.value, checkNow)
  if (!entry.ok) return entry
  if (entry.value.kind === 'duplicate') {
    return ok({ kind: 'duplicate', sid, n: statement.n, compared: entry.value.compared })
  }
  return ok({ kind: 'received', ...loggedAt(parsed.value, statement, entry.value) })
}

/**
 * Logs a statement between `self` and `peer`, issued by either. A restored site uses this to
 * recover the statements that are missing from its backup.
 */
export function restoreStatement(
  view: View<LedgerTables>,
  self: SiteName,
  peer: SiteName,
  note: string,
): Outcome<Received, LedgerRefusal> {
  assert(openHead(view).site === self, 'a site must write only its own log')
  const parsed = parseStatement(note)
  if (!parsed.ok) return parsed
  const { statement, sid } = parsed.value
  const isOurs =
    isBetweenSites(statement) &&
    peer !== self &&
    ((statement.from === peer && statement.to === self) ||
      (statement.from === self && statement.to === peer))
  if (!isOurs) return misdirected(`expected a statement between ${peer} and ${self}`)
  const entry = logPlaced(view, parsed.value, checkNow)
  if (!entry.ok) return entry
  if (entry.value.kind === 'duplicate') {
    return ok({ kind: 'duplicate', sid, n: statement.n, compared: entry.value.compared })
  }
  return ok({ kind: 'received', ...loggedAt(parsed.value, statement, entry.value) })
}

/** Checks whether `self` signed this statement, even if it is not in the local log. */
export function isOwnStatement(view: View<LedgerTables>, self: SiteName, note: string): boolean {
  const parsed = parseStatement(note)
  if (!parsed.ok || parsed.value.statement.kind === 'federation') return false
  return parsed.value.statement.from === self && isAuthentic(view, parsed.value)
}

/** Returns the number of the next statement that this log expects from `from` to `to`. */
export function nextExpected(view: View<LedgerTables>, from: SiteName, to: SiteName): number {
  return directionOf(view, from, to).n + 1
}

/** Returns the number of the last statement that `self` issued to `to`, or 0 if there is none. */
export function lastIssued(view: View<LedgerTables>, self: SiteName, to: Addressee): number {
  return directionOf(view, self, to).n
}

const signedByUs: SignatureCheck = () => true

function loggedAt<S extends Statement>(
  { sid, note }: ParsedStatement,
  statement: S,
  entry: Extract<LoggedEntry, { readonly kind: 'logged' }>,
): Logged<S> {
  return { sid, note, statement, index: entry.index }
}

type ToEverybody = GenesisStatement | KeyStatement | PublicStatement

function isToEverybody(statement: Statement): statement is ToEverybody {
  return statement.kind !== 'federation' && statement.to === everybody
}

function isPublic(statement: Statement): statement is PublicStatement {
  return isToEverybody(statement) && statement.kind !== 'genesis' && statement.kind !== 'key'
}

function isBetweenSites(statement: Statement): statement is PairStatement {
  return statement.kind !== 'federation' && statement.to !== everybody
}

function sealed(
  statement: FederationStatement | GenesisStatement | KeyStatement,
  root: Signer,
): Sealed<Sid> {
  const parsed = sealStatement(statement, root)
  return parsed.ok ? ok({ note: parsed.value.note, sid: parsed.value.sid }) : parsed
}

function misdirected(detail: string): { readonly ok: false; readonly refusal: LedgerRefusal } {
  return refuse({ reason: 'misdirected', detail })
}
