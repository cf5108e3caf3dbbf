// Handles proofs that a site misbehaved: verifies and stores them, issues one statement about each,
// sends them to all peers, and freezes the site's credit. Running work continues, and debts remain.

import { compareBytes, type SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import type { View } from '../../base/tables.ts'
import {
  checkEvidence,
  encodeEvidence,
  evidenceContext,
  type Evidence,
  type EvidenceRefusal,
} from '../../rules/ledger/evidence.ts'
import { issueStatement } from '../../rules/ledger/ledger.ts'
import { everybody } from '../../rules/ledger/statement.ts'
import { isQuarantined } from '../links/quarantine.ts'
import { whyNoPublicStatements } from '../links/readiness.ts'
import type { Included } from '../model/effects.ts'
import type { MessageOf } from '../model/messages.ts'
import type { CoreTables } from '../model/tables.ts'
import { signingTime } from '../model/time-doubt.ts'
import { change, count, isUp, send, setTimer, type Turn } from '../model/turn.ts'

/** Maximum number of epochs per site for which a proof is stored. More would change nothing. */
export const evidencePerSite = 8
const issueAfterMs = 60_000
/** Maximum number of documents sent in response to one list. The next exchange sends more. */
const batchSize = 16
/** After this time a document is resent, since it may have been lost. */
const resendMs = 60_000

export function evidenceKey(accused: SiteName, epoch: number): string {
  return `${accused}/${epoch}`
}

/**
 * Returns whether there is proof that `site` misbehaved and it has not been granted credit since.
 */
export function isFrozen(view: View<CoreTables>, site: SiteName): boolean {
  if (view.get('ledgerFrozen', site)) return true
  return [...view.entries('evidence')].some(
    ([, { accused, sid }]) => accused === site && sid === '',
  )
}

/** Stores a proof that this site has found, if it is valid. */
export function accuse(turn: Turn, evidence: Evidence): void {
  storeEvidence(turn, encodeEvidence(evidence), '')
}

/** Reports two heads of one log that have the same size but different roots. */
export function noteHeads(turn: Turn, first: string, second: string): void {
  accuse(turn, { kind: 'fork_head', first, second })
}

/** [EVIDENCE-7] Reports two receipts that prove different entries at the same index of a log. */
export function noteInclusions(turn: Turn, first: Included, second: Included): void {
  accuse(turn, { kind: 'fork_leaf', first, second })
}

export function onEvidence(turn: Turn, from: SiteName, message: MessageOf<'evidence'>): void {
  const refusal = storeEvidence(turn, message.document, from)
  if (!refusal) return
  count(turn, `evidence_refused_${refusal.reason}`)
  // The sender is not to blame for a key that has not arrived here yet.
  if (refusal.reason !== 'unknown_site') count(turn, `evidence_false_from_${from}`)
}

/** Sends a list of the stored proofs, so that the peer can send the missing ones. */
export function sendEvidenceKnown(turn: Turn, to: SiteName): void {
  const known = sortedKeys(turn).map((key) => {
    const { accused, epoch } = turn.view.get('evidence', key)!
    return { accused, epoch }
  })
  send(turn, to, { kind: 'evidence_known', known })
}

export function onEvidenceKnown(
  turn: Turn,
  from: SiteName,
  message: MessageOf<'evidence_known'>,
): void {
  const theirs = new Set(message.known.map(({ accused, epoch }) => evidenceKey(accused, epoch)))
  const missing = sortedKeys(turn).filter((key) => !theirs.has(key) && isDue(turn, from, key))
  for (const key of missing.slice(0, batchSize)) sendEvidence(turn, from, key)
}

/**
 * [EVIDENCE-6] Issues the statement one minute after the proof was found, once a peer's counter is
 * known. A site with a stale database receives its old proofs again before it detects that, and
 * must not reuse a number.
 */
export function onEvidenceDue(turn: Turn, key: string): void {
  const { view } = turn
  const stored = view.get('evidence', key)
  if (!stored || stored.sid !== '' || stored.accused === turn.self.site) return
  if (!whyNoPublicStatements(turn)) issueEvidence(turn, key)
  const isOwed = view.get('evidence', key)?.sid === ''
  if (isOwed) setTimer(turn, `evidence/${key}`, turn.now + issueAfterMs)
}

/** Returns whether any stored proof about a site still lacks its statement. */
export function hasUnissuedEvidence({ view }: Turn, accused: SiteName): boolean {
  return [...view.entries('evidence')].some(([, one]) => one.accused === accused && one.sid === '')
}

/** Issues those statements immediately, because an operator is about to decide on the site. */
export function issueEvidenceAbout(turn: Turn, accused: SiteName): void {
  for (const key of sortedKeys(turn)) {
    if (turn.view.get('evidence', key)?.accused === accused) issueEvidence(turn, key)
  }
}

export function onPeerDown(turn: Turn, site: SiteName): void {
  for (const [key] of Array.from(turn.view.entries('evidenceSent'))) {
    if (key.startsWith(`${site}/`)) turn.view.remove('evidenceSent', key)
  }
}

function sortedKeys({ view }: Turn): string[] {
  return [...view.entries('evidence')].map(([key]) => key).sort(compareBytes)
}

/** [EVIDENCE-3] Verifies a document and stores it if it is new. `from` is the peer that sent it. */
function storeEvidence(
  turn: Turn,
  document: string,
  from: SiteName | '',
): EvidenceRefusal | undefined {
  const { view, self, now } = turn
  const checked = checkEvidence(document, evidenceContext(view))
  if (!checked.ok) return checked.refusal
  const { accused, epoch, kind: proof, doc, what } = checked.value
  const key = evidenceKey(accused, epoch)
  if (from !== '') view.put('evidenceSent', sentKey(from, key), now)
  // [EVIDENCE-4] One proof per site and epoch is sufficient.
  if (view.get('evidence', key)) return undefined
  if (isFull(turn, accused)) {
    count(turn, 'evidence_full')
    return undefined
  }
  count(turn, accused === self.site ? 'evidence_against_us' : 'evidence_kept')
  view.put('evidence', key, {
    accused,
    epoch,
    proof,
    doc,
    what,
    document,
    from,
    sid: '',
    epochMs: now,
  })
  if (accused !== self.site) setTimer(turn, `evidence/${key}`, now + issueAfterMs)
  turn.accused.add(accused)
  const links = [...view.entries('links')].map(([peer]) => peer as SiteName).sort(compareBytes)
  for (const peer of links) if (isDue(turn, peer, key)) sendEvidence(turn, peer, key)
  return undefined
}

function isFull({ view }: Turn, accused: SiteName): boolean {
  const stored = [...view.entries('evidence')].map(([, one]) => one)
  return (
    stored.length >= limits.evidenceKept ||
    stored.filter((one) => one.accused === accused).length >= evidencePerSite
  )
}

/** [LEDGER-14] Issues the statement that freezes the credit, both locally and for an auditor. */
function issueEvidence(turn: Turn, key: string): void {
  const { view, self } = turn
  const stored = view.get('evidence', key)
  // A site never accuses itself, and issues nothing while in quarantine.
  if (!stored || stored.sid !== '' || stored.accused === self.site || isQuarantined(turn)) return
  const { accused, epoch, proof, doc } = stored
  const issued = issueStatement(view, self.signer, {
    kind: 'evidence',
    to: everybody,
    at: signingTime(turn),
    accused,
    epoch,
    proof,
    doc,
  })
  if (!issued.ok) return count(turn, `evidence_not_said_${issued.refusal.reason}`)
  change(turn, 'evidence', key, { sid: issued.value.sid })
  setTimer(turn, `evidence/${key}`, undefined)
}

function sentKey(peer: SiteName, key: string): string {
  return `${peer}/${key}`
}

function isDue({ view, now }: Turn, peer: SiteName, key: string): boolean {
  const sent = view.get('evidenceSent', sentKey(peer, key))
  return sent === undefined || now - sent >= resendMs
}

function sendEvidence(turn: Turn, peer: SiteName, key: string): void {
  const stored = turn.view.get('evidence', key)
  if (!stored || !isUp(turn, peer)) return
  turn.view.put('evidenceSent', sentKey(peer, key), turn.now)
  send(turn, peer, { kind: 'evidence', document: stored.document })
}
