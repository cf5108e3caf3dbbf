// Validates a statement and appends it to a log. The checks are, in order of precedence:
// addressing, federation, membership, epoch, signature and sequence. The statement is then applied
// (public-statements.ts) and the entry is written.
//
// Invariants: a refusal writes nothing. Sequences between this site and another have no gaps.
// Sequences of other sites' public statements may have gaps, but never two statements with the same
// number.

import { verifySealed, type Sealed } from '../../base/envelope.ts'
import type { Sid, SiteName } from '../../base/ids.ts'
import { emptyFrontier } from '../../base/merkle.ts'
import type { Verifier } from '../../base/note.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import type { View } from '../../base/tables.ts'
import { checkKeys, erasOf, keyOf, keysAt, withKeys } from './keys.ts'
import { renewalsMax } from './membership.ts'
import { directionOf } from './pairs.ts'
import { applyStatement } from './public-statements.ts'
import type { LedgerRefusal } from './refusal.ts'
import {
  everybody,
  signerNameOf,
  type ParsedStatement,
  type PlacedStatement,
  type StatementOf,
} from './statement.ts'
import {
  appendEntry,
  directionKey,
  ledgerHead,
  numberKey,
  openHead,
  publicKey,
  putHead,
  type Direction,
  type LedgerTables,
  type MemberKeys,
  type RetiredKeys,
} from './tables.ts'

/** Verifies a signature. The audit substitutes an implementation that verifies in batches. */
export type SignatureCheck = (sealed: Sealed, verifier: Verifier) => boolean

export const checkNow: SignatureCheck = verifySealed

export type LoggedEntry =
  | { readonly kind: 'logged'; readonly index: number }
  /** Nothing was written. `compared` is true if the bytes are known to be identical. */
  | { readonly kind: 'duplicate'; readonly compared: boolean }

const firstEpoch = 1

/** Writes entry 0, which identifies the federation and opens the log of `self`. */
export function logFederation(
  view: View<LedgerTables>,
  self: SiteName,
  parsed: ParsedStatement,
  check: SignatureCheck,
): Outcome<{ readonly index: number }, LedgerRefusal> {
  const { statement, sealed, sid, note } = parsed
  if (ledgerHead(view)) return refuse({ reason: 'wrong_state', detail: 'the log is already open' })
  if (statement.kind !== 'federation') {
    return misdirected(`entry 0 must be a federation statement, not ${statement.kind}`)
  }
  const key = keyOf(statement.root)
  if (!key.ok) return key
  if (!signed(sealed, signerNameOf(statement), key.value, check)) return badSignature(parsed)
  // Nothing below can fail.
  const { name, founder, root } = statement
  putHead(view, {
    site: self,
    epoch: firstEpoch,
    federation: sid,
    federationName: name,
    founder,
    founderRoot: root,
    frontier: emptyFrontier,
  })
  view.put('ledgerAdmissions', founder, {
    site: founder,
    root,
    genesis: '',
    sponsor: founder,
    policy: '',
  })
  return ok({ index: appendEntry(view, { note, number: 'federation' }) })
}

/** Writes any entry after the first. */
export function logPlaced(
  view: View<LedgerTables>,
  parsed: ParsedStatement,
  check: SignatureCheck,
): Outcome<LoggedEntry, LedgerRefusal> {
  const head = openHead(view)
  const { statement, sid, note } = parsed
  if (statement.kind === 'federation')
    return misdirected('a federation statement is only valid as entry 0')
  const self = head.site
  const { from, to, e, n, at } = statement
  if (from !== self && to !== self && to !== everybody) {
    return misdirected(`a statement from ${from} to ${to} does not belong in the log of ${self}`)
  }
  if (to === everybody && view.get('ledgerPublics', publicKey(from, e, n))?.sid === sid) {
    return ok({ kind: 'duplicate', compared: true })
  }
  const authentic = authenticate(view, parsed, statement, check)
  if (!authentic.ok) return authentic
  const position = isUnordered(view, statement)
    ? positionAmongPublics(view, statement, sid)
    : positionInSequence(view, statement, sid)
  if (!position.ok) return position
  if (position.value !== 'next') {
    return ok({ kind: 'duplicate', compared: position.value === 'same' })
  }
  if (statement.kind !== 'genesis' && statement.kind !== 'key') {
    const applied = applyStatement(view, statement, { sid, index: head.frontier.size, self })
    if (!applied.ok) return applied
  }
  // Nothing below can fail.
  if (statement.kind === 'genesis') enroll(view, statement, sid)
  if (statement.kind === 'key') replaceKeys(view, statement)
  if (to === everybody) {
    view.put('ledgerPublics', publicKey(from, e, n), { sid, prev: statement.prev })
  }
  if (!isUnordered(view, statement)) {
    view.put('ledgerDirections', directionKey(from, to), { e, n, sid, at })
  }
  const number = numberKey(from, to, { e, n })
  return ok({ kind: 'logged', index: appendEntry(view, { note, number }) })
}

/**
 * Checks whether a statement may arrive out of order. This applies to other sites' public
 * statements, and to local ones of an earlier epoch, which a restored site recovers from its peers.
 */
function isUnordered(view: View<LedgerTables>, { from, to, e }: PlacedStatement): boolean {
  const { site: self, epoch } = openHead(view)
  return to === everybody && (from !== self || e < epoch)
}

/** Checks whether the statement was signed with the key that is valid at its sequence position. */
export function isAuthentic(view: View<LedgerTables>, parsed: ParsedStatement): boolean {
  const { statement } = parsed
  return statement.kind !== 'federation' && authenticate(view, parsed, statement, checkNow).ok
}

/**
 * Checks membership: a chain of admissions leads to the founder, and the site's genesis is logged.
 */
export function isMember(view: View<LedgerTables>, site: SiteName): boolean {
  return (
    view.get('ledgerAdmissions', site) !== undefined &&
    view.get('ledgerMembers', site) !== undefined
  )
}

function authenticate(
  view: View<LedgerTables>,
  parsed: ParsedStatement,
  statement: PlacedStatement,
  check: SignatureCheck,
): Outcome<undefined, LedgerRefusal> {
  const { federation } = openHead(view)
  if (statement.fed !== federation) {
    return refuse({ reason: 'wrong_federation', expected: federation, found: statement.fed })
  }
  if (statement.kind === 'genesis') return authenticateGenesis(view, parsed, statement, check)
  if (!isMember(view, statement.from)) return refuse({ reason: 'not_member', site: statement.from })
  if (statement.to !== everybody && !isMember(view, statement.to)) {
    return refuse({ reason: 'not_member', site: statement.to })
  }
  const member = view.get('ledgerMembers', statement.from)
  if (!member) return refuse({ reason: 'not_member', site: statement.from })
  if (statement.kind === 'key') return authenticateKey(member, parsed, statement, check)
  const keys = keysAt(member, statement)
  if (!keys) {
    return refuse({ reason: 'wrong_epoch', expected: member.epoch, found: statement.e })
  }
  const key = keyOf(keys.statement)
  if (!key.ok) return key
  return signed(parsed.sealed, signerNameOf(statement), key.value, check)
    ? ok(undefined)
    : badSignature(parsed)
}

/** Verifies a genesis against the root key in the admission or in the federation statement. */
function authenticateGenesis(
  view: View<LedgerTables>,
  parsed: ParsedStatement,
  statement: StatementOf<'genesis'>,
  check: SignatureCheck,
): Outcome<undefined, LedgerRefusal> {
  const { site: self, founder, founderRoot } = openHead(view)
  const admission = view.get('ledgerAdmissions', statement.from)
  const member = view.get('ledgerMembers', statement.from)
  // A site's own genesis opens its log, before any admission is logged.
  if (!admission && statement.from !== self) {
    return refuse({ reason: 'not_member', site: statement.from })
  }
  const wrongState = (detail: string) => refuse<LedgerRefusal>({ reason: 'wrong_state', detail })
  if (statement.n !== 1 || statement.prev !== '') {
    return wrongState('a genesis must be statement 1 of its epoch')
  }
  if (statement.e === firstEpoch) {
    if (statement.previous !== '' || statement.closes.length > 0) {
      return wrongState('the genesis of the first epoch cannot refer to an earlier epoch')
    }
    if (
      admission &&
      (admission.root !== statement.root ||
        (admission.genesis !== '' && admission.genesis !== parsed.sid))
    ) {
      return wrongState(`${statement.from} was admitted with a different genesis`)
    }
    if (statement.from === founder && statement.root !== founderRoot) {
      return wrongState(`${founder} founded the federation with a different root key`)
    }
  } else {
    const problem = checkSuccessor(member, statement)
    if (problem) return refuse(problem)
  }
  const keys = checkKeys(statement.root, statement.keys)
  if (!keys.ok) return keys
  return signed(parsed.sealed, signerNameOf(statement), keys.value, check)
    ? ok(undefined)
    : badSignature(parsed)
}

/**
 * Checks that the genesis of a later epoch follows the latest known one; returns a refusal if not.
 */
function checkSuccessor(
  member: MemberKeys | undefined,
  change: StatementOf<'genesis'>,
): LedgerRefusal | undefined {
  if (!member || change.e !== member.epoch + 1) {
    return { reason: 'wrong_epoch', expected: (member?.epoch ?? 0) + 1, found: change.e }
  }
  if (change.previous !== member.genesis || change.root !== member.root) {
    return {
      reason: 'wrong_state',
      detail: `the new epoch of ${change.from} follows a different genesis or root key`,
    }
  }
  if (member.retired.length >= renewalsMax) return tooManyKeys(change.from)
  const known = erasOf(member).map(({ keys }) => keys)
  const used = new Set(known.flatMap(({ log, statement }) => [log, statement]))
  const isReused = [change.keys.log, change.keys.statement].some((key) => used.has(key))
  return isReused
    ? { reason: 'bad_key', detail: 'a new epoch requires new log and statement keys' }
    : undefined
}

/** Limits the key history that every site must store for one site. */
function tooManyKeys(site: SiteName): LedgerRefusal {
  return {
    reason: 'bad_key',
    detail: `${site} has reached the limit of ${renewalsMax} key and epoch changes`,
  }
}

/**
 * Verifies that a `key` statement is signed with the root key and that its keys are new. One from
 * an earlier epoch may arrive late, when a restored site recovers it from its peers.
 */
function authenticateKey(
  member: MemberKeys,
  parsed: ParsedStatement,
  change: StatementOf<'key'>,
  check: SignatureCheck,
): Outcome<undefined, LedgerRefusal> {
  if (change.e > member.epoch) {
    return refuse({ reason: 'wrong_epoch', expected: member.epoch, found: change.e })
  }
  if (member.retired.length >= renewalsMax) return refuse(tooManyKeys(change.from))
  const before = erasOf(member).map(({ keys }) => keys.statement)
  if (before.includes(change.statement)) {
    return refuse({ reason: 'bad_key', detail: 'the statement key was used before' })
  }
  const { statement, witness } = change
  const keys = checkKeys(member.root, { ...member.keys, statement, witness })
  if (!keys.ok) return keys
  return signed(parsed.sealed, signerNameOf(change), keys.value, check)
    ? ok(undefined)
    : badSignature(parsed)
}

function signed(
  sealed: Sealed,
  name: string,
  publicKey: Uint8Array,
  check: SignatureCheck,
): boolean {
  return sealed.signerName === name && check(sealed, { name, publicKey })
}

function enroll(view: View<LedgerTables>, statement: StatementOf<'genesis'>, sid: Sid): void {
  const { from: site, e: epoch, root, keys } = statement
  const before = view.get('ledgerMembers', site)
  const retired: readonly RetiredKeys[] = before
    ? [...before.retired, { epoch: before.epoch, keys: before.keys, endedBy: 0, last: [] }]
    : []
  view.put('ledgerMembers', site, { genesis: sid, epoch, root, keys, retired })
  const head = openHead(view)
  if (site === head.site) putHead(view, { ...head, epoch })
}

function replaceKeys(view: View<LedgerTables>, statement: StatementOf<'key'>): void {
  const member = view.get('ledgerMembers', statement.from)
  if (!member) return
  view.put('ledgerMembers', statement.from, withKeys(member, statement))
}

type Position = 'next' | 'same' | 'older'

/** [LEDGER-4] Checks a sequence between this site and another: no gaps, and each `prev` matches. */
function positionInSequence(
  view: View<LedgerTables>,
  statement: PlacedStatement,
  sid: Sid,
): Outcome<Position, LedgerRefusal> {
  const { e, n, prev, at } = statement
  const last = lastBefore(view, statement)
  if (e !== last.e) return refuse({ reason: 'wrong_epoch', expected: last.e, found: e })
  if (n > last.n + 1) return refuse({ reason: 'gap', expected: last.n + 1, found: n })
  if (n < last.n) return ok('older')
  if (n === last.n) {
    return sid === last.sid
      ? ok('same')
      : refuse({ reason: 'fork', n, known: last.sid as Sid, found: sid })
  }
  if (prev !== last.sid) return refuse({ reason: 'wrong_prev', expected: last.sid, found: prev })
  if (at < last.at) return refuse({ reason: 'time_fell', before: last.at, found: at })
  return ok('next')
}

/**
 * Returns the required predecessor of a statement. A sequence restarts with a genesis, or with a
 * `close` from a site that has started a new epoch and correctly names the end of its old sequence.
 */
function lastBefore(view: View<LedgerTables>, statement: PlacedStatement): Direction {
  const { from, to, e, n } = statement
  const last = directionOf(view, from, to)
  if (e <= last.e || n !== 1) return last
  const fresh: Direction = { e, n: 0, sid: '', at: last.at }
  if (statement.kind === 'genesis') return fresh
  const opens =
    statement.kind === 'reconcile' &&
    statement.side === 'close' &&
    statement.issued === last.n &&
    statement.own === last.sid &&
    (view.get('ledgerMembers', from)?.epoch ?? 1) >= e
  return opens ? fresh : last
}

/**
 * Checks another site's public statement. These may arrive in any order, but each number occurs
 * once and must be consistent with its neighbors.
 */
function positionAmongPublics(
  view: View<LedgerTables>,
  statement: PlacedStatement,
  sid: Sid,
): Outcome<Position, LedgerRefusal> {
  const { from, e, n, prev } = statement
  const known = view.get('ledgerPublics', publicKey(from, e, n))
  if (known) {
    return known.sid === sid
      ? ok('same')
      : refuse({ reason: 'fork', n, known: known.sid, found: sid })
  }
  const before = n === 1 ? '' : view.get('ledgerPublics', publicKey(from, e, n - 1))?.sid
  if (before !== undefined && before !== prev) {
    return refuse({ reason: 'wrong_prev', expected: before, found: prev })
  }
  const after = view.get('ledgerPublics', publicKey(from, e, n + 1))
  if (after && after.prev !== sid) {
    return refuse({ reason: 'wrong_prev', expected: after.prev, found: sid })
  }
  return ok('next')
}

function misdirected(detail: string): { readonly ok: false; readonly refusal: LedgerRefusal } {
  return refuse({ reason: 'misdirected', detail })
}

function badSignature({ statement, sealed }: ParsedStatement): {
  readonly ok: false
  readonly refusal: LedgerRefusal
} {
  const expected = signerNameOf(statement)
  return refuse({ reason: 'bad_signature', signer: sealed.signerName, expected })
}
