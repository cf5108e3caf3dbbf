// Recovers the ledger of a site whose database is lost or stale from the ledgers of its peers. Once
// both ledgers agree again, the peer closes the old sequence and a new one starts.

import { trancheIdOf, type SiteName } from '../../base/ids.ts'
import type { Outcome } from '../../base/outcome.ts'
import { creditNoteOf } from '../../rules/ledger/billing-references.ts'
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
import { isOpen as isOpenHold } from '../../rules/ledger/retention.ts'
import { everybody, parseStatement, type PairStatement } from '../../rules/ledger/statement.ts'
import { openHead } from '../../rules/ledger/tables.ts'
import { acceptIfDue } from '../home/claims.ts'
import { wakeAll } from '../home/queue/parking.ts'
import { claimIfDue, endUnusedHold } from '../host/claims.ts'
import {
  acknowledge,
  grantCredit,
  issue,
  issueUnchecked,
  onStatements,
  receiveNote,
  requestCounter,
  type CopyState,
} from '../ledger/delivery.ts'
import { finishSnapshot } from '../ledger/snapshots.ts'
import { countingTransfers } from '../ledger/transfers.ts'
import { isQuarantined, quarantine } from '../links/quarantine.ts'
import { isRecovering, isWritingSnapshot, noteCounterReceived } from '../links/readiness.ts'
import type { EventOf } from '../model/events.ts'
import type { MessageOf } from '../model/messages.ts'
import { change, count, isUp, send, setTimer, type Turn } from '../model/turn.ts'
import { sendOwnMember } from './members.ts'

const retryMs = 3_000
/** Maximum number of tariffs per site that are imported from the ledgers of peers. */
const tariffsImportedMax = 1_024

type Restorer = Parameters<typeof countingTransfers>[0]
type OnLogged = (logged: Logged<PairStatement>) => void

/** Handles a peer's statements and its counter, which shows whether the two ledgers agree. */
export function onPeerStatements(
  turn: Turn,
  from: SiteName,
  message: MessageOf<'statements'>,
  react: OnLogged,
): void {
  // [DAY-3] The peer resends its statements until they are acknowledged.
  if (isWritingSnapshot(turn)) return
  const before = turn.view.get('heardPeers', from)
  onCopyState(turn, from, onStatements(turn, from, message, react))
  if (!before && turn.view.get('heardPeers', from)) issueOverdue(turn, from)
}

function onCopyState(turn: Turn, peer: SiteName, state: CopyState): void {
  const { view } = turn
  if (state === 'ahead') {
    const cursor = view.get('histories', peer)?.cursor ?? ''
    view.put('histories', peer, { cursor, isRead: false, isAhead: true })
  }
  // If a request is outstanding, its response or its retry timer continues the recovery.
  if (view.get('timers', `recover/${peer}`) === undefined) continueRecovery(turn, peer)
}

export function onPeerUp(turn: Turn, peer: SiteName): void {
  change(turn, 'histories', peer, { isRead: false })
  continueRecovery(turn, peer)
}

/**
 * Requests missing statements until the ledgers agree, then asks the peer to close the sequence.
 */
export function continueRecovery(turn: Turn, peer: SiteName): void {
  const { view, self } = turn
  const history = view.get('histories', peer) ?? { cursor: '', isRead: false, isAhead: false }
  const isOpen = !isRecovering(view, peer) && !history.isAhead
  if (isOpen || isQuarantined(turn) || !isUp(turn, peer)) {
    return setTimer(turn, `recover/${peer}`, undefined)
  }
  setTimer(turn, `recover/${peer}`, turn.now + retryMs)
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
  // The peer closes the sequence only if it knows the genesis of the new epoch.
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

/** Retries a recovery request that has timed out. */
export function onRetry(turn: Turn, peer: SiteName): void {
  continueRecovery(turn, peer)
  // The peer claimed to have more statements but sent none, so request its counter again.
  if (!isQuarantined(turn) && !turn.view.get('heardPeers', peer)) requestCounter(turn, peer)
}

/** Delegates the response to the daemon, because the Merkle log is not in memory. */
export function onHistoryWanted(
  turn: Turn,
  from: SiteName,
  message: MessageOf<'history_wanted'>,
): void {
  const { issued_e, issued, received_e, received, cursor } = message
  turn.effects.push({
    kind: 'sendHistory',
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
  if (isQuarantined(turn) || isWritingSnapshot(turn)) return
  // [RECOVER-1] Statements of the current epoch cannot be restored: they prove that the local
  // database is stale.
  if (isProof(turn, from, message.issued)) return
  if (!isRecovering(view, from)) return onPeerHistory(turn, from, message, react)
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
      'it has pruned the ledger entries that this site is missing; stop the daemon and recover ' +
      'from an export that contains them: gridnode billing ledger recover --from DIR'
    view.put('troubles', from, { detail, epochMs: turn.now })
  }
  if (!refusal) return
  count(turn, `history_refused_${refusal.reason}`)
  const why = describeLedgerRefusal(refusal)
  const detail =
    `cannot restore this site's statements from its copy: ${why}; if it has pruned its ledger, ` +
    'use its export: gridnode billing ledger recover --from DIR'
  view.put('troubles', from, { detail, epochMs: turn.now })
}

/**
 * Accepts only this site's public statements, and tariffs, which contracts refer to. Importing
 * anything else would let a peer fill the local log.
 */
function isNeeded({ view, self }: Turn, note: string): boolean {
  const parsed = parseStatement(note)
  const statement = parsed.ok ? parsed.value.statement : undefined
  if (!statement || statement.kind === 'federation' || statement.to !== everybody) return false
  if (statement.from === self.site) return true
  if (statement.kind !== 'tariff') return false
  let known = 0
  for (const [, { site }] of view.entries('ledgerTariffs')) if (site === statement.from) known++
  return known < tariffsImportedMax
}

/** [RECOVER-2] Restores statements in order. Returns the refusal that stopped it, if any. */
export function restoreStatements(
  turn: Restorer,
  peer: SiteName,
  {
    issued,
    issued_end,
    received,
    received_end,
  }: Pick<MessageOf<'history'>, 'issued' | 'issued_end' | 'received' | 'received_end'>,
): LedgerRefusal | undefined {
  let [own, theirs] = [0, 0]
  for (;;) {
    let why: LedgerRefusal | undefined
    const mine = issued[own]
    const hasMore = theirs < received.length || received_end === 0
    if (mine === undefined && issued_end === 0) return undefined
    if (mine !== undefined && !(hasMore && creditsOpenHold(turn, mine))) {
      const taken = restore(turn, peer, mine)
      if (taken.ok) {
        own++
        continue
      }
      why = taken.refusal
    }
    const next = received[theirs]
    if (next === undefined) return why
    const taken = restore(turn, peer, next)
    if (!taken.ok) return why ?? taken.refusal
    theirs++
  }
}

/** The audit requires that a credit note follows its charge, although the ledger rules do not. */
function creditsOpenHold({ view }: Restorer, note: string): boolean {
  const parsed = parseStatement(note)
  const statement = parsed.ok ? parsed.value.statement : undefined
  if (statement?.kind !== 'settle' || statement.side !== 'forgive') return false
  const credited = creditNoteOf(statement)
  const hold = credited && view.get('ledgerHolds', credited.hold)
  return hold !== undefined && isOpenHold(hold)
}

function restore(turn: Restorer, peer: SiteName, note: string): Outcome<Received, LedgerRefusal> {
  return countingTransfers(turn, (view) => restoreStatement(view, turn.self.site, peer, note))
}

/**
 * [RECOVER-1] Enters quarantine and returns true if this site issued one of these statements in
 * this epoch but has no record of it.
 */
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
      `it presented statement ${statement.n} of epoch ${statement.e} signed by this site, but ` +
        `the local ledger ends at statement ${last.n} of epoch ${last.e}`,
    )
    return true
  }
  return false
}

/** Handles history when no local statement is lost, but acknowledged ones from the peer may be. */
function onPeerHistory(
  turn: Turn,
  from: SiteName,
  message: MessageOf<'history'>,
  react: OnLogged,
): void {
  const { view } = turn
  if (view.get('histories', from)) view.remove('histories', from)
  // Replies to lost local statements must not be logged before those statements.
  if (!view.get('heardPeers', from)) return
  for (const note of message.received) if (!receiveNote(turn, from, note, react)) break
  if (message.received.length > 0) turn.toDeliver.add(from)
}

/**
 * [RECOVER-3] Closes the old sequence of a peer that started a new epoch, if both ledgers agree.
 */
export function onCloseWanted(
  turn: Turn,
  from: SiteName,
  message: MessageOf<'close_wanted'>,
): void {
  const { view, self } = turn
  const { epoch, ends, issued, last } = message
  if (isWritingSnapshot(turn)) return
  const before = view.get('heardPeers', from)
  onCopyState(turn, from, acknowledge(turn, from, message))
  if (!before && view.get('heardPeers', from)) issueOverdue(turn, from)
  // The local counter is always sent; it shows where the ledgers differ.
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
  // Both sites have started a new epoch. The close is the first statement of this site's new
  // sequence, so its old sequence must be complete too.
  if (isQuarantined(turn) || ours.e !== message.have_e || ours.n !== message.have) return
  restartDelivery(turn, from, 0)
  const closed = issueUnchecked(turn, close)
  if (!closed.ok) count(turn, `close_refused_${closed.refusal.reason}`)
  else beginSequence(turn, from)
}

/** Handles the peer's close of this site's old sequence. */
export function onClose(turn: Turn, from: SiteName): void {
  const { view, self } = turn
  const { epoch } = openHead(view)
  const ours = directionOf(view, self.site, from)
  if (epoch > 1 && ours.e === epoch && ours.n === 0) beginSequence(turn, from)
}

function beginSequence(turn: Turn, peer: SiteName): void {
  const { view, self } = turn
  const { n } = directionOf(view, self.site, peer)
  // No peer can have more statements of a new sequence than this site has.
  const isFresh = n <= 1
  if (n === 0 || !isFresh) restartDelivery(turn, peer, n)
  if (isFresh && !isQuarantined(turn)) {
    noteCounterReceived(turn, peer)
    change(turn, 'links', peer, { heard: true })
  } else requestCounter(turn, peer)
  for (const table of ['histories', 'troubles'] as const) {
    if (view.get(table, peer)) view.remove(table, peer)
  }
  setTimer(turn, `recover/${peer}`, undefined)
  count(turn, 'pairs_recovered')
  issueOverdue(turn, peer)
}

/**
 * Clears the outbox of the old sequence. The peer has the first `acked` statements of the new one.
 */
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

/** [DAY-3] Resumes the work that the snapshot has paused. */
export function onSnapshotWritten(turn: Turn, event: EventOf<'snapshotWritten'>): void {
  const peers = finishSnapshot(turn, event)
  if (!peers) return
  for (const peer of peers) issueOverdue(turn, peer)
  wakeAll(turn)
}

/** Issues deferred statements: credit limits, acceptances, claims and the ends of credit holds. */
function issueOverdue(turn: Turn, peer: SiteName): void {
  const { view, self } = turn
  grantCredit(turn, peer)
  for (const [id, { host }] of Array.from(view.entries('homeTranches'))) {
    if (host === peer) acceptIfDue(turn, id as never)
  }
  for (const [id, { home }] of Array.from(view.entries('hostTranches'))) {
    if (home === peer) claimIfDue(turn, id as never)
  }
  // [RECOVER-4] End credit holds that have no tranche.
  for (const hold of view.where('ledgerHolds', isOpenHold)) {
    if (hold.host !== self.site || hold.home !== peer) continue
    const tranche = view.get('hostTranches', trancheIdOf(hold.sid))
    const isWorking = tranche !== undefined && tranche.phase !== 'settled'
    if (isWorking || view.get('holdChecks', hold.sid)) continue
    endUnusedHold(turn, hold.sid, 'the host has no work for this hold')
  }
}
