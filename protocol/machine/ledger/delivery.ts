// Issues statements to single sites and delivers them until they are acknowledged. Each site's
// counter says how much it holds, so loss, doubling and reordering of messages do no harm
// [DELIVER-1].

import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { refuse, type Outcome } from '../../base/outcome.ts'
import { zeroMicrocredits, type Microcredits } from '../../base/units.ts'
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
import { isRecovering, noteHeard, whyNoStatementsTo, type NotReady } from '../links/readiness.ts'
import type { MessageOf } from '../model/messages.ts'
import { outboxKey } from '../model/tables.ts'
import { change, count, send, setTimer, type Turn } from '../model/turn.ts'
import { noteSource, wantedLimit } from './credit-limits.ts'
import { onOldStatement, onStatementRefused } from './evidence-search.ts'
import { isFrozen } from './evidence.ts'
import { scheduleReconcile } from './quiet.ts'
import { wantReceipt } from './receipts.ts'
import { countingMoney } from './usage-months.ts'

const retryMs = 3_000
/** A peer that acknowledges nothing is sent these again and again, and no more. */
const unansweredMax = 512

type PairInput = Extract<StatementInput, { readonly to: SiteName }>

/** Without the time, which is that of the step. */
type Unstamped<T> = T extends unknown ? Omit<T, 'at'> : never

/** Issues a statement to one peer: logs it now and delivers it from now on [DELIVER-5]. */
export function issue(
  turn: Turn,
  input: Unstamped<PairInput>,
): Outcome<Logged, LedgerRefusal | NotReady> {
  const silent = whyNoStatementsTo(turn, input.to)
  if (!silent) return issueUnchecked(turn, input)
  // Once the peer is linked and heard, the caller's timer or `issueOverdue` tries again.
  if (silent.reason === 'not_heard') reach(turn, input.to)
  return refuse(silent)
}

/** As `issue`, where the peer need not be heard: what it holds of our statements is known. */
export function issueUnchecked(
  turn: Turn,
  input: Unstamped<PairInput>,
): Outcome<Logged, LedgerRefusal> {
  const { view, self } = turn
  const issued = countingMoney(turn, (watched) =>
    issueStatement(watched, self.signer, { ...input, at: turn.now } as StatementInput),
  )
  if (!issued.ok) return issued
  view.put('outbox', outboxKey(input.to, lastIssued(view, self.site, input.to)), issued.value.note)
  turn.toDeliver.add(input.to)
  scheduleReconcile(turn, input.to)
  wantReceipt(turn, issued.value as Logged<PairStatement>)
  return issued
}

/** [DELIVER-4] Whether so much waits for this peer that nothing new is begun with it. */
export function outboxFull({ view, self }: Turn, peer: SiteName): boolean {
  const waiting = lastIssued(view, self.site, peer) - (view.get('delivery', peer)?.acked ?? 0)
  return waiting >= limits.outboxStatementsPerPeer
}

/** How a peer's copy of our statements compares with our own log, by the peer's counter. */
export type CopyState =
  /** It holds no more than we do. */
  | 'level'
  /** It says that it holds more. */
  | 'ahead'
  /** It counts statements of an epoch of ours that is over for both. */
  | 'behind'

type OnLogged = (logged: Logged<PairStatement>) => void

/**
 * Logs new statements of a peer and hands each to `react`, in order. While the peer says that it
 * holds more of our statements than we do, its own have to wait: they may answer some that we lack.
 */
export function onStatements(
  turn: Turn,
  from: SiteName,
  message: MessageOf<'statements'>,
  react: OnLogged,
): CopyState {
  const isClosed = hasClosed(turn, from, message)
  const standing = acknowledge(turn, from, message)
  if (message.heard === 0) turn.toDeliver.add(from)
  if (standing !== 'ahead' || isClosed) {
    for (const note of message.notes) if (!takeStatement(turn, from, note, react)) break
  }
  if (message.notes.length > 0) turn.toDeliver.add(from)
  return standing
}

/**
 * Whether the peer has closed our old sequence: it holds no statement of the new epoch, in which we
 * have issued none to it. The whole old sequence has been read.
 */
function hasClosed({ view, self }: Turn, peer: SiteName, { have, have_e }: Counter): boolean {
  return (
    have === 0 &&
    have_e === self.signer.epoch &&
    isRecovering(view, peer) &&
    view.get('histories', peer)?.isRead === true
  )
}

/** False when it was refused. Then those after it would be refused, too. */
export function takeStatement(turn: Turn, from: SiteName, note: string, react: OnLogged): boolean {
  const { view, self } = turn
  const received = countingMoney(turn, (watched) =>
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

/**
 * [DELIVER-2] Our counter asks for a gap. Any other refusal is trouble, shown to administrators.
 */
function noteTrouble(turn: Turn, from: SiteName, refusal: LedgerRefusal): boolean {
  count(turn, `statement_refused_${refusal.reason}`)
  if (refusal.reason === 'gap') return false
  // A late statement of an epoch that we have closed changes nothing.
  if (refusal.reason === 'wrong_epoch' && refusal.found < refusal.expected) return true
  const detail = `its statement was refused: ${refusal.reason}`
  turn.view.put('troubles', from, { detail, epochMs: turn.now })
  return false
}

type Counter = Pick<MessageOf<'statements'>, 'have' | 'have_e'>

/** Takes the counter of a peer: how many of our statements it holds. */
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

/** The peer's counter is known on this connection, so statements are delivered from now on. */
function startDelivery(
  turn: Turn,
  peer: SiteName,
  { have, last }: { readonly have: number; readonly last: number },
): void {
  const { view } = turn
  if (!view.get('heardPeers', peer)) noteHeard(turn, peer)
  const link = view.get('links', peer)
  if (!link || link.heard) return
  // On a new connection the peer may hold less than before: it has lost some.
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
    `it says that it holds ${have} statements of ours of epoch ${e}, our ledger has ` +
    `${last.n} of epoch ${last.e}: if this database is older than what the peer has seen, it is ` +
    'asked for; nothing more is said to it until then'
  view.put('troubles', peer, { detail, epochMs: turn.now })
  return 'ahead'
}

/** Sends our counter to a peer, and asks for its own. */
export function askCounter(turn: Turn, peer: SiteName): void {
  const link = turn.view.get('links', peer)
  if (!link) return
  change(turn, 'links', peer, { told: false })
  turn.toDeliver.add(peer)
}

export function onPeerUp(turn: Turn, peer: SiteName): void {
  resend(turn, peer)
}

/** Sends everything again that the peer has not acknowledged. */
export function resend(turn: Turn, peer: SiteName): void {
  const link = turn.view.get('links', peer)
  if (!link) return void reach(turn, peer)
  const sentThrough = turn.view.get('delivery', peer)?.acked ?? 0
  change(turn, 'links', peer, { sentThrough })
  turn.toDeliver.add(peer)
}

/** At the end of a step: sends the outboxes of all peers that were marked. */
export function deliver(turn: Turn): void {
  const { view, self } = turn
  for (const peer of turn.toDeliver) {
    const link = view.get('links', peer)
    const said = lastIssued(view, self.site, peer)
    const acked = view.get('delivery', peer)?.acked ?? 0
    if (!link && acked < said) reach(turn, peer)
    if (!link) continue
    const { n: have, e: have_e } = directionOf(view, peer, self.site)
    const heard = link.told ? 1 : 0
    // [DELIVER-3] Until the peer's counter has arrived only our own goes out, and asks for it.
    const open = Math.max(link.sentThrough, Math.min(said, acked + unansweredMax))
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
      send(turn, peer, { kind: 'statements', notes, have, have_e, heard })
    } while (next <= last)
    if (lost) resendFromLog(turn, peer, acked)
    change(turn, 'links', peer, { sentThrough: last })
    if (acked < said) setTimer(turn, `deliver/${peer}`, turn.now + retryMs)
  }
}

/**
 * The peer had acknowledged these statements and has lost them since: they are read from our log.
 */
function resendFromLog(turn: Turn, peer: SiteName, acked: number): void {
  const { view, self } = turn
  const { e } = directionOf(view, self.site, peer)
  turn.effects.push({ kind: 'tellHistory', to: peer, received: { e, n: acked }, cursor: '' })
}

/**
 * Grants a member the credit that the administrator configured, where it differs from the log.
 */
export function grantCredit(
  turn: Turn,
  site: SiteName,
  force?: Microcredits,
): LedgerRefusal | NotReady | undefined {
  const { view, self } = turn
  if (site === self.site) return undefined
  const granted = view.get('ledgerCredits', `${self.site}>${site}`)
  // Only an operator gives credit to a proven liar, and may give it the same as before.
  if (force === undefined && isFrozen(turn.view, site)) return undefined
  const { limit, source } =
    force === undefined ? wantedLimit(turn, site) : { limit: force, source: 'operator' as const }
  const isGranted = (granted?.limit ?? zeroMicrocredits) === limit && !isFrozen(turn.view, site)
  if (isGranted) {
    noteSource(turn, site, source)
    return undefined
  }
  // The default limit is granted to sites that are linked. No link is made for it.
  const isForAll = force === undefined && !self.credit.limits.has(site)
  const silent = isForAll ? whyNoStatementsTo(turn, site) : undefined
  if (silent) return silent
  const issued = issue(turn, { kind: 'credit', to: site, limit })
  if (issued.ok) noteSource(turn, site, source)
  return issued.ok ? undefined : issued.refusal
}
