// Exchanges receipts: proofs that a statement is in its addressee's log (C2SP tlog-proof), so that
// nobody can deny having received it. The receiver proves statements in groups under one signed
// head. The author checks each proof, and asks again for missing ones.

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
import { holdHead } from './head-visits.ts'
import { askHead, compareHead, openedHead } from './heads.ts'

/** For so long the statements of one peer are gathered, to be proven under one head. */
const groupMs = 2_000
/** So many receipts are owed to one peer at once. It asks again for any further ones. */
const owedMax = 1_024
/** So many missing receipts of one peer are remembered. */
const wantedMax = 20_000
const askMs = 60_000
const askAgainMs = 600_000
/** After this time a receipt is given up. The statement itself is still in both logs. */
const patienceMs = 30 * 86_400_000

/** Whether a statement moves money, or begins or ends a promise to pay. */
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

/** We have issued a statement, and want a proof that its addressee has logged it. */
export function wantReceipt(turn: Turn, { statement, sid, note }: Logged<PairStatement>): void {
  if (!needsReceipt(statement)) return
  const { view, now } = turn
  const { to, e, n } = statement
  const wanted = view.get('receiptsMissing', to) ?? 0
  if (wanted >= wantedMax) return count(turn, 'receipts_not_wanted')
  view.put('receiptsMissing', to, wanted + 1)
  view.put('receiptsWanted', receiptKey(to, { e, n }), {
    sid,
    leaf: toHex(leafHash(Buffer.from(note))),
    saidEpochMs: now,
  })
  if (view.get('timers', `wanted/${to}`) === undefined) setTimer(turn, `wanted/${to}`, now + askMs)
}

/** We have logged a peer's statement: its author gets a proof with the next group. */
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
  setTimer(turn, `receipts/${to}`, now + groupMs)
}

/** Proves all statements of a group under one head. */
export function onReceiptsDue(turn: Turn, peer: SiteName): void {
  const { view, now } = turn
  const owed = view.get('receiptsOwed', peer)
  if (!owed) return
  // [DELIVER-8] The proofs need a new head, and none may be shown yet.
  if (isUp(turn, peer) && !isQuarantined(turn) && whyNoPublicStatements(turn)) {
    return setTimer(turn, `receipts/${peer}`, publicFrom(turn) ?? now + groupMs)
  }
  view.remove('receiptsOwed', peer)
  // A site that is away asks when it is back.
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

/**
 * Asks for receipts that are missing for a while, and gives up those that are missing for a month.
 */
export function onWantedDue(turn: Turn, peer: SiteName): void {
  const { view, now } = turn
  const left: (ReceiptNumber & { readonly saidEpochMs: number })[] = []
  for (const [key, { saidEpochMs }] of Array.from(view.entries('receiptsWanted'))) {
    if (!key.startsWith(`${peer}/`)) continue
    const [e = 0, n = 0] = key
      .slice(peer.length + 1)
      .split('/')
      .map(Number)
    if (now - saidEpochMs < patienceMs) left.push({ e, n, saidEpochMs })
    else {
      forgetWanted(turn, peer, { e, n })
      count(turn, 'receipts_given_up')
    }
  }
  if (left.length === 0) return
  const young = left.map(({ saidEpochMs }) => saidEpochMs + askMs).filter((due) => due > now)
  setTimer(turn, `wanted/${peer}`, Math.min(now + askAgainMs, ...young))
  const numbers = left
    .filter(({ saidEpochMs }) => now - saidEpochMs >= askMs)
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

/** [RECEIPT-1] Checks the proofs. [RECEIPT-2] Compares their heads, like all heads of that log. */
export function onReceipts(turn: Turn, from: SiteName, { proofs }: MessageOf<'receipts'>): void {
  const { view } = turn
  let compared = ''
  const places: string[] = []
  for (const { e, n, proof: text } of proofs) {
    const wanted = view.get('receiptsWanted', receiptKey(from, { e, n }))
    if (!wanted) {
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
        leafHash: fromHex(wanted.leaf) ?? new Uint8Array(),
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
    if (note !== compared && compareHead(turn, from, shown)) askHead(turn, from)
    compared = note
    view.put('receipts', wanted.sid, { peer: from, e, n, index: proof.value.index, proof: text })
    // [EVIDENCE-7] Another statement may be proven at the same index; only the disk knows.
    const place = placeKey(head.checkpoint.origin, proof.value.index)
    view.put('receiptPlaces', `${place}/${wanted.sid}`, 1)
    places.push(place)
    forgetWanted(turn, from, { e, n })
  }
  if (places.length > 0) {
    holdHead(turn, from)
    turn.effects.push({ kind: 'readPlaces', site: turn.self.site, places })
  }
}

function forgetWanted(turn: Turn, peer: SiteName, number: ReceiptNumber): void {
  const { view } = turn
  view.remove('receiptsWanted', receiptKey(peer, number))
  const left = (view.get('receiptsMissing', peer) ?? 1) - 1
  if (left > 0) return view.put('receiptsMissing', peer, left)
  view.remove('receiptsMissing', peer)
  setTimer(turn, `wanted/${peer}`, undefined)
}
