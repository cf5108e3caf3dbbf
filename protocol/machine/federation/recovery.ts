// Restores the ledger of a site whose database was lost or is old, from the logs of its peers. When
// both logs agree again, the peer closes the old sequence and a new one begins.

import { trancheIdOf, type SiteName } from '../../base/ids.ts'
import type { Outcome } from '../../base/outcome.ts'
import {
  directionOf,
  isOwnStatement,
  logPublic,
  restoreStatement,
  type LedgerRefusal,
  type Logged,
  type Received,
} from '../../rules/ledger/ledger.ts'
import { describeLedgerRefusal } from '../../rules/ledger/refusal.ts'
import { everybody, parseStatement, type PairStatement } from '../../rules/ledger/statement.ts'
import { openHead } from '../../rules/ledger/tables.ts'
import { acceptIfDue } from '../home/claims.ts'
import { claimIfDue, endUnusedHold } from '../host/claims.ts'
import {
  acknowledge,
  askCounter,
  grantCredit,
  issue,
  issueUnchecked,
  onStatements,
  takeStatement,
  type CopyState,
} from '../ledger/delivery.ts'
import { countingMoney } from '../ledger/usage-months.ts'
import { isQuarantined, quarantine } from '../links/quarantine.ts'
import { isRecovering, noteHeard } from '../links/readiness.ts'
import type { MessageOf } from '../model/messages.ts'
import { change, count, isUp, send, setTimer, type Turn } from '../model/turn.ts'
import { sendOwnMember } from './members.ts'

const askAgainMs = 3_000
/** So many tariffs of one site are taken from the logs of others. */
const tariffsTakenMax = 1_024

type OnLogged = (logged: Logged<PairStatement>) => void

/** Takes a peer's statements and its counter, which shows whether the two logs agree. */
export function onPeerStatements(
  turn: Turn,
  from: SiteName,
  message: MessageOf<'statements'>,
  react: OnLogged,
): void {
  const before = turn.view.get('heardPeers', from)
  onStanding(turn, from, onStatements(turn, from, message, react))
  if (!before && turn.view.get('heardPeers', from)) issueOverdue(turn, from)
}

function onStanding(turn: Turn, peer: SiteName, standing: CopyState): void {
  const { view } = turn
  if (standing === 'ahead') {
    const cursor = view.get('histories', peer)?.cursor ?? ''
    view.put('histories', peer, { cursor, isRead: false, isAhead: true })
  }
  // An open question is answered, or its timer repeats it.
  if (view.get('timers', `recover/${peer}`) === undefined) continueRecovery(turn, peer)
}

export function onPeerUp(turn: Turn, peer: SiteName): void {
  change(turn, 'histories', peer, { isRead: false })
  continueRecovery(turn, peer)
}

/** Asks for missing statements until the logs agree, and then for the close. */
export function continueRecovery(turn: Turn, peer: SiteName): void {
  const { view, self } = turn
  const history = view.get('histories', peer) ?? { cursor: '', isRead: false, isAhead: false }
  const isOpen = !isRecovering(view, peer) && !history.isAhead
  if (isOpen || isQuarantined(turn) || !isUp(turn, peer)) {
    return setTimer(turn, `recover/${peer}`, undefined)
  }
  setTimer(turn, `recover/${peer}`, turn.now + askAgainMs)
  const [ours, theirs] = [directionOf(view, self.site, peer), directionOf(view, peer, self.site)]
  if (!history.isRead) {
    return send(turn, peer, {
      kind: 'history_wanted',
      issued_e: ours.e,
      issued: ours.n,
      received_e: theirs.e,
      received: theirs.n,
      cursor: history.cursor,
    })
  }
  // The peer closes only for an epoch whose genesis it knows.
  sendOwnMember(turn, peer)
  send(turn, peer, {
    kind: 'close_wanted',
    epoch: openHead(view).epoch,
    ends: ours.e,
    issued: ours.n,
    last: ours.sid,
    have: theirs.n,
    have_e: theirs.e,
  })
}

/** No answer has come for a while. */
export function onRetry(turn: Turn, peer: SiteName): void {
  continueRecovery(turn, peer)
  // The peer said that it holds more, and has shown nothing: it is asked for its counter again.
  if (!isQuarantined(turn) && !turn.view.get('heardPeers', peer)) askCounter(turn, peer)
}

/** The shell reads the answer from our log, which is not in memory. */
export function onHistoryWanted(
  turn: Turn,
  from: SiteName,
  message: MessageOf<'history_wanted'>,
): void {
  const { issued_e, issued, received_e, received, cursor } = message
  turn.effects.push({
    kind: 'tellHistory',
    to: from,
    issued: { e: issued_e, n: issued },
    received: { e: received_e, n: received },
    cursor,
  })
}

export function onHistory(
  turn: Turn,
  from: SiteName,
  message: MessageOf<'history'>,
  react: OnLogged,
): void {
  const { view } = turn
  if (isQuarantined(turn)) return
  // [RECOVER-1] Statements of the present epoch cannot be restored: they prove that our database is
  //   old.
  if (isProof(turn, from, message.issued)) return
  if (!isRecovering(view, from)) return onOthers(turn, from, message, react)
  const before = openHead(view).frontier.size
  const needed = message.publics.filter((note) => isNeeded(turn, note))
  for (const note of needed) logPublic(view, turn.self.site, note)
  const refusal = restoreStatements(turn, from, message)
  const hasMoved = openHead(view).frontier.size > before || message.publics.length > 0
  const { issued_end, received_end, publics_end } = message
  const isRead = issued_end + received_end + publics_end === 3 && refusal === undefined
  view.put('histories', from, { cursor: message.cursor, isRead, isAhead: false })
  if (hasMoved) turn.toDeliver.add(from)
  if (!isRecovering(view, from)) return beginSequence(turn, from)
  if (hasMoved || isRead) return continueRecovery(turn, from)
  if (message.pruned === 1) {
    const detail =
      'its ledger no longer has what ours lacks: its first entries were dropped; ' +
      'stop the node and begin from an export that has them: gridnode ledger recover --from DIR'
    view.put('troubles', from, { detail, epochMs: turn.now })
  }
  if (!refusal) return
  count(turn, `history_refused_${refusal.reason}`)
  const why = describeLedgerRefusal(refusal)
  const detail = `what it holds of our ledger cannot be taken back: ${why}`
  view.put('troubles', from, { detail, epochMs: turn.now })
}

/**
 * Own public statements, and prices, because contracts refer to them. Others could fill our log.
 */
function isNeeded({ view, self }: Turn, note: string): boolean {
  const parsed = parseStatement(note)
  const statement = parsed.ok ? parsed.value.statement : undefined
  if (!statement || statement.kind === 'federation' || statement.to !== everybody) return false
  if (statement.from === self.site) return true
  if (statement.kind !== 'tariff') return false
  let known = 0
  for (const [, { site }] of view.entries('ledgerTariffs')) if (site === statement.from) known++
  return known < tariffsTakenMax
}

/** [RECOVER-2] Returns why the next statement was refused, if one was. */
function restoreStatements(
  turn: Turn,
  peer: SiteName,
  { issued, issued_end, received }: MessageOf<'history'>,
): LedgerRefusal | undefined {
  let [own, theirs] = [0, 0]
  for (;;) {
    let why: LedgerRefusal | undefined
    const mine = issued[own]
    if (mine !== undefined) {
      const taken = restore(turn, peer, mine)
      if (taken.ok) {
        own++
        continue
      }
      why = taken.refusal
    } else if (issued_end === 0) return undefined
    const next = received[theirs]
    if (next === undefined) return why
    const taken = restore(turn, peer, next)
    if (!taken.ok) return why ?? taken.refusal
    theirs++
  }
}

function restore(turn: Turn, peer: SiteName, note: string): Outcome<Received, LedgerRefusal> {
  return countingMoney(turn, (view) => restoreStatement(view, turn.self.site, peer, note))
}

/** [RECOVER-1] Whether one of these is a statement of ours, of this epoch, that our log lacks. */
function isProof(turn: Turn, from: SiteName, issued: readonly string[]): boolean {
  const { view, self } = turn
  const last = directionOf(view, self.site, from)
  const { epoch } = openHead(view)
  for (const note of issued) {
    const parsed = parseStatement(note)
    const statement = parsed.ok ? parsed.value.statement : undefined
    if (!statement || statement.kind === 'federation') continue
    if (statement.from !== self.site || statement.to !== from) continue
    if (statement.e < epoch || (statement.e === last.e && statement.n <= last.n)) continue
    if (!isOwnStatement(view, self.site, note)) continue
    quarantine(
      turn,
      from,
      `it has shown statement ${statement.n} of epoch ${statement.e} of ours ` +
        `under our own signature, and our ledger ends at ${last.n} of epoch ${last.e}`,
    )
    return true
  }
  return false
}

/** None of our statements is lost. Statements of the peer that we had acknowledged may be. */
function onOthers(
  turn: Turn,
  from: SiteName,
  message: MessageOf<'history'>,
  react: OnLogged,
): void {
  const { view } = turn
  if (view.get('histories', from)) view.remove('histories', from)
  // Statements that answer lost ones of ours must not be logged before those.
  if (!view.get('heardPeers', from)) return
  for (const note of message.received) if (!takeStatement(turn, from, note, react)) break
  if (message.received.length > 0) turn.toDeliver.add(from)
}

/** [RECOVER-3] A peer has begun an epoch: closes its old sequence, if both logs agree on it. */
export function onCloseWanted(
  turn: Turn,
  from: SiteName,
  message: MessageOf<'close_wanted'>,
): void {
  const { view, self } = turn
  const { epoch, ends, issued, last } = message
  const before = view.get('heardPeers', from)
  onStanding(turn, from, acknowledge(turn, from, message))
  if (!before && view.get('heardPeers', from)) issueOverdue(turn, from)
  // Our counter goes out in any case, and shows where the logs differ.
  turn.toDeliver.add(from)
  const [ours, theirs] = [directionOf(view, self.site, from), directionOf(view, from, self.site)]
  if (theirs.e >= epoch || view.get('ledgerMembers', from)?.epoch !== epoch) return
  const isSame = theirs.e === ends && theirs.n === issued && theirs.sid === last
  const close = {
    kind: 'reconcile',
    to: from,
    side: 'close',
    epoch,
    ends: theirs.e,
    received: theirs.n,
    last: theirs.sid,
    issued: ours.n,
    own: ours.sid,
  } as const
  if (!isSame) return
  if (!isRecovering(view, from)) {
    const issued = issue(turn, close)
    if (!issued.ok) count(turn, `close_refused_${issued.refusal.reason}`)
    return
  }
  // Both sites have begun anew. The close is the first statement of our own new sequence, so our
  // old one must have ended, too.
  if (isQuarantined(turn) || ours.e !== message.have_e || ours.n !== message.have) return
  restartDelivery(turn, from, 0)
  const said = issueUnchecked(turn, close)
  if (!said.ok) count(turn, `close_refused_${said.refusal.reason}`)
  else beginSequence(turn, from)
}

/** The peer has closed our old sequence. */
export function onClose(turn: Turn, from: SiteName): void {
  const { view, self } = turn
  const { epoch } = openHead(view)
  const ours = directionOf(view, self.site, from)
  if (epoch > 1 && ours.e === epoch && ours.n === 0) beginSequence(turn, from)
}

function beginSequence(turn: Turn, peer: SiteName): void {
  const { view, self } = turn
  const { n } = directionOf(view, self.site, peer)
  // Of a new sequence nobody can hold more than we do.
  const isFresh = n <= 1
  if (n === 0 || !isFresh) restartDelivery(turn, peer, n)
  if (isFresh && !isQuarantined(turn)) {
    noteHeard(turn, peer)
    change(turn, 'links', peer, { heard: true })
  } else askCounter(turn, peer)
  for (const table of ['histories', 'troubles'] as const) {
    if (view.get(table, peer)) view.remove(table, peer)
  }
  setTimer(turn, `recover/${peer}`, undefined)
  count(turn, 'pairs_recovered')
  issueOverdue(turn, peer)
}

/** Drops what waited in the old sequence; the peer has the first `acked` of the new one. */
function restartDelivery(turn: Turn, peer: SiteName, acked: number): void {
  const { view } = turn
  for (const [key] of Array.from(view.entries('outbox'))) {
    if (key.startsWith(`${peer}/`)) view.remove('outbox', key)
  }
  view.put('delivery', peer, { acked })
  setTimer(turn, `deliver/${peer}`, undefined)
  change(turn, 'links', peer, { sentThrough: acked })
  turn.toDeliver.add(peer)
}

/** Issues what could not be issued before: credit, acceptances, claims, the ends of holds. */
function issueOverdue(turn: Turn, peer: SiteName): void {
  const { view, self } = turn
  grantCredit(turn, peer)
  for (const [id, { host }] of Array.from(view.entries('homeTranches'))) {
    if (host === peer) acceptIfDue(turn, id as never)
  }
  for (const [id, { home }] of Array.from(view.entries('hostTranches'))) {
    if (home === peer) claimIfDue(turn, id as never)
  }
  // [RECOVER-4] Holds without a tranche are ended.
  for (const [, hold] of Array.from(view.entries('ledgerHolds'))) {
    if (hold.host !== self.site || hold.home !== peer || hold.endedIndex > 0) continue
    const tranche = view.get('hostTranches', trancheIdOf(hold.sid))
    const isWorking = tranche !== undefined && tranche.phase !== 'settled'
    if (isWorking || view.get('holdChecks', hold.sid)) continue
    endUnusedHold(turn, hold.sid, 'no work of ours stands behind it')
  }
}
