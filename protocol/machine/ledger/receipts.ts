// Exchanges receipts: proofs that a statement is in its addressee's log (C2SP tlog-proof), so that
// no site can deny having received it. The receiver proves statements in batches under one signed
// head. The author verifies each proof and requests missing ones again.

import { fromHex, toHex } from '../../base/crypto.ts'
import type { SiteName } from '../../base/ids.ts'
import { leafHash, verifyInclusion } from '../../base/merkle.ts'
import { formatNote } from '../../base/note.ts'
import { parseTlogProof } from '../../base/tlog-proof.ts'
import type { Logged } from '../../rules/ledger/ledger.ts'
import type { PairStatement } from '../../rules/ledger/statement.ts'
import { isQuarantined } from '../links/quarantine.ts'
import { reach } from '../links/reach.ts'
import { publicFrom, whyNoPublicStatements } from '../links/readiness.ts'
import { placeKey, receiptKey, type ReceiptNumber } from '../model/log-records.ts'
import { receiptNumbersMax, type MessageOf } from '../model/messages.ts'
import { count, isUp, send, setTimer, type Turn } from '../model/turn.ts'
import { refreshHead } from './head-visits.ts'
import { compareHead, openedHead, requestHead } from './heads.ts'

/** Time for which a peer's statements are batched, to be proven under one head. */
const batchMs = 2_000
/** Maximum number of receipts owed to one peer. The peer requests any others again. */
const owedMax = 1_024
/** Maximum number of missing receipts tracked per peer. */
const missingMax = 20_000
const requestMs = 60_000
const retryMs = 600_000
/** After this time a receipt is abandoned. The statement itself remains in both logs. */
const timeoutMs = 30 * 86_400_000

/** Returns whether a statement transfers credit, or starts or ends an obligation to pay. */
export function needsReceipt(statement: PairStatement): boolean {
  switch (statement.kind) {
    case 'hold':
    case 'held':
    case 'accept':
    case 'dispute':
    case 'resolve':
    case 'settle':
      return true
    case 'usage':
      return statement.final === 1
    case 'reconcile':
      return statement.side === 'agree'
    case 'credit':
    case 'contract':
    case 'declined':
    case 'void':
      return false
  }
}

/** Records that a newly issued statement needs proof that its addressee has logged it. */
export function wantReceipt(turn: Turn, { statement, sid, note }: Logged<PairStatement>): void {
  if (!needsReceipt(statement)) return
  const { view, now } = turn
  const { to, e, n } = statement
  const missing = view.get('receiptsMissing', to) ?? 0
  if (missing >= missingMax) return count(turn, 'receipts_not_wanted')
  view.put('receiptsMissing', to, missing + 1)
  view.put('receiptsWanted', receiptKey(to, { e, n }), {
    sid,
    leaf: toHex(leafHash(Buffer.from(note))),
    saidEpochMs: now,
  })
  if (view.get('timers', `wanted/${to}`) === undefined)
    setTimer(turn, `wanted/${to}`, now + requestMs)
}

/** Queues a proof of a newly logged statement for its author, to be sent with the next batch. */
export function oweReceipt(turn: Turn, { statement }: Logged<PairStatement>): void {
  if (needsReceipt(statement)) owe(turn, statement.from, [{ e: statement.e, n: statement.n }])
}

function owe(turn: Turn, to: SiteName, numbers: readonly ReceiptNumber[]): void {
  const { view, now } = turn
  const owed = view.get('receiptsOwed', to) ?? []
  const known = new Set(owed.map(({ e, n }) => `${e}/${n}`))
  const fresh = numbers.filter(({ e, n }) => !known.has(`${e}/${n}`))
  view.put('receiptsOwed', to, [...owed, ...fresh].slice(0, owedMax))
  if (view.get('timers', `receipts/${to}`) !== undefined) return
  setTimer(turn, `receipts/${to}`, now + batchMs)
}

/** Proves all statements of a batch under one head. */
export function onReceiptsDue(turn: Turn, peer: SiteName): void {
  const { view, now } = turn
  const owed = view.get('receiptsOwed', peer)
  if (!owed) return
  // [DELIVER-8] The proofs need a new head, which cannot be published yet.
  if (isUp(turn, peer) && !isQuarantined(turn) && whyNoPublicStatements(turn)) {
    return setTimer(turn, `receipts/${peer}`, publicFrom(turn) ?? now + batchMs)
  }
  view.remove('receiptsOwed', peer)
  // An unreachable site requests its receipts when it reconnects.
  if (!isUp(turn, peer) || isQuarantined(turn)) return
  turn.effects.push({ kind: 'giveReceipts', to: peer, numbers: owed })
}

export function onReceiptsWanted(
  turn: Turn,
  from: SiteName,
  { numbers }: MessageOf<'receipts_wanted'>,
): void {
  if (numbers.length > 0) owe(turn, from, numbers)
}

/** Requests overdue receipts, and abandons those that have been missing for a month. */
export function onWantedDue(turn: Turn, peer: SiteName): void {
  const { view, now } = turn
  const left: (ReceiptNumber & { readonly saidEpochMs: number })[] = []
  for (const [key, { saidEpochMs: issuedEpochMs }] of Array.from(view.entries('receiptsWanted'))) {
    if (!key.startsWith(`${peer}/`)) continue
    const [e = 0, n = 0] = key
      .slice(peer.length + 1)
      .split('/')
      .map(Number)
    if (now - issuedEpochMs < timeoutMs) left.push({ e, n, saidEpochMs: issuedEpochMs })
    else {
      removeMissing(turn, peer, { e, n })
      count(turn, 'receipts_given_up')
    }
  }
  if (left.length === 0) return
  const young = left
    .map(({ saidEpochMs: issuedEpochMs }) => issuedEpochMs + requestMs)
    .filter((due) => due > now)
  // Each run scans all missing receipts, so runs are at least one batch interval apart.
  setTimer(turn, `wanted/${peer}`, Math.max(now + batchMs, Math.min(now + retryMs, ...young)))
  const numbers = left
    .filter(({ saidEpochMs: issuedEpochMs }) => now - issuedEpochMs >= requestMs)
    .toSorted((a, b) => a.e - b.e || a.n - b.n)
    .slice(0, receiptNumbersMax)
    .map(({ e, n }) => ({ e, n }))
  if (numbers.length > 0 && reach(turn, peer)) {
    send(turn, peer, { kind: 'receipts_wanted', numbers })
  }
}

export function onPeerUp(turn: Turn, peer: SiteName): void {
  if (turn.view.get('receiptsMissing', peer) !== undefined) onWantedDue(turn, peer)
}

/**
 * [RECEIPT-1] Verifies the proofs. [RECEIPT-2] Compares their heads like any other head of that
 * log.
 */
export function onReceipts(turn: Turn, from: SiteName, { proofs }: MessageOf<'receipts'>): void {
  const { view } = turn
  let compared = ''
  const positions: string[] = []
  for (const { e, n, proof: text } of proofs) {
    const missing = view.get('receiptsWanted', receiptKey(from, { e, n }))
    if (!missing) {
      count(turn, 'receipts_unknown')
      continue
    }
    const proof = parseTlogProof(text)
    const note = proof.ok ? formatNote(proof.value.note) : ''
    const head = openedHead(view, note)
    const isProven =
      proof.ok &&
      head?.site === from &&
      verifyInclusion({
        leafHash: fromHex(missing.leaf) ?? new Uint8Array(),
        index: proof.value.index,
        size: head.checkpoint.size,
        root: head.checkpoint.rootHash,
        proof: proof.value.hashes,
      })
    if (!isProven) {
      count(turn, 'receipts_refused')
      continue
    }
    const shown = { note, checkpoint: head.checkpoint }
    if (note !== compared && compareHead(turn, from, shown)) requestHead(turn, from)
    compared = note
    view.put('receipts', missing.sid, { peer: from, e, n, index: proof.value.index, proof: text })
    // [EVIDENCE-7] Another statement may be proven at the same index, which only storage can tell.
    const position = placeKey(head.checkpoint.origin, proof.value.index)
    view.put('receiptPlaces', `${position}/${missing.sid}`, 1)
    positions.push(position)
    removeMissing(turn, from, { e, n })
  }
  if (positions.length > 0) {
    refreshHead(turn, from)
    turn.effects.push({ kind: 'readPlaces', site: turn.self.site, places: positions })
  }
}

function removeMissing(turn: Turn, peer: SiteName, number: ReceiptNumber): void {
  const { view } = turn
  view.remove('receiptsWanted', receiptKey(peer, number))
  const left = (view.get('receiptsMissing', peer) ?? 1) - 1
  if (left > 0) return view.put('receiptsMissing', peer, left)
  view.remove('receiptsMissing', peer)
  setTimer(turn, `wanted/${peer}`, undefined)
}
