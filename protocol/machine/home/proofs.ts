// Proves credit holds on allocations to their hosts. An allocation is issued by a third site, so
// the host requires proof that it covers the hold: the hold's inclusion in a head of the home's log
// that a quorum of witnesses has cosigned. Jobs paid from the home's own credit need no proof.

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

/** [GRANT-1] Records that the host needs a proof for a newly logged credit hold. */
export function oweProof(turn: Turn, hold: { readonly sid: Sid; readonly host: SiteName }): void {
  const index = turn.view.get('ledgerHolds', hold.sid)?.index
  if (index === undefined) return
  turn.view.put('proofsOwed', hold.sid, { host: hold.host, index })
  seekProof(turn, hold.sid)
}

/**
 * Retries until the host responds or the award ends. Work that was placed elsewhere needs no proof,
 * and a host that has left never responds. A host that returns declines the unproven credit hold.
 */
export function onProofDue(turn: Turn, hold: Sid): void {
  const { view } = turn
  if (!view.get('proofsOwed', hold)) return
  const waits =
    view.get('ledgerHolds', hold)?.state === 'asked' &&
    view.get('homeTranches', trancheIdOf(hold))?.state.kind === 'awarded'
  if (!waits) return view.remove('proofsOwed', hold)
  noteWitnessWait(turn, hold)
  return seekProof(turn, hold)
}

/** Updates the job note, so that `status` and `why` show which witnesses the job is waiting for. */
function noteWitnessWait(turn: Turn, hold: Sid): void {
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
  const unreachable = policy.witnesses.filter(
    (site) => site !== self.site && !view.get('links', site),
  )
  const note =
    `waiting for witnesses: ${signed} of ${cosignaturesNeeded(policy, self.site)} have ` +
    `signed${unreachable.length === 0 ? '' : `; unreachable: ${unreachable.join(', ')}`}`
  if (job === '' || view.get('jobs', job)?.note === note) return
  changeJob(turn, job, { note, wait: { reason: 'witnesses' } })
}

/** Requests cosignatures for the latest head from the policy's witnesses. */
function seekProof(turn: Turn, hold: Sid): void {
  const { view, now } = turn
  setTimer(turn, `proof/${hold}`, now + proveAgainMs)
  // [DELIVER-8] No head may be published until public statements are allowed.
  if (prove(turn, hold) || whyNoPublicStatements(turn)) return
  const witnesses = policyOf(view).witnesses.filter((site) => reach(turn, site))
  const isRequested = turn.effects.some(({ kind }) => kind === 'showHeads')
  if (isRequested || witnesses.length === 0) return
  turn.effects.push({
    kind: 'showHeads',
    to: witnesses.map((site) => ({ site, known: newest(view.get('cosigned', site))?.size ?? 0 })),
  })
}

/** Runs at the end of a step, because new cosignatures may complete some proofs. */
export function proveMarked(turn: Turn): void {
  if (turn.cosigned.size === 0) return
  for (const [hold] of Array.from(turn.view.entries('proofsOwed'))) prove(turn, hold as Sid)
}

/** Stores the signed head that the expected cosignatures will refer to. */
export function onHeadShown(turn: Turn, { size, note }: EventOf<'headShown'>): void {
  turn.view.put('ownHeads', String(size), { size, note })
  const heads = [...turn.view.entries('ownHeads')].toSorted(([, a], [, b]) => b.size - a.size)
  for (const [key] of heads.slice(ownHeadsMax)) turn.view.remove('ownHeads', key)
}

const ownHeadsMax = 8

/**
 * Returns true if the proof was sent. Uses the head with the most cosignatures, because the host
 * may already follow a policy with a larger quorum.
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
  const cosignedNote = best && withSignatureLines(best.note, best.lines)
  if (!cosignedNote?.ok) return false
  turn.effects.push({
    kind: 'proveHold',
    to: owed.host,
    hold,
    index: owed.index,
    note: cosignedNote.value,
  })
  return true
}

/** Returns the cosignatures of the policy's witnesses for the local head of this size. */
function linesFor({ view }: Turn, size: number): readonly string[] {
  return policyOf(view).witnesses.flatMap((site) =>
    (view.get('cosigned', site) ?? []).filter((one) => one.size === size).map(({ line }) => line),
  )
}

function newest(cosigned: readonly Cosigned[] | undefined): Cosigned | undefined {
  return cosigned?.toSorted((a, b) => b.size - a.size)[0]
}

/** Resumes unproven credit holds after startup. */
export function resumeProofs(turn: Turn): void {
  for (const [hold] of Array.from(turn.view.entries('proofsOwed'))) onProofDue(turn, hold as Sid)
}
