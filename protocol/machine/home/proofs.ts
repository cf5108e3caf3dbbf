// Proves holds on allocations to their hosts. An allocation is issued by a third site, so the host
// needs proof that it covers the hold: the hold in a head of the home's log that a quorum of
// witnesses has cosigned. Jobs on the home's own credit need none of this.

import { withSignatureLines } from '../../base/cosignature.ts'
import { trancheIdOf, type Sid, type SiteName } from '../../base/ids.ts'
import { cosignaturesNeeded } from '../../rules/ledger/quorum.ts'
import { policyOf } from '../../rules/ledger/tables.ts'
import { reach } from '../links/reach.ts'
import { whyNoPublicStatements } from '../links/readiness.ts'
import type { EventOf } from '../model/events.ts'
import type { Cosigned } from '../model/trust-records.ts'
import { setTimer, type Turn } from '../model/turn.ts'
import { changeJob } from './records.ts'

const proveAgainMs = 3_000

/** [GRANT-1] The hold is in our log: the host now needs a proof of it. */
export function oweProof(turn: Turn, hold: { readonly sid: Sid; readonly host: SiteName }): void {
  const index = turn.view.get('ledgerHolds', hold.sid)?.index
  if (index === undefined) return
  turn.view.put('proofsOwed', hold.sid, { host: hold.host, index })
  seekProof(turn, hold.sid)
}

/**
 * Asks again until the host has answered or the award is over. Work that went elsewhere needs no
 * proof, and a host that is gone for good never answers. One that comes back declines without it.
 */
export function onProofDue(turn: Turn, hold: Sid): void {
  const { view } = turn
  if (!view.get('proofsOwed', hold)) return
  const waits =
    view.get('ledgerHolds', hold)?.state === 'asked' &&
    view.get('homeTranches', trancheIdOf(hold))?.state.kind === 'awarded'
  if (!waits) return view.remove('proofsOwed', hold)
  tellWaiting(turn, hold)
  return seekProof(turn, hold)
}

/** The owner reads in `status` and `why` which witnesses the job waits for. */
function tellWaiting(turn: Turn, hold: Sid): void {
  const { view, self } = turn
  const { job = '' } = view.get('homeTranches', trancheIdOf(hold)) ?? {}
  const policy = policyOf(view)
  const { index = 0 } = view.get('proofsOwed', hold) ?? {}
  const signed = Math.max(
    0,
    ...[...view.entries('ownHeads')].map(([, { size }]) =>
      size > index ? linesFor(turn, size).length : 0,
    ),
  )
  const away = policy.witnesses.filter((site) => site !== self.site && !view.get('links', site))
  const note =
    `waits for witnesses: ${signed} of ${cosignaturesNeeded(policy, self.site)} have ` +
    `signed${away.length === 0 ? '' : `; away: ${away.join(', ')}`}`
  if (job === '' || view.get('jobs', job)?.note === note) return
  changeJob(turn, job, { note, wait: { reason: 'witnesses' } })
}

/** Asks the policy's witnesses to cosign the newest head. */
function seekProof(turn: Turn, hold: Sid): void {
  const { view, now } = turn
  setTimer(turn, `proof/${hold}`, now + proveAgainMs)
  // [DELIVER-8] No head is shown yet.
  if (prove(turn, hold) || whyNoPublicStatements(turn)) return
  const witnesses = policyOf(view).witnesses.filter((site) => reach(turn, site))
  const asked = turn.effects.some(({ kind }) => kind === 'showHeads')
  if (asked || witnesses.length === 0) return
  turn.effects.push({
    kind: 'showHeads',
    to: witnesses.map((site) => ({ site, known: newest(view.get('cosigned', site))?.size ?? 0 })),
  })
}

/** At the end of a step: new cosignatures may complete some proofs. */
export function proveMarked(turn: Turn): void {
  if (turn.cosigned.size === 0) return
  for (const [hold] of Array.from(turn.view.entries('proofsOwed'))) prove(turn, hold as Sid)
}

/** Keeps the head that was signed: the cosignatures to come are for it. */
export function onHeadShown(turn: Turn, { size, note }: EventOf<'headShown'>): void {
  turn.view.put('ownHeads', String(size), { size, note })
  const kept = [...turn.view.entries('ownHeads')].toSorted(([, a], [, b]) => b.size - a.size)
  for (const [key] of kept.slice(ownHeadsMax)) turn.view.remove('ownHeads', key)
}

const ownHeadsMax = 8

/**
 * True when the proof was sent to the host. Of the heads with enough cosignatures the one with most
 * is shown: hosts of earlier versions want the whole quorum, also of a payer that is a witness.
 */
function prove(turn: Turn, hold: Sid): boolean {
  const { view, self } = turn
  const owed = view.get('proofsOwed', hold)
  const policy = policyOf(view)
  if (!owed || policy.quorum === 0 || !reach(turn, owed.host)) return false
  const needed = cosignaturesNeeded(policy, self.site)
  const [best] = [...view.entries('ownHeads')]
    .filter(([, { size }]) => size > owed.index)
    .map(([, head]) => ({ ...head, lines: linesFor(turn, head.size) }))
    .filter(({ lines }) => lines.length >= needed)
    .toSorted((one, other) => other.lines.length - one.lines.length || other.size - one.size)
  const whole = best && withSignatureLines(best.note, best.lines)
  if (!whole?.ok) return false
  turn.effects.push({
    kind: 'proveHold',
    to: owed.host,
    hold,
    index: owed.index,
    note: whole.value,
  })
  return true
}

/** The cosignatures of the policy's witnesses under our head of that size. */
function linesFor({ view }: Turn, size: number): readonly string[] {
  return policyOf(view).witnesses.flatMap((site) =>
    (view.get('cosigned', site) ?? []).filter((one) => one.size === size).map(({ line }) => line),
  )
}

function newest(cosigned: readonly Cosigned[] | undefined): Cosigned | undefined {
  return cosigned?.toSorted((a, b) => b.size - a.size)[0]
}

/** After a start: continues with the holds that are not proven. */
export function resumeProofs(turn: Turn): void {
  for (const [hold] of Array.from(turn.view.entries('proofsOwed'))) onProofDue(turn, hold as Sid)
}
