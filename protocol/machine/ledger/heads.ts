// Witnesses the logs of other sites (C2SP tlog-witness): asks each for its newest head, checks that
// it continues the stored one, stores it, and only then cosigns it. Witnesses show one another
// their heads. So a log that shows different sites different entries is found out.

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
/** A log that is up may leave two of its heads unproven for so long before that is shown. */
const challengeMs = 3_600_000

/** Asks a peer for its head, with the one that we hold and one that others have shown. */
export function askHead(turn: Turn, peer: SiteName): void {
  const { view } = turn
  if (view.get('ledgerFrozen', peer)) return
  const origin = originOf(turn, peer)
  if (origin === undefined) return
  const known = view.get('heads', origin)?.note ?? ''
  const also = view.get('challenges', origin)?.note ?? ''
  // A site that is not linked is asked when it is, if it has a challenge open.
  if (reach(turn, peer)) send(turn, peer, { kind: 'head_wanted', known, also })
}

/** Whether the peer's log has yet to prove that two of its heads belong together. */
export function isChallenged(turn: Turn, peer: SiteName): boolean {
  const origin = originOf(turn, peer)
  return origin !== undefined && turn.view.get('challenges', origin) !== undefined
}

/** The name of the log that a peer writes now, in the newest epoch that we know. */
export function originOf({ view, self }: Turn, peer: SiteName): string | undefined {
  const member = view.get('ledgerMembers', peer)
  return member && logOrigin(peer, self.federation, member.epoch)
}

/** A witness asks for our head. If it holds more of our log than we do, our database is old. */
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
        `it holds a signed head of ours with ${held.checkpoint.size} entries, ` +
          `our ledger has ${frontier.size}`,
      )
    }
    return held.checkpoint.size
  })
  if (isQuarantined(turn)) return
  if (whyNoPublicStatements(turn)) return turn.view.put('headsOwed', from, message)
  const [known = 0, also = 0] = sizes
  turn.effects.push({ kind: 'showHead', to: from, known, also, roots })
}

/** [DELIVER-8] Answers the witnesses that asked before a head could be shown. */
export function showHeadsOwed(turn: Turn): void {
  for (const [site, message] of Array.from(turn.view.entries('headsOwed'))) {
    turn.view.remove('headsOwed', site)
    if (turn.view.get('links', site)) onHeadWanted(turn, site as SiteName, message)
  }
}

/** Our key has signed a head that is not in our log: the log has grown differently since. */
export function onHeadDenied(turn: Turn, { from, size }: EventOf<'headDenied'>): void {
  quarantine(
    turn,
    from,
    `it holds a signed head of ours with ${size} entries that are not those ` + 'of our ledger',
  )
}

/** [HEAD-1] Stores and cosigns a head that its log has signed and that continues the stored one. */
export function onHead(turn: Turn, from: SiteName, message: MessageOf<'head'>): void {
  const { view, now } = turn
  const held = openedHead(view, message.note)
  const origin = originOf(turn, from)
  if (held?.site !== from || held.checkpoint.origin !== origin) return count(turn, 'head_refused')
  if (view.get('ledgerFrozen', from)) return
  const { checkpoint } = held
  const known = view.get('heads', origin)
  if (known && isFork(turn, known, { note: message.note, checkpoint })) return
  // Answers a question from before we stored the newest head.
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
  link(turn, { origin, checkpoint }, message)
  const head: HeldHead = {
    site: from,
    origin,
    size: checkpoint.size,
    root: toHex(checkpoint.rootHash) as Hash,
    note: message.note,
    seenEpochMs: now,
  }
  view.put('heads', origin, head)
  // [HEAD-2] An old database may have forgotten what it has cosigned.
  if (isQuarantined(turn)) return
  const line = cosign(formatCheckpoint(checkpoint), turn.self.witness, Math.floor(now / 1_000))
  send(turn, from, { kind: 'cosigned', size: head.size, root: head.root, line })
}

/** Whether the log has shown two roots for one size. That is kept as evidence. */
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

/** Checks that the head also continues the one that another site was shown. */
function link(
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

/** Keeps a witness's cosignature on our head, for receipts and for the exported checkpoint. */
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
 * [HEAD-4] Shows a site some of the heads that we hold, in turns. So each log is shown equally
 * often, however many sites there are.
 */
export function passHeads(turn: Turn, to: SiteName): void {
  // Only neighbours of a log hold its head, and can compare it.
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

/** [HEAD-3] Heads of third logs, as another site was shown them. */
export function onHeads(turn: Turn, from: SiteName, message: MessageOf<'heads'>): void {
  const { view, self } = turn
  for (const note of message.notes) {
    const origin = note.slice(0, Math.max(0, note.indexOf('\n')))
    const known = view.get('heads', origin)
    // A head that we hold was checked when it arrived. Without one there is nothing to compare.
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
    if (compareHead(turn, site, { note, checkpoint })) askHead(turn, site)
  }
}

/** [HEAD-3] Compares a signed head with the stored one. True when the log has to prove a link. */
export function compareHead(
  turn: Turn,
  site: SiteName,
  shown: { readonly note: string; readonly checkpoint: Checkpoint },
): boolean {
  const { view, now } = turn
  const { origin, size, rootHash } = shown.checkpoint
  const known = view.get('heads', origin)
  if (known && isFork(turn, known, shown)) return false
  const asked = view.get('challenges', origin)
  if (asked && isFork(turn, asked, shown)) return false
  // The log of an epoch that is over grows no more, so nothing can link its heads.
  if (origin !== originOf(turn, site)) return false
  if (known?.size === size || asked || !known || origin !== originOf(turn, site)) return false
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

/** The log has not linked its heads. That is no evidence, but people are shown it. */
export function onChallengeDue(turn: Turn, origin: string): void {
  const open = turn.view.get('challenges', origin)
  if (!open) return
  if (origin !== originOf(turn, open.site)) return turn.view.remove('challenges', origin)
  change(turn, 'challenges', origin, { overdue: true })
  setTimer(turn, `challenge/${origin}`, turn.now + challengeMs)
  askHead(turn, open.site)
}

function onOwnHead(turn: Turn, from: SiteName, { origin, size }: Checkpoint): void {
  const { frontier } = openHead(turn.view)
  if (origin !== originOf(turn, turn.self.site) || size <= frontier.size) return
  quarantine(
    turn,
    from,
    `it holds a signed head of ours with ${size} entries, our ledger has ` + `${frontier.size}`,
  )
}

interface OpenedHead {
  readonly site: SiteName
  readonly checkpoint: Checkpoint
}

/** The checkpoint, if a member's log key has signed it, in any of the member's epochs. */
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
