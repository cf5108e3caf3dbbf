// Keeps proofs that a site lied: checks them, issues one statement about each, sends them to all
// peers, and stops credit for that site. Running work goes on, and debts stay.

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
import { change, count, isUp, send, setTimer, type Turn } from '../model/turn.ts'

/** For how many epochs of one site a proof is kept. More would change nothing. */
export const evidencePerSite = 8
const issueAfterMs = 60_000
/** How many documents answer one list. The next exchange brings more. */
const sentAtOnce = 16
/** After this time a document is sent again, since it may have been lost. */
const againMs = 60_000

export function evidenceKey(accused: SiteName, epoch: number): string {
  return `${accused}/${epoch}`
}

/** Whether this site has seen a proof that `site` lied, and has given it no credit since. */
export function isFrozen(view: View<CoreTables>, site: SiteName): boolean {
  if (view.get('ledgerFrozen', site)) return true
  return [...view.entries('evidence')].some(
    ([, { accused, sid }]) => accused === site && sid === '',
  )
}

/** Keeps a proof that this node has found itself, if it proves something. */
export function accuse(turn: Turn, evidence: Evidence): void {
  take(turn, encodeEvidence(evidence), '')
}

/** Two heads of one log have the same size and different roots. */
export function noteHeads(turn: Turn, first: string, second: string): void {
  accuse(turn, { kind: 'fork_head', first, second })
}

/** [EVIDENCE-7] Two receipts put different entries at one index of a log. */
export function noteInclusions(turn: Turn, first: Included, second: Included): void {
  accuse(turn, { kind: 'fork_leaf', first, second })
}

export function onEvidence(turn: Turn, from: SiteName, message: MessageOf<'evidence'>): void {
  const refusal = take(turn, message.document, from)
  if (!refusal) return
  count(turn, `evidence_refused_${refusal.reason}`)
  // A key that has not reached us yet is not the sender's fault.
  if (refusal.reason !== 'unknown_site') count(turn, `evidence_false_from_${from}`)
}

/** Lists the proofs that we have, so that the peer sends those that we lack. */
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
  const lacking = sortedKeys(turn).filter((key) => !theirs.has(key) && isDue(turn, from, key))
  for (const key of lacking.slice(0, sentAtOnce)) show(turn, from, key)
}

/**
 * [EVIDENCE-6] Issues the statement a minute after the proof was found, and once a peer was heard.
 * A site whose database is an older copy gets its old proofs again before it knows, and must not
 * use a number twice.
 */
export function onEvidenceDue(turn: Turn, key: string): void {
  const { view } = turn
  const kept = view.get('evidence', key)
  if (!kept || kept.sid !== '' || kept.accused === turn.self.site) return
  if (!whyNoPublicStatements(turn)) issueEvidence(turn, key)
  const isOwed = view.get('evidence', key)?.sid === ''
  if (isOwed) setTimer(turn, `evidence/${key}`, turn.now + issueAfterMs)
}

/** Whether we have proofs about a site without a statement of ours about them. */
export function hasUnissuedEvidence({ view }: Turn, accused: SiteName): boolean {
  return [...view.entries('evidence')].some(([, one]) => one.accused === accused && one.sid === '')
}

/** Issues those statements at once: an operator is about to decide about the site. */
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

/** [EVIDENCE-3] Checks a document and keeps it if it is new; `from` is the peer that sent it. */
function take(turn: Turn, document: string, from: SiteName | ''): EvidenceRefusal | undefined {
  const { view, self, now } = turn
  const checked = checkEvidence(document, evidenceContext(view))
  if (!checked.ok) return checked.refusal
  const { accused, epoch, kind: proof, doc, what } = checked.value
  const key = evidenceKey(accused, epoch)
  if (from !== '') view.put('evidenceSent', sentKey(from, key), now)
  // [EVIDENCE-4] The first proof for a site and epoch is enough.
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
  for (const peer of links) if (isDue(turn, peer, key)) show(turn, peer, key)
  return undefined
}

function isFull({ view }: Turn, accused: SiteName): boolean {
  const kept = [...view.entries('evidence')].map(([, one]) => one)
  return (
    kept.length >= limits.evidenceKept ||
    kept.filter((one) => one.accused === accused).length >= evidencePerSite
  )
}

/** [LEDGER-14] This statement is what stops the credit, here and for an auditor. */
function issueEvidence(turn: Turn, key: string): void {
  const { view, self, now } = turn
  const kept = view.get('evidence', key)
  // No site accuses itself, and a site in quarantine issues nothing.
  if (!kept || kept.sid !== '' || kept.accused === self.site || isQuarantined(turn)) return
  const { accused, epoch, proof, doc } = kept
  const issued = issueStatement(view, self.signer, {
    kind: 'evidence',
    to: everybody,
    at: now,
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
  return sent === undefined || now - sent >= againMs
}

function show(turn: Turn, peer: SiteName, key: string): void {
  const kept = turn.view.get('evidence', key)
  if (!kept || !isUp(turn, peer)) return
  turn.view.put('evidenceSent', sentKey(peer, key), turn.now)
  send(turn, peer, { kind: 'evidence', document: kept.document })
}
