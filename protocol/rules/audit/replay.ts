// Audits one log by replaying its leaves through the rules of the live ledger. Each violation
// becomes a finding that names its entry, and the replay continues. Invariants: only accounts,
// members, public statements and open credit holds must stay in memory; the caller decides where
// finished records are stored. Every leaf is added to the tree, even if it is rejected.

import { unreachable } from '../../base/assert.ts'
import { fromUtf8 } from '../../base/encoding.ts'
import {
  compareBytes,
  type FederationId,
  type Hash,
  type Sid,
  type SiteName,
} from '../../base/ids.ts'
import { emptyFrontier, root } from '../../base/merkle.ts'
import type { View } from '../../base/tables.ts'
import { decisionsOf, excludedBy, replayConsents, replayDecisions } from '../ledger/decisions.ts'
import { logFederation, logPlaced, type SignatureCheck } from '../ledger/entry.ts'
import type { Ballot } from '../ledger/motion.ts'
import { describeLedgerRefusal, type LedgerRefusal } from '../ledger/refusal.ts'
import {
  everybody,
  parseStatement,
  type ParsedStatement,
  type PlacedStatement,
  type Statement,
  type Usage,
} from '../ledger/statement.ts'
import {
  appendLeaf,
  directionKey,
  ledgerHead,
  openHead,
  putHead,
  type Decision,
  type Direction,
  type LedgerTables,
  type MemberKeys,
} from '../ledger/tables.ts'
import { balancesOf, type Balances } from './balances.ts'
import { openCauses } from './causes.ts'
import type { Documents } from './documents.ts'
import { openObserver, type Observations } from './observations.ts'
import { openReplayTables, type ReplayTables, type TableOptions } from './replay-tables.ts'

/** The invariants of docs/internals/ledger.md that an audit verifies. */
export type Invariant =
  | 'I1'
  | 'I2'
  | 'I3'
  | 'I4'
  | 'I5'
  | 'I6'
  | 'I7'
  | 'I8'
  | 'I9'
  | 'I10'
  | 'I11'
  | 'I12'
  | 'I13'
  | 'I14'

/**
 * A violation of an invariant. `index` is the entry, or undefined if the entire log is affected.
 */
export interface Finding {
  readonly site: SiteName
  readonly index: number | undefined
  readonly rule: Invariant
  readonly detail: string
  /** The earlier entry of the same log that caused this finding. */
  readonly cause?: number
  /** The sites of which at least one is at fault, if the files do not show which; `site` is then ''. */
  readonly between?: readonly SiteName[]
}

/** Position of a public statement, by any site, in this log. */
interface PublicNumber {
  readonly site: SiteName
  readonly e: number
  readonly n: number
  readonly sid: Sid
  /** A pruned statement has no date, and keys are declared offline, by another clock. */
  readonly at: number | undefined
}

/** The result of a replay, with everything that other logs must agree with. */
export interface LogSummary extends Balances, Observations {
  readonly site: SiteName
  readonly federation: FederationId
  readonly federationName: string
  readonly epoch: number
  /** Index of the first replayed entry: 0, or the size of the initial snapshot. */
  readonly from: number
  readonly size: number
  readonly root: Uint8Array
  /** The key that must sign the log's checkpoints, in hexadecimal. */
  readonly logKey: string
  readonly members: ReadonlyMap<SiteName, MemberKeys>
  /** Key `from>to`. */
  readonly directions: ReadonlyMap<string, Direction>
  readonly publics: readonly PublicNumber[]
  /** The decisions that were proven, and the members that the last one excludes [GOVERN-5]. */
  readonly decisions: readonly Decision[]
  readonly excluded: readonly SiteName[]
  /** Commitments for which the auditor has the documents. */
  readonly opened: ReadonlySet<Hash>
  /** The jobs that these commitments belong to. */
  readonly openedJobs: ReadonlySet<Hash>
}

/** A parsed leaf that awaits replay: its statement, or the parse error. */
export type ReadLeaf = ParsedStatement | LedgerRefusal

export interface Replay extends Pick<ReplayTables, 'load'> {
  /** Replays the next leaf. Returns its findings, the most important first. */
  leaf(bytes: Uint8Array): Finding[]
  /** Like `leaf`, for a leaf that `readLeaf` has already parsed. */
  take(bytes: Uint8Array, read: ReadLeaf): Finding[]
  /**
   * Does the long part of `take` for a snapshot in small steps, for a caller that must not block.
   */
  prepare(read: ReadLeaf): Iterable<undefined>
  /** Returns the number of leaves so far and their root hash. */
  head(): { readonly size: number; readonly root: Uint8Array }
  /** Returns undefined if the log does not start with its two opening entries. */
  summary(): LogSummary | undefined
}

export interface ReplayOptions extends TableOptions {
  /** Private documents that were disclosed to the auditor. */
  readonly documents?: Documents
  /** The decisions that were exported with the log. */
  readonly decisions?: readonly Ballot[]
  /** For a member, which has verified the decisions itself: whether one names this authority. */
  readonly mayGrant?: (site: SiteName) => boolean
}

/** Replays the log of `self`. */
export function openReplay(
  self: SiteName,
  check: SignatureCheck,
  options: ReplayOptions = {},
): Replay {
  const tables = openReplayTables(options)
  const { view } = tables
  const from = ledgerHead(view)?.frontier.size ?? 0
  const causes = openCauses()
  const seen = openObserver(self, new Map(view.entries('ledgerDirections')))
  const [opened, openedJobs] = [new Set<Hash>(), new Set<Hash>()]
  const openAll = (statement: Statement, index: number, before: Usage | undefined): Finding[] =>
    (options.documents?.open(statement, before) ?? []).flatMap(({ hash, kind, mismatch }) => {
      opened.add(hash)
      const job = jobOf(view, statement)
      if (job) openedJobs.add(job)
      const detail = `its ${kind} document does not match: ${mismatch}`
      return mismatch === undefined ? [] : [{ site: self, index, rule: 'I13' as const, detail }]
    })
  // A decision can be proven only after the log has the keys of its voters.
  const adoptDecisions = (): void => {
    if (options.decisions && ledgerHead(view)) replayDecisions(view, options.decisions)
  }
  const take = (bytes: Uint8Array, read: ReadLeaf): Finding[] => {
    const index = ledgerHead(view)?.frontier.size ?? 0
    const parsed = 'reason' in read ? undefined : read
    if (parsed?.statement.kind === 'grant') {
      const { from: author } = parsed.statement
      if (options.mayGrant?.(author)) view.put('grantors', author, { isUsed: false })
      if (!view.get('grantors', author)) adoptDecisions()
    }
    const before =
      options.documents && parsed?.statement.kind === 'usage'
        ? view.get('ledgerHolds', parsed.statement.hold)?.used
        : undefined
    const state = parsed && isSnapshotOf(self, parsed.statement, view) ? tables.state() : undefined
    const refusals =
      'reason' in read
        ? [read]
        : index === 0
          ? replayFirst(view, self, read, check)
          : replayLater(view, self, read, { check, index })
    if ((ledgerHead(view)?.frontier.size ?? 0) === index) refuseLeaf(view, self, bytes)
    if (parsed) seen.entry(parsed, { index, isSound: refusals.length === 0 })
    const findings = refusals.map((refusal): Finding => {
      const cause = causes.causeOf(parsed?.statement, refusal)
      const detail = describeLedgerRefusal(refusal)
      const finding = { site: self, index, rule: invariantOf(refusal), detail }
      return cause === undefined ? finding : { ...finding, cause }
    })
    if (findings.length > 0) {
      const isItself = parsed !== undefined && refusals[0]?.reason !== 'bad_signature'
      causes.missed(parsed, { index, cause: findings[0]?.cause, isItself })
    } else if (parsed) findings.push(...openAll(parsed.statement, index, before))
    if (
      parsed?.statement.kind === 'snapshot' &&
      state !== undefined &&
      parsed.statement.state !== state
    ) {
      const detail = `the snapshot state is ${parsed.statement.state}, but the preceding entries yield ${state}`
      findings.push({ site: self, index, rule: 'I10', detail })
    }
    return findings
  }
  return {
    leaf: (bytes) => take(bytes, readLeaf(bytes)),
    take,
    load: (record) => tables.load(record),
    prepare: (read) =>
      !('reason' in read) && isSnapshotOf(self, read.statement, view) ? tables.hashState() : [],
    head() {
      const frontier = ledgerHead(view)?.frontier ?? emptyFrontier
      return { size: frontier.size, root: root(frontier) }
    },
    summary() {
      adoptDecisions()
      replayConsents(view, options.decisions ?? [])
      return summarize(
        view,
        self,
        { ...seen.summary(), opened, openedJobs, from },
        seen.publicDates,
      )
    },
  }
}

function jobOf(view: View<LedgerTables>, statement: Statement): Hash | undefined {
  if (statement.kind === 'contract' && statement.side === 'offer') return statement.job
  const hold = statement.kind === 'usage' ? view.get('ledgerHolds', statement.hold) : statement
  return hold && 'contract' in hold
    ? view.get('ledgerContracts', hold.contract)?.terms.job
    : undefined
}

/** Checks whether the statement is the log author's snapshot of all preceding entries. */
function isSnapshotOf(self: SiteName, statement: Statement, view: View<LedgerTables>): boolean {
  const head = ledgerHead(view)
  return (
    statement.kind === 'snapshot' &&
    statement.from === self &&
    head !== undefined &&
    statement.e === head.epoch &&
    statement.size === head.frontier.size
  )
}

/** Parses the statement in a leaf. Rejects non-canonical encodings. */
export function readLeaf(bytes: Uint8Array): ReadLeaf {
  // The fast decoder replaces invalid UTF-8 with U+FFFD; if that occurs, use the strict decoder.
  const quick = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('utf8')
  const text = quick.includes('\ufffd') ? fromUtf8(bytes) : quick
  if (text === undefined) return { reason: 'malformed', detail: 'the entry is not valid UTF-8' }
  const parsed = parseStatement(text)
  return parsed.ok ? parsed.value : parsed.refusal
}

function replayFirst(
  view: View<LedgerTables>,
  self: SiteName,
  parsed: ParsedStatement,
  check: SignatureCheck,
): LedgerRefusal[] {
  const logged = logFederation(view, self, parsed, check)
  return logged.ok ? [] : [logged.refusal]
}

function replayLater(
  view: View<LedgerTables>,
  self: SiteName,
  parsed: ParsedStatement,
  { check, index }: { readonly check: SignatureCheck; readonly index: number },
): LedgerRefusal[] {
  const { statement, sid } = parsed
  const opens = statement.kind === 'genesis' && statement.from === self && statement.e === 1
  if (opens !== (index === 1)) {
    const detail = `the first genesis of ${self} must be entry 1 and no other`
    return [{ reason: 'misdirected', detail }]
  }
  const logged = logPlaced(view, parsed, check)
  if (logged.ok) {
    if (logged.value.kind === 'logged') return []
    const detail = 'this statement, or another with the same number, is already in the log'
    return [{ reason: 'wrong_state', detail }]
  }
  const { refusal } = logged
  if (statement.kind === 'federation') return [refusal]
  if (isOutOfSequence(refusal)) {
    // Report the error once, and resume the sequence from this entry.
    const { e, n, prev, at } = statement
    resume(view, self, statement, { e, n: n - 1, sid: prev, at })
    const again = logPlaced(view, parsed, check)
    if (again.ok) return [refusal]
    resume(view, self, statement, { e, n, sid, at })
    return [refusal, again.refusal]
  }
  if (isAuthentic(refusal)) {
    const { e, n, at } = statement
    resume(view, self, statement, { e, n, sid, at })
  }
  return [refusal]
}

/** Resumes a sequence after a rejected entry. */
function resume(
  view: View<LedgerTables>,
  self: SiteName,
  { from, to }: PlacedStatement,
  at: Direction,
): void {
  if (to !== everybody || from === self) view.put('ledgerDirections', directionKey(from, to), at)
}

function isOutOfSequence({ reason }: LedgerRefusal): boolean {
  return reason === 'gap' || reason === 'wrong_prev' || reason === 'time_fell'
}

/** Checks whether only the content was rejected, while signature and sequence number were valid. */
function isAuthentic({ reason }: LedgerRefusal): boolean {
  return (
    reason === 'unknown_reference' ||
    reason === 'wrong_state' ||
    reason === 'fell' ||
    reason === 'too_much' ||
    reason === 'over_limit' ||
    reason === 'over_grant' ||
    reason === 'frozen' ||
    reason === 'wrong_amount'
  )
}

/** Adds a rejected leaf to the tree. */
function refuseLeaf(view: View<LedgerTables>, self: SiteName, bytes: Uint8Array): void {
  if (!ledgerHead(view)) putHead(view, { ...unopened, site: self })
  appendLeaf(view, bytes)
}

/** Placeholder head for a log whose first entry is not a federation statement. */
const unopened = {
  epoch: 1,
  federation: '' as FederationId,
  federationName: '',
  founder: '' as SiteName,
  founderRoot: '',
  frontier: emptyFrontier,
}

function invariantOf(refusal: LedgerRefusal): Invariant {
  switch (refusal.reason) {
    case 'malformed':
    case 'unknown_kind':
      return 'I11'
    case 'misdirected':
    case 'wrong_federation':
    case 'not_member':
    case 'wrong_epoch':
    case 'bad_key':
    case 'bad_signature':
      return 'I1'
    case 'gap':
    case 'fork':
    case 'wrong_prev':
      return 'I2'
    case 'time_fell':
      return 'I8'
    case 'unknown_reference':
    case 'wrong_state':
    case 'fell':
    case 'too_much':
      return 'I5'
    case 'frozen':
    case 'over_limit':
      return 'I6'
    case 'over_grant':
      return 'I7'
    case 'wrong_amount':
      return 'I12'
    default:
      return unreachable(refusal)
  }
}

function summarize(
  view: View<LedgerTables>,
  self: SiteName,
  seen: Observations & Pick<LogSummary, 'opened' | 'openedJobs' | 'from'>,
  publicDates: ReadonlyMap<string, number>,
): LogSummary | undefined {
  const own = view.get('ledgerMembers', self)
  if (!own) return undefined
  const { federation, federationName, epoch, frontier } = openHead(view)
  const decisions = decisionsOf(view)
  const publics = [...view.entries('ledgerPublics')].map(([key, { sid }]) => {
    const [site = '', number = ''] = key.split('>*#')
    const [e, n] = number.split('/').map(Number)
    return { site: site as SiteName, e: e ?? 0, n: n ?? 0, sid, at: publicDates.get(key) }
  })
  return {
    site: self,
    federation,
    federationName,
    epoch,
    size: frontier.size,
    root: root(frontier),
    logKey: own.keys.log,
    members: new Map(view.entries('ledgerMembers')) as Map<SiteName, MemberKeys>,
    directions: new Map(view.entries('ledgerDirections')),
    publics: publics.toSorted((a, b) => compareBytes(a.site, b.site) || a.e - b.e || a.n - b.n),
    ...balancesOf(view),
    decisions,
    excluded: excludedBy(view, decisions.at(-1)?.motion ?? { expelled: [] }),
    ...seen,
  }
}
