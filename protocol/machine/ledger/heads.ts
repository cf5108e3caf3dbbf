// Witnesses the logs of other sites (C2SP tlog-witness): requests the latest head of each, verifies
// that it extends the stored head, stores it, and only then cosigns it. Witnesses exchange their
// heads, which detects a log that shows different entries to different sites.

import { formatCheckpoint, parseCheckpoint, type Checkpoint } from '../../base/checkpoint.ts'
import { cosign, openCosignatures } from '../../base/cosignature.ts'
import { fromHex, toHex } from '../../base/crypto.ts'
import { compareBytes, parseSiteName, type Hash, type SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { emptyFrontier, root as rootOf, verifyConsistency } from '../../base/merkle.ts'
import { parseNote, verifyNote, type OpenNote, type Verifier } from '../../base/note.ts'
import type { View } from '../../base/tables.ts'
import { logVerifier, witnessVerifiersOf } from '../../rules/ledger/keys.ts'
import { logOrigin } from '../../rules/ledger/statement.ts'
import { openHead } from '../../rules/ledger/tables.ts'
import { isQuarantined, quarantine } from '../links/quarantine.ts'
import { isNear, reach } from '../links/reach.ts'
import { whyNoPublicStatements } from '../links/readiness.ts'
import type { EventOf } from '../model/events.ts'
import { headNoteBytesMax, type MessageOf } from '../model/messages.ts'
import type { CoreTables } from '../model/tables.ts'
import type { Cosigned, HeldHead } from '../model/trust-records.ts'
import { change, count, send, setTimer, type Turn } from '../model/turn.ts'
import { noteHeads } from './evidence.ts'

const cosignedPerWitness = 4
/**
 * Time that a log has to prove two of its heads consistent before the challenge is shown as
 * overdue.
 */
const challengeMs = 3_600_000

/** Requests a peer's head, sending the stored head and any challenged head seen by other sites. */
export function requestHead(turn: Turn, peer: SiteName): void {
  const { view } = turn
  if (view.get('ledgerFrozen', peer)) return
  const origin = originOf(turn, peer)
  if (origin === undefined) return
  const known = view.get('heads', origin)?.note ?? ''
  const also = view.get('challenges', origin)?.note ?? ''
  // An unlinked site with an open challenge is queried once it is linked.
  if (reach(turn, peer)) send(turn, peer, { kind: 'head_wanted', known, also })
}

/** Returns whether the peer's log has yet to prove that two of its heads are consistent. */
export function isChallenged(turn: Turn, peer: SiteName): boolean {
  const origin = originOf(turn, peer)
  return origin !== undefined && turn.view.get('challenges', origin) !== undefined
}

/** Returns the name of the peer's log in its latest known epoch. */
export function originOf({ view, self }: Turn, peer: SiteName): string | undefined {
  const member = view.get('ledgerMembers', peer)
  return member && logOrigin(peer, self.federation, member.epoch)
}

/** Handles a witness's request for the local head. A larger known head proves a stale database. */
export function onHeadWanted(turn: Turn, from: SiteName, message: MessageOf<'head_wanted'>): void {
  const { site, frontier } = openHead(turn.view)
  const roots: { size: number; root: string }[] = []
  const sizes = [message.known, message.also].map((note) => {
    const held = note === '' ? undefined : openedHead(turn.view, note)
    if (held?.site !== site || held.checkpoint.origin !== originOf(turn, site)) return 0
    roots.push({ size: held.checkpoint.size, root: toHex(held.checkpoint.rootHash) })
    if (held.checkpoint.size > frontier.size) {
      quarantine(
        turn,
        from,
        `it has a head with ${held.checkpoint.size} entries signed by this site, but the local ` +
          `ledger has ${frontier.size}`,
      )
    }
    return held.checkpoint.size
  })
  if (isQuarantined(turn)) return
  if (whyNoPublicStatements(turn)) return turn.view.put('headsOwed', from, message)
  const [known = 0, also = 0] = sizes
  turn.effects.push({ kind: 'sendHead', to: from, known, also, roots })
}

/**
 * [DELIVER-8] Responds to the witnesses whose requests arrived before a head could be published.
 */
export function showHeadsOwed(turn: Turn): void {
  for (const [site, message] of Array.from(turn.view.entries('headsOwed'))) {
    turn.view.remove('headsOwed', site)
    if (turn.view.get('links', site)) onHeadWanted(turn, site as SiteName, message)
  }
}

/**
 * Enters quarantine when this site's key has signed a head that the local log has diverged from.
 */
export function onHeadDenied(turn: Turn, { from, size }: EventOf<'headDenied'>): void {
  quarantine(
    turn,
    from,
    `it has a head with ${size} entries signed by this site that does not match the local ledger`,
  )
}

/** [HEAD-1] Stores and cosigns a head that is signed by its log and extends the stored head. */
export function onHead(turn: Turn, from: SiteName, message: MessageOf<'head'>): void {
  const { view, now } = turn
  const held = openedHead(view, message.note)
  const origin = originOf(turn, from)
  if (held?.site !== from || held.checkpoint.origin !== origin) return count(turn, 'head_refused')
  if (view.get('ledgerFrozen', from)) return
  const { checkpoint } = held
  const known = view.get('heads', origin)
  if (known && isFork(turn, known, { note: message.note, checkpoint })) return
  // This responds to a request sent before the latest head was stored.
  if (message.from !== (known?.size ?? 0) || checkpoint.size < message.from) {
    return count(turn, 'head_stale')
  }
  const continues = verifyConsistency({
    from: message.from,
    to: checkpoint.size,
    fromRoot: (known && fromHex(known.root)) ?? rootOf(emptyFrontier),
    toRoot: checkpoint.rootHash,
    proof: hashes(message.proof),
  })
  if (!continues) return count(turn, 'head_inconsistent')
  resolveChallenge(turn, { origin, checkpoint }, message)
  const head: HeldHead = {
    site: from,
    origin,
    size: checkpoint.size,
    root: toHex(checkpoint.rootHash) as Hash,
    note: message.note,
    seenEpochMs: now,
  }
  view.put('heads', origin, head)
  // [HEAD-2] A stale database may have lost the record of what it cosigned.
  if (isQuarantined(turn)) return
  const line = cosign(formatCheckpoint(checkpoint), turn.self.witness, Math.floor(now / 1_000))
  send(turn, from, { kind: 'cosigned', size: head.size, root: head.root, line })
}

/** Returns whether the log has signed two roots for one size, and stores that as evidence. */
function isFork(
  turn: Turn,
  known: Pick<HeldHead, 'size' | 'root' | 'note'>,
  shown: { readonly note: string; readonly checkpoint: Checkpoint },
): boolean {
  const { checkpoint } = shown
  if (checkpoint.size !== known.size || toHex(checkpoint.rootHash) === known.root) return false
  count(turn, 'head_fork')
  noteHeads(turn, known.note, shown.note)
  return true
}

/** Verifies that the head also extends the challenged head that another site received. */
function resolveChallenge(
  turn: Turn,
  { origin, checkpoint }: { readonly origin: string; readonly checkpoint: Checkpoint },
  { also, also_proof }: MessageOf<'head'>,
): void {
  const challenge = turn.view.get('challenges', origin)
  if (challenge?.size !== also) return
  const continues = verifyConsistency({
    from: challenge.size,
    to: checkpoint.size,
    fromRoot: fromHex(challenge.root) ?? new Uint8Array(),
    toRoot: checkpoint.rootHash,
    proof: hashes(also_proof),
  })
  if (!continues) return count(turn, 'head_unlinked')
  turn.view.remove('challenges', origin)
  setTimer(turn, `challenge/${origin}`, undefined)
}

/** Stores a witness's cosignature on the local head, for receipts and the exported checkpoint. */
export function onCosigned(turn: Turn, from: SiteName, message: MessageOf<'cosigned'>): void {
  const { view, self } = turn
  const rootHash = fromHex(message.root)
  const origin = originOf(turn, self.site)
  if (!rootHash || origin === undefined || message.size > openHead(view).frontier.size) return
  const text = formatCheckpoint({ origin, size: message.size, rootHash })
  const note = parseNote(`${text}\n${message.line}`, { bytesMax: headNoteBytesMax })
  const [cosigned] = note.ok ? openCosignatures(note.value, witnessVerifiers(view, from)) : []
  if (!cosigned) return count(turn, 'cosignature_refused')
  const before = view.get('cosigned', from) ?? []
  const fresh: Cosigned = {
    size: message.size,
    root: message.root,
    seconds: cosigned.seconds,
    line: message.line,
  }
  const others = before.filter(({ size }) => size !== fresh.size)
  view.put('cosigned', from, [...others, fresh].slice(-cosignedPerWitness))
  turn.cosigned.add(from)
}

export function witnessVerifiers(view: View<CoreTables>, site: SiteName): Verifier[] {
  const member = view.get('ledgerMembers', site)
  return member ? witnessVerifiersOf(site, member) : []
}

/**
 * [HEAD-4] Sends a site a rotating subset of the stored heads, so that each log is sent equally
 * often regardless of the number of sites.
 */
export function sendHeads(turn: Turn, to: SiteName): void {
  // Only a log's neighbors store its head and can compare it.
  const all = [...turn.view.entries('heads')]
    .map(([, head]) => head)
    .filter(({ site }) => site !== to && isNear(turn, site, to))
    .toSorted((a, b) => compareBytes(a.origin, b.origin))
  if (all.length === 0) return
  const first = (Math.floor(turn.now / 15_000) * limits.headsPerExchange) % all.length
  const notes = [...all.slice(first), ...all.slice(0, first)]
    .slice(0, limits.headsPerExchange)
    .map(({ note }) => note)
  send(turn, to, { kind: 'heads', notes })
}

/** [HEAD-3] Handles the heads of third-party logs as another site has seen them. */
export function onHeads(turn: Turn, from: SiteName, message: MessageOf<'heads'>): void {
  const { view, self } = turn
  for (const note of message.notes) {
    const origin = note.slice(0, Math.max(0, note.indexOf('\n')))
    const known = view.get('heads', origin)
    // A stored head was verified on arrival. Without a stored head, there is nothing to compare.
    if (known ? known.note === note && known.site !== from : origin !== originOf(turn, self.site)) {
      continue
    }
    const held = openedHead(view, note)
    if (!held || held.site === from) {
      count(turn, 'head_refused')
      continue
    }
    const { checkpoint, site } = held
    if (site === self.site) {
      onOwnHead(turn, from, checkpoint)
      continue
    }
    if (compareHead(turn, site, { note, checkpoint })) requestHead(turn, site)
  }
}

/**
 * [HEAD-3] Compares a signed head with the stored one. Returns true if the log must prove
 * consistency.
 */
export function compareHead(
  turn: Turn,
  site: SiteName,
  shown: { readonly note: string; readonly checkpoint: Checkpoint },
): boolean {
  const { view, now } = turn
  const { origin, size, rootHash } = shown.checkpoint
  const known = view.get('heads', origin)
  if (known && isFork(turn, known, shown)) return false
  const challenge = view.get('challenges', origin)
  if (challenge && isFork(turn, challenge, shown)) return false
  // The log of a finished epoch no longer grows, so it cannot prove its heads consistent.
  if (origin !== originOf(turn, site)) return false
  if (known?.size === size || challenge || !known || origin !== originOf(turn, site)) return false
  view.put('challenges', origin, {
    site,
    size,
    root: toHex(rootHash) as Hash,
    note: shown.note,
    sinceEpochMs: now,
    overdue: false,
  })
  setTimer(turn, `challenge/${origin}`, now + challengeMs)
  return true
}

/** Marks an unanswered challenge as overdue. This is not evidence, but it is shown to operators. */
export function onChallengeDue(turn: Turn, origin: string): void {
  const open = turn.view.get('challenges', origin)
  if (!open) return
  if (origin !== originOf(turn, open.site)) return turn.view.remove('challenges', origin)
  change(turn, 'challenges', origin, { overdue: true })
  setTimer(turn, `challenge/${origin}`, turn.now + challengeMs)
  requestHead(turn, open.site)
}

function onOwnHead(turn: Turn, from: SiteName, { origin, size }: Checkpoint): void {
  const { frontier } = openHead(turn.view)
  if (origin !== originOf(turn, turn.self.site) || size <= frontier.size) return
  quarantine(
    turn,
    from,
    `it has a head with ${size} entries signed by this site, but the local ledger has ` +
      `${frontier.size}`,
  )
}

interface OpenedHead {
  readonly site: SiteName
  readonly checkpoint: Checkpoint
}

/** Returns the checkpoint if it is signed by a member's log key, in any of the member's epochs. */
export function openedHead(view: View<CoreTables>, note: string): OpenedHead | undefined {
  const open = parseNote(note, { bytesMax: headNoteBytesMax })
  const checkpoint = open.ok ? parseCheckpoint(open.value.text) : open
  if (!open.ok || !checkpoint.ok) return undefined
  const { origin } = checkpoint.value
  const known = view.get('heads', origin)
  if (known?.note === note) return { site: known.site, checkpoint: checkpoint.value }
  const [name = '', , , e = ''] = origin.split('/')
  const site = parseSiteName(name)
  const verifier = site && verifierFor(view, site, { open: open.value, epoch: Number(e.slice(1)) })
  if (!site || verifier?.name !== origin) return undefined
  return { site, checkpoint: checkpoint.value }
}

function verifierFor(
  view: View<CoreTables>,
  site: SiteName,
  { open, epoch }: { readonly open: OpenNote; readonly epoch: number },
): Verifier | undefined {
  const member = view.get('ledgerMembers', site)
  const fed = openHead(view).federation
  const verifier = member && logVerifier(member, site, { fed, epoch })
  return verifier && verifyNote(open, verifier) ? verifier : undefined
}

function hashes(proof: readonly string[]): Uint8Array[] {
  return proof.map((hash) => fromHex(hash) ?? new Uint8Array())
}
