// Executes an operator's requests about one credit hold: accept, dispute, propose, agree, forgive.
// Invariant: an operator cannot issue any statement that the ledger's rules would refuse from the
// daemon.

import { trancheIdOf, type Sid } from '../../base/ids.ts'
import { ok, type Outcome } from '../../base/outcome.ts'
import { formatCredits, microcredits, type Microcredits } from '../../base/units.ts'
import { clauseMax } from '../../rules/ledger/holds.ts'
import { readRuling } from '../../rules/ledger/ruling.ts'
import type { HoldRecord, OpenClaim } from '../../rules/ledger/tables.ts'
import { freeIfEnded, hasAllResults } from '../home/claims.ts'
import { finishResolvedOf } from '../host/claims.ts'
import { issue } from '../ledger/delivery.ts'
import type { OperatorRequest } from '../model/operator-requests.ts'
import type { Turn } from '../model/turn.ts'
import {
  conflict,
  notFound,
  resultFromLedger,
  succeeded,
  type OperatorResult,
} from './responses.ts'

type RequestOf<V> = Extract<OperatorRequest, { readonly verb: V }>
type Found = Outcome<HoldRecord, { readonly code: string; readonly detail: string }>
type FinalClaim = Outcome<
  { readonly hold: HoldRecord; readonly claim: OpenClaim; readonly other: HoldRecord['home'] },
  { readonly code: string; readonly detail: string }
>

const short = (sid: string): string => sid.slice(0, 16)

function findHold(turn: Turn, prefix: string): Found {
  const found: HoldRecord[] = []
  for (const [sid, hold] of turn.view.entries('ledgerHolds')) {
    if (sid.startsWith(prefix)) found.push(hold)
  }
  const [only] = found
  if (found.length > 1) {
    return refused('ambiguous', `${found.length} holds start with ${prefix}; add more digits`)
  }
  if (only) return ok(only)
  return refused(
    'not_found',
    `hold ${prefix} not found at this site; run 'gridnode billing ledger open', or copy all 12 digits from an invoice`,
  )
}

function refused(code: string, detail: string): Found & { readonly ok: false } {
  return { ok: false, refusal: { code, detail } }
}

/** Finds a credit hold with a final claim. `as` is the role that this site must have in it. */
function findFinal(turn: Turn, prefix: string, as: 'home' | 'host' | 'either'): FinalClaim {
  const found = findHold(turn, prefix)
  if (!found.ok) return found
  const hold = found.value
  const { site } = turn.self
  if (as !== 'either' && hold[as] !== site) {
    return refused(
      'conflict',
      `only ${hold[as]}, the ${as} of hold ${short(hold.sid)}, can do this; this site is its ` +
        `${as === 'home' ? 'host' : 'home'}`,
    )
  }
  const claim = hold.claims.find(({ final }) => final === 1)
  if (!claim) {
    return refused(
      'conflict',
      hold.endedIndex > 0
        ? `hold ${short(hold.sid)} has ended: ${hold.state}`
        : `${hold.host} has not issued its final claim on hold ${short(hold.sid)} yet`,
    )
  }
  return ok({ hold, claim, other: hold.home === site ? hold.host : hold.home })
}

/** Rejects ending a credit hold while its results are still in transit. */
function tooEarly(turn: Turn, hold: HoldRecord): OperatorResult | undefined {
  const tranche = turn.view.get('homeTranches', trancheIdOf(hold.sid))
  if (tranche?.state.kind !== 'live' || hasAllResults(turn, tranche)) return undefined
  return conflict(
    'results are still being transferred; try again when they have arrived or the lease has ' +
      'expired',
  )
}

/** Updates the credit hold's tranche after a statement was issued. */
function after(turn: Turn, hold: HoldRecord, result: OperatorResult): OperatorResult {
  if (!result.ok) return result
  if (hold.home === turn.self.site) freeIfEnded(turn, trancheIdOf(hold.sid))
  else finishResolvedOf(turn, hold.home)
  return result
}

export function accept(turn: Turn, { hold: prefix, amount }: RequestOf<'accept'>): OperatorResult {
  const found = findHold(turn, prefix)
  if (!found.ok) return found
  const hold = found.value
  if (hold.home !== turn.self.site) {
    return conflict(
      `this site is the host of hold ${short(hold.sid)}; only ${hold.home} can accept it`,
    )
  }
  const claim = hold.claims.at(-1)
  if (hold.state === 'done') {
    const accepted = formatCredits(hold.accepted)
    return succeeded(`hold ${short(hold.sid)} is done: ${accepted} was accepted`)
  }
  if (!claim || hold.endedIndex > 0) {
    return conflict(`hold ${short(hold.sid)} is ${hold.state} and has no open claim`)
  }
  const early = claim.final === 1 ? tooEarly(turn, hold) : undefined
  if (early) return early
  const requested = amount ?? (claim.final === 1 ? hold.asks : claim.amount)
  if (requested > claim.amount) {
    return conflict(`cannot accept more than the ${formatCredits(claim.amount)} claimed`)
  }
  if (requested < hold.accepted || (requested === hold.accepted && requested < hold.asks)) {
    const detail = `${formatCredits(hold.accepted)} is already accepted`
    return requested === hold.accepted ? succeeded(detail) : conflict(detail)
  }
  const final = claim.final === 1 && requested === claim.amount ? 1 : 0
  const issued = issue(turn, {
    kind: 'accept',
    to: hold.host,
    hold: hold.sid,
    usage: claim.sid,
    amount: requested,
    final,
  })
  return after(
    turn,
    hold,
    resultFromLedger(issued, hold.host, `accepted ${formatCredits(requested)}`),
  )
}

export function dispute(turn: Turn, request: RequestOf<'dispute'>): OperatorResult {
  const found = findFinal(turn, request.hold, 'home')
  if (!found.ok) return found
  const { hold, claim } = found.value
  if (hold.endedIndex > 0) return conflict(`hold ${short(hold.sid)} is ${hold.state}`)
  const early = tooEarly(turn, hold)
  if (early) return early
  const max = microcredits(claim.amount - hold.accepted)
  if (request.contested === 0n || request.contested > max) {
    return conflict(
      `${formatCredits(claim.amount)} is claimed and ${formatCredits(hold.accepted)} accepted; ` +
        'the contested amount must be above 0 and at most ' +
        formatCredits(max),
    )
  }
  const rest = microcredits(claim.amount - request.contested)
  const detail = `contested ${formatCredits(request.contested)}, accepted ${formatCredits(rest)}`
  if (hold.disputed === request.reason && hold.accepted === rest)
    return succeeded(`already ${detail}`)
  const issued = issue(turn, {
    kind: 'dispute',
    to: hold.host,
    hold: hold.sid,
    usage: claim.sid,
    contested: request.contested,
    reason: request.reason,
    doc: request.doc,
  })
  return after(turn, hold, resultFromLedger(issued, hold.host, detail))
}

export function offer(turn: Turn, { hold: prefix, amount }: RequestOf<'offer'>): OperatorResult {
  const found = findFinal(turn, prefix, 'either')
  if (!found.ok) return found
  const { hold, other } = found.value
  if (hold.endedIndex > 0) return conflict(`hold ${short(hold.sid)} is ${hold.state}`)
  if (amount < hold.accepted || amount > hold.asks) {
    return conflict(
      `the offer must be between the ${formatCredits(hold.accepted)} accepted and the ` +
        `${formatCredits(hold.asks)} requested`,
    )
  }
  const detail = `proposed to ${other} to settle at ${formatCredits(amount)}`
  for (const [sid, proposal] of turn.view.entries('ledgerProposals')) {
    const same =
      proposal.kind === 'resolve' &&
      proposal.hold === hold.sid &&
      proposal.from === turn.self.site &&
      proposal.amount === amount
    if (same) return succeeded(`already ${detail}: ${short(sid)} is pending`)
  }
  const issued = issue(turn, { kind: 'resolve', to: other, side: 'offer', hold: hold.sid, amount })
  return resultFromLedger(issued, other, detail)
}

export function agree(turn: Turn, { hold: prefix, amount }: RequestOf<'agree'>): OperatorResult {
  const found = findFinal(turn, prefix, 'either')
  if (!found.ok) return found
  const { hold, other } = found.value
  let newest: { readonly sid: Sid; readonly n: number; readonly amount: Microcredits } | undefined
  for (const [sid, proposal] of turn.view.entries('ledgerProposals')) {
    if (proposal.kind !== 'resolve' || proposal.hold !== hold.sid) continue
    if (proposal.from !== other || (newest && newest.n > proposal.n)) continue
    newest = { sid: sid as Sid, n: proposal.n, amount: proposal.amount }
  }
  if (!newest) {
    if (hold.state === 'done') return succeeded(`hold ${short(hold.sid)} is done`)
    return notFound(`${other} has made no proposal for hold ${short(hold.sid)}`)
  }
  if (amount !== undefined && amount !== newest.amount) {
    return conflict(
      `${other} has proposed ${formatCredits(newest.amount)}, not ` + formatCredits(amount),
    )
  }
  const issued = issue(turn, { kind: 'resolve', to: other, side: 'agree', resolve: newest.sid })
  const detail = `agreed to settle at ${formatCredits(newest.amount)}`
  return after(turn, hold, resultFromLedger(issued, other, detail))
}

/** [CLAUSE-3] An operator may invoke the clause only after the agreed time, by the local clock. */
export function clause(turn: Turn, { hold: prefix }: RequestOf<'clause'>): OperatorResult {
  const found = findFinal(turn, prefix, 'host')
  if (!found.ok) return found
  const { hold, claim } = found.value
  if (hold.endedIndex > 0) return conflict(`hold ${short(hold.sid)} is ${hold.state}`)
  const max = clauseMax(turn.view, hold)
  if (max === 0n) return conflict('the contract has no clause for an unresponsive home')
  if (hold.disputed !== '') return conflict(`${hold.home} has disputed the claim: ${hold.disputed}`)
  const accept_s = turn.view.get('ledgerContracts', hold.contract)?.terms.accept_s ?? 0
  const leftMs = hold.claimedEpochMs + accept_s * 1000 - turn.now
  if (leftMs > 0) {
    return conflict(`${hold.home} still has ${Math.ceil(leftMs / 1000)} s to respond to the claim`)
  }
  const amount = max < hold.asks ? max : hold.asks
  const detail = `invoked the clause: ${formatCredits(amount)} of ${formatCredits(claim.amount)}`
  if (hold.accepted >= amount) {
    return conflict(
      `${formatCredits(hold.accepted)} is already accepted, and the clause yields only ` +
        formatCredits(amount),
    )
  }
  if (hold.clause >= amount) return succeeded(`already ${detail}`)
  const issued = issue(turn, {
    kind: 'resolve',
    to: hold.home,
    side: 'clause',
    hold: hold.sid,
    usage: claim.sid,
    amount,
    proof: '',
  })
  return resultFromLedger(issued, hold.home, detail)
}

export function ruling(turn: Turn, { hold: prefix, note }: RequestOf<'ruling'>): OperatorResult {
  const found = findFinal(turn, prefix, 'either')
  if (!found.ok) return found
  const { hold, other } = found.value
  const read = readRuling(note)
  if (!read.ok) return conflict(`invalid ruling: ${read.refusal.detail}`)
  if (hold.endedIndex > 0) return succeeded(`hold ${short(hold.sid)} is already ${hold.state}`)
  const { amount } = read.value.ruling
  const issued = issue(turn, {
    kind: 'resolve',
    to: other,
    side: 'ruling',
    hold: hold.sid,
    amount,
    note,
  })
  const detail = `settled by ruling at ${formatCredits(amount)}`
  return after(turn, hold, resultFromLedger(issued, other, detail))
}

/** Reduces the claim by `amount`. Repeating the request has no effect. */
export function forgive(
  turn: Turn,
  { hold: prefix, amount }: RequestOf<'forgive_claim'>,
): OperatorResult {
  const found = findFinal(turn, prefix, 'host')
  if (!found.ok) return found
  const { hold } = found.value
  const max = microcredits(hold.claimed - hold.accepted)
  if (amount === 0n || amount > max) {
    return conflict(
      `${formatCredits(hold.claimed)} is claimed and ${formatCredits(hold.accepted)} accepted; ` +
        'the forgiven amount must be above 0 and at most ' +
        formatCredits(max),
    )
  }
  const reduced = microcredits(hold.claimed - amount)
  const detail = `reduced the claim of ${formatCredits(hold.claimed)} to ${formatCredits(reduced)}`
  if (hold.endedIndex > 0 || hold.asks <= reduced) return succeeded(`already ${detail} or less`)
  const issued = issue(turn, {
    kind: 'resolve',
    to: hold.home,
    side: 'forgive',
    hold: hold.sid,
    amount: reduced,
  })
  return after(turn, hold, resultFromLedger(issued, hold.home, detail))
}
