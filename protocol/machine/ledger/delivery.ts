// Issues statements to individual sites and resends them until they are acknowledged. Each site's
// counter reports how many it has received, so lost, duplicated and reordered messages are harmless
// [DELIVER-1].

import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { refuse, type Outcome } from '../../base/outcome.ts'
import { zeroMicrocredits, type Microcredits } from '../../base/units.ts'
import { offerLagMs } from '../../rules/ledger/billing-time.ts'
import {
  directionOf,
  issueStatement,
  lastIssued,
  receiveStatement,
  type LedgerRefusal,
  type Logged,
} from '../../rules/ledger/ledger.ts'
import type { PairStatement, StatementInput } from '../../rules/ledger/statement.ts'
import { reach } from '../links/reach.ts'
import {
  isRecovering,
  isWritingSnapshot,
  noteCounterReceived,
  whyNoStatementsTo,
  type NotReady,
} from '../links/readiness.ts'
import type { MessageOf } from '../model/messages.ts'
import { outboxKey } from '../model/tables.ts'
import { signingTime } from '../model/time-doubt.ts'
import { change, count, send, setTimer, type Turn } from '../model/turn.ts'
import { desiredLimit, noteSource } from './credit-limits.ts'
import { onOldStatement, onStatementRefused } from './evidence-search.ts'
import { isFrozen } from './evidence.ts'
import { scheduleReconcile } from './quiet.ts'
import { wantReceipt } from './receipts.ts'
import { countingTransfers } from './transfers.ts'

const retryMs = 3_000
/** Maximum number of unacknowledged statements in flight to one peer. */
const unansweredMax = 512

type PairInput = Extract<StatementInput, { readonly to: SiteName }>

/** Omits the timestamp, which is the time of the step. */
type Unstamped<T> = T extends unknown ? Omit<T, 'at'> : never

/** Why a valid statement cannot be issued now; a retry may succeed. */
export type NotIssued = NotReady | { readonly reason: 'writing_snapshot' }

/** Issues a statement to one peer: logs it and queues it for delivery [DELIVER-5]. */
export function issue(
  turn: Turn,
  input: Unstamped<PairInput>,
): Outcome<Logged, LedgerRefusal | NotIssued> {
  const notReady = whyNoStatementsTo(turn, input.to)
  if (!notReady) return issueUnchecked(turn, input)
  // Once the peer's counter has arrived, the caller's timer or `issueOverdue` retries.
  if (notReady.reason === 'not_heard') reach(turn, input.to)
  return refuse<NotIssued>(isWritingSnapshot(turn) ? { reason: 'writing_snapshot' } : notReady)
}

/** Like `issue`, but without waiting for the peer's counter, for callers that know its state. */
export function issueUnchecked(
  turn: Turn,
  input: Unstamped<PairInput>,
): Outcome<Logged, LedgerRefusal> {
  const { view, self } = turn
  const issued = countingTransfers(turn, (watched) =>
    issueStatement(watched, self.signer, { ...input, at: dateOf(turn, input) } as StatementInput),
  )
  if (!issued.ok) return issued
  view.put('outbox', outboxKey(input.to, lastIssued(view, self.site, input.to)), issued.value.note)
  turn.toDeliver.add(input.to)
  scheduleReconcile(turn, input.to)
  wantReceipt(turn, issued.value as Logged<PairStatement>)
  return issued
}

/**
 * [CLOCK-7] A host whose clock was once ahead cannot date its agreement earlier than its last
 * statement, so the offer is dated late enough for it [LEDGER-6].
 */
function dateOf(turn: Turn, input: Unstamped<PairInput>): number {
  const at = signingTime(turn)
  if (input.kind !== 'contract' || input.side !== 'offer') return at
  return Math.max(at, directionOf(turn.view, input.to, turn.self.site).at - offerLagMs)
}

/** [DELIVER-4] Returns whether the backlog for this peer is too large to start new work with it. */
export function outboxFull({ view, self }: Turn, peer: SiteName): boolean {
  const waiting = lastIssued(view, self.site, peer) - (view.get('delivery', peer)?.acked ?? 0)
  return waiting >= limits.outboxStatementsPerPeer
}

/**
 * How a peer's copy of this site's statements compares with the local log, by the peer's counter.
 */
export type CopyState =
  /** The peer has no more statements than the local log. */
  | 'level'
  /** The peer claims to have more. */
  | 'ahead'
  /** The peer's counter refers to an earlier epoch of this site. */
  | 'behind'

type OnLogged = (logged: Logged<PairStatement>) => void

/**
 * Logs a peer's new statements and passes each to `react`, in order. While the peer claims to have
 * more of this site's statements than the local log, its own are deferred, because they may respond
 * to missing ones.
 */
export function onStatements(
  turn: Turn,
  from: SiteName,
  message: MessageOf<'statements'>,
  react: OnLogged,
): CopyState {
  const isClosed = hasClosed(turn, from, message)
  const state = acknowledge(turn, from, message)
  if (message.heard === 0) turn.toDeliver.add(from)
  if (state !== 'ahead' || isClosed) {
    for (const note of message.notes) if (!receiveNote(turn, from, note, react)) break
  }
  if (message.notes.length > 0) turn.toDeliver.add(from)
  return state
}

/**
 * Returns whether the peer has closed this site's old sequence: the old sequence has been read
 * completely, and the peer's counter is at the start of the new epoch.
 */
function hasClosed({ view, self }: Turn, peer: SiteName, { have, have_e }: Counter): boolean {
  return (
    have === 0 &&
    have_e === self.signer.epoch &&
    isRecovering(view, peer) &&
    view.get('histories', peer)?.isRead === true
  )
}

/** Returns false if the statement is refused, in which case the following ones would be too. */
export function receiveNote(turn: Turn, from: SiteName, note: string, react: OnLogged): boolean {
  const { view, self } = turn
  const received = countingTransfers(turn, (watched) =>
    receiveStatement(watched, self.site, from, note),
  )
  if (!received.ok) {
    onStatementRefused(turn, note, received.refusal)
    return noteTrouble(turn, from, received.refusal)
  }
  if (received.value.kind === 'duplicate') {
    if (!received.value.compared) onOldStatement(turn, note)
    return true
  }
  if (view.get('troubles', from)) view.remove('troubles', from)
  scheduleReconcile(turn, from)
  react(received.value)
  return true
}

/** [DELIVER-2] The local counter requests a gap. Any other refusal is shown to administrators. */
function noteTrouble(turn: Turn, from: SiteName, refusal: LedgerRefusal): boolean {
  count(turn, `statement_refused_${refusal.reason}`)
  if (refusal.reason === 'gap') return false
  // A late statement from a closed epoch has no effect.
  if (refusal.reason === 'wrong_epoch' && refusal.found < refusal.expected) return true
  const detail = `its statement was rejected: ${refusal.reason}`
  turn.view.put('troubles', from, { detail, epochMs: turn.now })
  return false
}

type Counter = Pick<MessageOf<'statements'>, 'have' | 'have_e'>

/** Processes a peer's counter: the number of this site's statements that it has received. */
export function acknowledge(turn: Turn, peer: SiteName, { have, have_e: e }: Counter): CopyState {
  const { view, self } = turn
  const last = directionOf(view, self.site, peer)
  const up = view.get('links', peer)
  if (up && !up.told) change(turn, 'links', peer, { told: true })
  if (e > last.e || (e === last.e && have > last.n)) return noteAhead(turn, peer, { e, have })
  if (e < last.e) return 'behind'
  startDelivery(turn, peer, { have, last: last.n })
  const acked = view.get('delivery', peer)?.acked ?? 0
  if (have <= acked) return 'level'
  for (let number = acked + 1; number <= have; number++) {
    view.remove('outbox', outboxKey(peer, number))
  }
  view.put('delivery', peer, { acked: have })
  const link = view.get('links', peer)
  if (link && link.sentThrough < have) change(turn, 'links', peer, { sentThrough: have })
  if (have === last.n) setTimer(turn, `deliver/${peer}`, undefined)
  else if (link && link.sentThrough < last.n) turn.toDeliver.add(peer)
  return 'level'
}

/** Starts delivery once the peer's counter is known on this connection. */
function startDelivery(
  turn: Turn,
  peer: SiteName,
  { have, last }: { readonly have: number; readonly last: number },
): void {
  const { view } = turn
  if (!view.get('heardPeers', peer)) noteCounterReceived(turn, peer)
  const link = view.get('links', peer)
  if (!link || link.heard) return
  // On a new connection, the peer may report fewer statements than before if it has lost some.
  const acked = Math.min(have, view.get('delivery', peer)?.acked ?? 0)
  view.put('delivery', peer, { acked })
  change(turn, 'links', peer, { heard: true, sentThrough: acked })
  if (last > have) turn.toDeliver.add(peer)
}

function noteAhead(
  turn: Turn,
  peer: SiteName,
  { e, have }: { readonly e: number; readonly have: number },
): CopyState {
  const { view, self } = turn
  const link = view.get('links', peer)
  if (link?.heard) change(turn, 'links', peer, { heard: false })
  if (view.get('heardPeers', peer)) view.remove('heardPeers', peer)
  const last = directionOf(view, self.site, peer)
  count(turn, 'ledger_behind_peer')
  const detail =
    `it claims to have ${have} statements from this site in epoch ${e}, but the local ledger ` +
    `has ${last.n} in epoch ${last.e}; the missing statements have been requested in case this ` +
    'database is stale, and no statements are issued to it until this is resolved'
  view.put('troubles', peer, { detail, epochMs: turn.now })
  return 'ahead'
}

/** Sends the local counter to a peer and requests the peer's counter. */
export function requestCounter(turn: Turn, peer: SiteName): void {
  const link = turn.view.get('links', peer)
  if (!link) return
  change(turn, 'links', peer, { told: false })
  turn.toDeliver.add(peer)
}

export function onPeerUp(turn: Turn, peer: SiteName): void {
  resend(turn, peer)
}

/** Resends everything that the peer has not acknowledged. */
export function resend(turn: Turn, peer: SiteName): void {
  const link = turn.view.get('links', peer)
  if (!link) return void reach(turn, peer)
  const sentThrough = turn.view.get('delivery', peer)?.acked ?? 0
  change(turn, 'links', peer, { sentThrough })
  turn.toDeliver.add(peer)
}

/** Runs at the end of a step and sends the outboxes of all marked peers. */
export function deliver(turn: Turn): void {
  const { view, self } = turn
  for (const peer of turn.toDeliver) {
    const link = view.get('links', peer)
    const issuedCount = lastIssued(view, self.site, peer)
    const acked = view.get('delivery', peer)?.acked ?? 0
    if (!link && acked < issuedCount) reach(turn, peer)
    if (!link) continue
    const { n: have, e: have_e } = directionOf(view, peer, self.site)
    const hasCounter = link.told ? 1 : 0
    // [DELIVER-3] Until the peer's counter arrives, send only the local counter as a request for
    // it.
    const open = Math.max(link.sentThrough, Math.min(issuedCount, acked + unansweredMax))
    const last = link.heard ? open : link.sentThrough
    let next = link.sentThrough + 1
    let lost = false
    do {
      const notes: string[] = []
      while (next <= last && notes.length < limits.statementsPerMessage) {
        const note = view.get('outbox', outboxKey(peer, next++))
        if (note === undefined) lost = true
        else notes.push(note)
      }
      send(turn, peer, { kind: 'statements', notes, have, have_e, heard: hasCounter })
    } while (next <= last)
    if (lost) resendFromLog(turn, peer, acked)
    change(turn, 'links', peer, { sentThrough: last })
    if (acked < issuedCount) setTimer(turn, `deliver/${peer}`, turn.now + retryMs)
  }
}

/** Resends statements from the log that the peer acknowledged but has since lost. */
function resendFromLog(turn: Turn, peer: SiteName, acked: number): void {
  const { view, self } = turn
  const { e } = directionOf(view, self.site, peer)
  turn.effects.push({ kind: 'sendHistory', to: peer, received: { e, n: acked }, cursor: '' })
}

/** Grants a member its configured credit limit if the ledger has a different one. */
export function grantCredit(
  turn: Turn,
  site: SiteName,
  force?: Microcredits,
): LedgerRefusal | NotIssued | undefined {
  const { view, self } = turn
  if (site === self.site) return undefined
  const granted = view.get('ledgerCredits', `${self.site}>${site}`)
  // Only an operator can grant credit to a provably dishonest site, even with an unchanged limit.
  if (force === undefined && isFrozen(turn.view, site)) return undefined
  const { limit, source } =
    force === undefined ? desiredLimit(turn, site) : { limit: force, source: 'operator' as const }
  const isGranted = (granted?.limit ?? zeroMicrocredits) === limit && !isFrozen(turn.view, site)
  if (isGranted) {
    noteSource(turn, site, source)
    return undefined
  }
  // The default limit is granted only to linked sites; no connection is opened for it.
  const isForAll = force === undefined && !self.credit.limits.has(site)
  const notReady = isForAll ? whyNoStatementsTo(turn, site) : undefined
  if (notReady) return notReady
  const issued = issue(turn, { kind: 'credit', to: site, limit })
  if (issued.ok) noteSource(turn, site, source)
  return issued.ok ? undefined : issued.refusal
}
