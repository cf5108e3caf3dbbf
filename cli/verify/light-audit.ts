// Audits one counterparty since the last reconciliation. Both sites agreed on their balances then,
// so only the statements exchanged since are compared. A short consistency proof links the rest of
// the ledger to the head that the site presented earlier.
//
// Invariants: every entry that is used has an inclusion proof against the site's current head. That
// head is proven consistent with the one that this site cosigned. The cost depends on the number of
// entries since the reconciliation, not on the length of the ledger.

import { bundlesOf } from '../../protocol/accounting/verify/bundles.ts'
import type { LogFiles } from '../../protocol/accounting/verify/log-files.ts'
import { readHead, type LogHead } from '../../protocol/accounting/verify/log-head.ts'
import {
  nodeName,
  openTreeFiles,
  type TreeFiles,
} from '../../protocol/accounting/verify/tree-files.ts'
import type { PairResponse } from '../../protocol/api/ledger.ts'
import { fromHex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import {
  appendHash,
  consistencyProof,
  emptyFrontier,
  inclusionProof,
  leafHash,
  verifyConsistency,
  verifyInclusion,
} from '../../protocol/base/merkle.ts'
import { verifyNote } from '../../protocol/base/note.ts'
import { tileWidth } from '../../protocol/base/tiles.ts'
import { parseTlogProof, verifyTlogProof } from '../../protocol/base/tlog-proof.ts'
import { comparePositions } from '../../protocol/rules/audit/common-point.ts'
import { parseStatement, type PlacedStatement } from '../../protocol/rules/ledger/statement.ts'
import { directionKey } from '../../protocol/rules/ledger/tables.ts'

/** This site's stored information about the counterparty. */
interface KnownPair extends Omit<PairResponse, 'entries'> {
  readonly own: SiteName
  readonly site: SiteName
}

export interface LightParts {
  readonly pair: KnownPair
  /** Yields the entries of the local ledger, starting at an index. */
  own(from: number): AsyncIterable<{ readonly index: number; readonly note: string }>
  readonly files: LogFiles
  /** Returns the tlog-proof of a local statement, if one is stored. */
  receipt(sid: string): Promise<string | undefined>
}

export interface LightReport {
  readonly verdict: 'holds' | 'broken' | 'unusable'
  readonly site: SiteName
  /** The size of the counterparty's ledger; `read` is the number of its entries that were read. */
  readonly size: number
  readonly read: number
  /** Number of statements since the reconciliation that are in both ledgers. */
  readonly compared: number
  /** Number of statements in transit, which are in only one of the two ledgers. */
  readonly underWay: number
  readonly receipts: number
  /** Whether the counterparty's head is proven consistent with the one that this site cosigned. */
  readonly linked: boolean
  /** Index of the reconciliation in the local ledger; undefined if there has been none. */
  readonly since: number | undefined
  readonly findings: readonly string[]
}

interface Placed {
  readonly sid: string
  readonly index: number
  readonly note: string
  readonly statement: PlacedStatement
}

type Findings = string[]

export async function lightAudit(parts: LightParts): Promise<LightReport> {
  const { pair, files } = parts
  const findings: Findings = []
  const report = (more: Partial<LightReport>): LightReport => ({
    verdict: findings.length > 0 ? 'broken' : 'holds',
    site: pair.site,
    size: 0,
    read: 0,
    compared: 0,
    underWay: 0,
    receipts: 0,
    linked: false,
    since: pair.reconciled?.index,
    findings,
    ...more,
  })
  const ours = await ownSince(parts)
  if (!ours) {
    findings.push('this site has pruned the last reconciliation; run the audit without --light')
    return report({ verdict: 'unusable' })
  }
  // A receipt that arrives later may be for an entry beyond the head.
  const proofs = await receiptsOf(parts, ours.since)
  const result = await readHead(files)
  if (result.kind !== 'head') {
    findings.push(result.detail)
    return report(result.kind === 'unusable' ? { verdict: 'unusable' } : {})
  }
  const { head } = result
  const { size } = head.checkpoint
  if (epochOf(head.checkpoint.origin) > epochOf(pair.origin)) {
    findings.push('it has started a ledger epoch that this site does not know yet; try again later')
    return report({ verdict: 'unusable', size })
  }
  const tree = openTreeFiles(files, size)
  const linked = await checkHead(pair, head, tree, findings)
  if (findings.length > 0) return report({ size })
  const theirs = await peerSince(parts, { head, tree, marks: ours.marks }, findings)
  if (theirs.isPruned) return report({ verdict: 'unusable', size, read: theirs.read, linked })
  if (findings.length > 0) return report({ size, read: theirs.read, linked })
  // Local statements that were recorded while the other ledger was being read.
  const newer = await placedOf(parts, ours.next)
  const compared = compare(pair, { ours, newer, theirs: theirs.since }, findings)
  const receipts = checkReceipts(pair, proofs, theirs.since, findings)
  return report({ size, read: theirs.read, linked, receipts, ...compared })
}

function epochOf(origin: string): number {
  return Number(origin.slice(origin.lastIndexOf('/e') + 2))
}

/** A restored ledger has the two sequences in another order, so an entry's index does not decide. */
function isAfter(marks: readonly Placed[], { statement: { from, e, n } }: Placed): boolean {
  const mark = marks.find(({ statement }) => statement.from === from)?.statement
  if (!mark) return true
  const order = comparePositions({ e, n }, mark)
  return order > 0 || (order === 0 && mark === marks[1]?.statement)
}

/** Verifies that the head is signed and is consistent with the one that this site cosigned. */
async function checkHead(
  pair: KnownPair,
  { checkpoint, note }: LogHead,
  tree: TreeFiles,
  findings: Findings,
): Promise<boolean> {
  const { origin, size, rootHash } = checkpoint
  if (origin !== pair.origin) {
    findings.push(`its head has origin ${origin}, expected ${pair.origin}`)
    return false
  }
  if (!verifyNote(note, { name: origin, publicKey: fromHex(pair.logKey) ?? new Uint8Array() })) {
    findings.push('its head is not signed by its log key')
    return false
  }
  const { head } = pair
  if (!head) return false
  if (head.size > size) {
    findings.push(`its head has ${size} entries, but an earlier head had ${head.size}`)
    return false
  }
  const proof = await tree.withNodes((nodeAt) => consistencyProof(head.size, size, nodeAt))
  const fromRoot = fromHex(head.root) ?? new Uint8Array()
  const continues =
    proof &&
    verifyConsistency({
      from: head.size,
      to: size,
      fromRoot,
      toRoot: rootHash,
      proof,
    })
  if (!continues) {
    findings.push(
      `its head of ${size} entries is inconsistent with the head of ${head.size} entries that ` +
        'this site cosigned',
    )
  }
  return continues === true
}

interface OwnSince {
  /** The statements after the reconciliation offer. */
  readonly since: readonly Placed[]
  /** That offer and the agreement to it, or nothing to start at the first entry. */
  readonly marks: readonly Placed[]
  readonly next: number
}

const step = 1_024

/** Returns undefined if the reconciliation was pruned. */
async function ownSince(parts: LightParts): Promise<OwnSince | undefined> {
  const { reconciled, prunedBelow = 0 } = parts.pair
  if (!reconciled) {
    const since = await placedOf(parts, prunedBelow)
    return { since, marks: [], next: (since.at(-1)?.index ?? prunedBelow - 1) + 1 }
  }
  for (let back = step; ; back *= 2) {
    const from = Math.max(prunedBelow, reconciled.index - back)
    const all = await placedOf(parts, from)
    const agree = all.find(({ sid }) => sid === reconciled.sid)?.statement
    const offer = agree?.kind === 'reconcile' && agree.side === 'agree' ? agree.reconcile : ''
    const at = all.findIndex(({ sid }) => sid === offer)
    if (at < 0 && from > prunedBelow) continue
    if (at < 0 && from > 0) return undefined
    const next = (all.at(-1)?.index ?? reconciled.index) + 1
    const marks = at < 0 ? [] : all.filter(({ sid }) => sid === offer || sid === reconciled.sid)
    return { since: all.filter((one) => isAfter(marks, one)), marks, next }
  }
}

/** Returns the statements between the two sites in the local ledger, starting at an index. */
async function placedOf(parts: LightParts, from: number): Promise<Placed[]> {
  const found: Placed[] = []
  for await (const { index, note } of parts.own(from)) {
    const placed = placedIn(parts.pair, index, note)
    if (placed) found.push(placed)
  }
  return found
}

function placedIn({ own, site }: KnownPair, index: number, note: string): Placed | undefined {
  const parsed = parseStatement(note)
  if (!parsed.ok || parsed.value.statement.kind === 'federation') return undefined
  const { statement, sid } = parsed.value
  const isOurs =
    (statement.from === own && statement.to === site) ||
    (statement.from === site && statement.to === own)
  return isOurs ? { sid, index, note, statement } : undefined
}

/**
 * Reads the counterparty's ledger backwards to the offer, verifying the inclusion of each bundle.
 */
async function peerSince(
  { pair, files }: LightParts,
  {
    head,
    tree,
    marks,
  }: {
    readonly head: LogHead
    readonly tree: TreeFiles
    readonly marks: readonly Placed[]
  },
  findings: Findings,
): Promise<{ readonly since: readonly Placed[]; readonly read: number; readonly isPruned?: true }> {
  const { size } = head.checkpoint
  const found: Placed[] = []
  let read = 0
  let hasOffer = marks.length === 0
  /** The sequences in which the reading has not reached the reconciliation yet. */
  let unread = marks
  const last = size - 1 - ((size - 1) % tileWidth)
  for (let first = last; first >= 0; first -= tileWidth) {
    const { value: bundle } = await bundlesOf(files, size, first).next()
    if (bundle?.kind !== 'entries') {
      const pruned = await files.read('pruned', 32)
      if (pruned && first < Number(Buffer.from(pruned).toString())) {
        findings.push('it has pruned the last reconciliation; run the audit without --light')
        return { since: found, read, isPruned: true }
      }
      findings.push(
        `cannot read its entries starting at ${first}, which are needed to reach the ` +
          `reconciliation${bundle ? `: ${bundle.detail}` : ''}`,
      )
      break
    }
    if (!(await isProven(tree, head, { first, entries: bundle.entries }))) {
      const last = first + bundle.entries.length - 1
      findings.push(`its entries ${first} to ${last} do not match its head`)
      break
    }
    read += bundle.entries.length
    const placed = bundle.entries.flatMap((entry, at) => {
      const one = placedIn(pair, first + at, Buffer.from(entry).toString('utf8'))
      return one ? [one] : []
    })
    found.unshift(...placed.filter((one) => isAfter(marks, one)))
    hasOffer ||= placed.some(({ sid }) => sid === marks[0]?.sid)
    unread = unread.filter(({ statement: mark }) =>
      placed.every(
        ({ statement }) => statement.from !== mark.from || comparePositions(statement, mark) > 0,
      ),
    )
    if (marks.length > 0 && unread.length === 0) break
  }
  if (findings.length === 0 && !hasOffer && !isRecovering(pair, pair.site)) {
    findings.push(
      `its ledger lacks reconciliation ${marks[0]!.sid.slice(0, 16)}, which is in the local ledger`,
    )
  }
  return { since: found, read }
}

/** [AUDIT-3] A restored site recovers the statements of its earlier epochs gradually. */
function isRecovering({ recovering = [] }: KnownPair, site: SiteName): boolean {
  return recovering.includes(site)
}

/**
 * Verifies a bundle with one inclusion proof; the hashes within the bundle are computed from its
 * entries.
 */
async function isProven(
  tree: TreeFiles,
  { checkpoint: { size, rootHash } }: LogHead,
  { first, entries }: { readonly first: number; readonly entries: readonly Uint8Array[] },
): Promise<boolean> {
  const hashes = entries.map(leafHash)
  const known = new Map<string, Uint8Array>()
  let frontier = emptyFrontier
  for (const hash of hashes) {
    const grown = appendHash(frontier, hash)
    for (const node of grown.nodes) {
      known.set(nodeName(node.level, first / 2 ** node.level + node.index), node.hash)
    }
    frontier = grown.frontier
  }
  const proof = await tree.withNodes((nodeAt) => inclusionProof(first, size, nodeAt), known)
  return (
    proof !== undefined &&
    hashes[0] !== undefined &&
    verifyInclusion({ leafHash: hashes[0], index: first, size, root: rootHash, proof })
  )
}

function numberOf({ from, to, e, n }: PlacedStatement): string {
  return `${directionKey(from, to)} ${e} ${n}`
}

function compare(
  pair: KnownPair,
  {
    ours,
    newer,
    theirs,
  }: {
    readonly ours: OwnSince
    readonly newer: readonly Placed[]
    readonly theirs: readonly Placed[]
  },
  findings: Findings,
): Pick<LightReport, 'compared' | 'underWay'> {
  const { own, site } = pair
  const arrived = new Set(newer)
  const there = new Map(theirs.map((one) => [numberOf(one.statement), one]))
  const here = new Map([...ours.since, ...newer].map((one) => [numberOf(one.statement), one]))
  let [compared, underWay] = [0, 0]
  for (const [number, placed] of here) {
    const { sid, statement } = placed
    const other = there.get(number)
    if (other?.sid === sid) compared += 1
    else if (other) {
      findings.push(
        `statement ${statement.n} of ${statement.from} is ${other.sid.slice(0, 16)} in its ` +
          `ledger (entry ${other.index}), but ${sid.slice(0, 16)} in the local ledger`,
      )
    } else if (statement.from === own || arrived.has(placed) || isRecovering(pair, site))
      underWay += 1
    else {
      findings.push(
        `its ledger lacks its own statement ${statement.n} to ${own}, ${statement.kind}`,
      )
    }
  }
  for (const [number, { statement, index }] of there) {
    if (here.has(number)) continue
    if (statement.from === site || isRecovering(pair, own)) underWay += 1
    else {
      findings.push(
        `its entry ${index} is statement ${statement.n} of ${own}, which is not in the local ` +
          'ledger',
      )
    }
  }
  return { compared, underWay }
}

async function receiptsOf(
  { pair, receipt }: LightParts,
  ours: readonly Placed[],
): Promise<Map<Placed, string>> {
  const proofs = new Map<Placed, string>()
  for (const one of ours) {
    const text = one.statement.from === pair.own ? await receipt(one.sid) : undefined
    if (text !== undefined) proofs.set(one, text)
  }
  return proofs
}

/** Verifies that the local receipts match the positions of the statements in the other ledger. */
function checkReceipts(
  pair: KnownPair,
  proofs: ReadonlyMap<Placed, string>,
  theirs: readonly Placed[],
  findings: Findings,
): number {
  const there = new Map(theirs.map((one) => [one.sid, one.index]))
  const log = { name: pair.origin, publicKey: fromHex(pair.logKey) ?? new Uint8Array() }
  let count = 0
  for (const [{ sid, note, statement }, text] of proofs) {
    const proof = parseTlogProof(text)
    if (!proof.ok) continue
    const proven = verifyTlogProof(proof.value, { leaf: Buffer.from(note), log })
    if (!proven.ok || there.get(sid) === proven.value.index) {
      count += proven.ok ? 1 : 0
      continue
    }
    const index = there.get(sid)
    findings.push(
      `it issued a receipt for statement ${statement.n} of ${pair.own} at entry ` +
        `${proven.value.index}, but the statement is ` +
        `${index === undefined ? 'not in its ledger' : `at entry ${index}`}`,
    )
  }
  return count
}
