// Carries out an operator's requests about one hold: accept, dispute, propose, agree, forgive.
// Invariant: an operator can issue nothing that the ledger's rules would refuse to a machine.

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
import { answered, answerFromLedger, conflict, notFound, type Answered } from './responses.ts'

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
    return refused('ambiguous', `${found.length} holds begin with ${prefix}; add digits`)
  }
  if (only) return ok(only)
  return refused('not_found', `no hold ${prefix} is remembered here; see gridnode ledger open`)
}

function refused(code: string, detail: string): Found & { readonly ok: false } {
  return { ok: false, refusal: { code, detail } }
}

/** A hold with a final claim that is not over; `as` says which of its two sites we have to be. */
function findFinal(turn: Turn, prefix: string, as: 'home' | 'host' | 'either'): FinalClaim {
  const found = findHold(turn, prefix)
  if (!found.ok) return found
  const hold = found.value
  const { site } = turn.self
  if (as !== 'either' && hold[as] !== site) {
    return refused(
      'conflict',
      `hold ${short(hold.sid)} is for ${hold[as]} to speak about: it is ` +
        `its ${as}, this site its ${as === 'home' ? 'host' : 'home'}`,
    )
  }
  const claim = hold.claims.find(({ final }) => final === 1)
  if (!claim) {
    return refused(
      'conflict',
      hold.endedIndex > 0
        ? `hold ${short(hold.sid)} has ended: ${hold.state}`
        : `${hold.host} has not made its final claim on hold ${short(hold.sid)} yet`,
    )
  }
  return ok({ hold, claim, other: hold.home === site ? hold.host : hold.home })
}

/** While results are still on their way it is too early to end the hold. */
function tooEarly(turn: Turn, hold: HoldRecord): Answered | undefined {
  const tranche = turn.view.get('homeTranches', trancheIdOf(hold.sid))
  if (tranche?.state.kind !== 'live' || hasAllResults(turn, tranche)) return undefined
  return conflict(
    'results of it are still on their way; say it when they are here, or when the ' +
      'lease has ended',
  )
}

/** Updates the tranche behind the hold after the statement. */
function after(turn: Turn, hold: HoldRecord, spoke: Answered): Answered {
  if (!spoke.ok) return spoke
  if (hold.home === turn.self.site) freeIfEnded(turn, trancheIdOf(hold.sid))
  else finishResolvedOf(turn, hold.home)
  return spoke
}

export function accept(turn: Turn, { hold: prefix, amount }: RequestOf<'accept'>): Answered {
  const found = findHold(turn, prefix)
  if (!found.ok) return found
  const hold = found.value
  if (hold.home !== turn.self.site) {
    return conflict(`this site is the host of hold ${short(hold.sid)}; ${hold.home} accepts`)
  }
  const claim = hold.claims.at(-1)
  if (hold.state === 'done') {
    const accepted = formatCredits(hold.accepted)
    return answered(`hold ${short(hold.sid)} is done: ${accepted} were accepted`)
  }
  if (!claim || hold.endedIndex > 0) {
    return conflict(`nothing is claimed of hold ${short(hold.sid)}, which is ${hold.state}`)
  }
  const early = claim.final === 1 ? tooEarly(turn, hold) : undefined
  if (early) return early
  const wanted = amount ?? (claim.final === 1 ? hold.asks : claim.amount)
  if (wanted > claim.amount) {
    return conflict(`${formatCredits(claim.amount)} are claimed, no more can be accepted`)
  }
  if (wanted < hold.accepted || (wanted === hold.accepted && wanted < hold.asks)) {
    const detail = `${formatCredits(hold.accepted)} are accepted already`
    return wanted === hold.accepted ? answered(detail) : conflict(detail)
  }
  const final = claim.final === 1 && wanted === claim.amount ? 1 : 0
  const issued = issue(turn, {
    kind: 'accept',
    to: hold.host,
    hold: hold.sid,
    usage: claim.sid,
    amount: wanted,
    final,
  })
  return after(turn, hold, answerFromLedger(issued, hold.host, `accepted ${formatCredits(wanted)}`))
}

export function dispute(turn: Turn, asked: RequestOf<'dispute'>): Answered {
  const found = findFinal(turn, asked.hold, 'home')
  if (!found.ok) return found
  const { hold, claim } = found.value
  if (hold.endedIndex > 0) return conflict(`hold ${short(hold.sid)} is ${hold.state}`)
  const early = tooEarly(turn, hold)
  if (early) return early
  const most = microcredits(claim.amount - hold.accepted)
  if (asked.contested === 0n || asked.contested > most) {
    return conflict(
      `${formatCredits(claim.amount)} are claimed and ` +
        `${formatCredits(hold.accepted)} accepted: contest more than nothing, at most ` +
        formatCredits(most),
    )
  }
  const rest = microcredits(claim.amount - asked.contested)
  const detail = `contested ${formatCredits(asked.contested)}, accepted ${formatCredits(rest)}`
  if (hold.disputed === asked.reason && hold.accepted === rest) return answered(`${detail} already`)
  const issued = issue(turn, {
    kind: 'dispute',
    to: hold.host,
    hold: hold.sid,
    usage: claim.sid,
    contested: asked.contested,
    reason: asked.reason,
    doc: asked.doc,
  })
  return after(turn, hold, answerFromLedger(issued, hold.host, detail))
}

export function offer(turn: Turn, { hold: prefix, amount }: RequestOf<'offer'>): Answered {
  const found = findFinal(turn, prefix, 'either')
  if (!found.ok) return found
  const { hold, other } = found.value
  if (hold.endedIndex > 0) return conflict(`hold ${short(hold.sid)} is ${hold.state}`)
  if (amount < hold.accepted || amount > hold.asks) {
    return conflict(
      `${formatCredits(hold.accepted)} are accepted and ` +
        `${formatCredits(hold.asks)} asked for: offer something between`,
    )
  }
  const detail = `proposed to ${other} to end it at ${formatCredits(amount)}`
  for (const [sid, proposal] of turn.view.entries('ledgerProposals')) {
    const same =
      proposal.kind === 'resolve' &&
      proposal.hold === hold.sid &&
      proposal.from === turn.self.site &&
      proposal.amount === amount
    if (same) return answered(`${detail} already: ${short(sid)} waits`)
  }
  const issued = issue(turn, { kind: 'resolve', to: other, side: 'offer', hold: hold.sid, amount })
  return answerFromLedger(issued, other, detail)
}

export function agree(turn: Turn, { hold: prefix, amount }: RequestOf<'agree'>): Answered {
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
    if (hold.state === 'done') return answered(`hold ${short(hold.sid)} is done`)
    return notFound(`${other} has proposed nothing about hold ${short(hold.sid)}`)
  }
  if (amount !== undefined && amount !== newest.amount) {
    return conflict(
      `${other} has proposed ${formatCredits(newest.amount)}, not ` + formatCredits(amount),
    )
  }
  const issued = issue(turn, { kind: 'resolve', to: other, side: 'agree', resolve: newest.sid })
  const detail = `agreed: it ends at ${formatCredits(newest.amount)}`
  return after(turn, hold, answerFromLedger(issued, other, detail))
}

/** [CLAUSE-3] An operator may call for it only after the agreed time, by our own clock. */
export function clause(turn: Turn, { hold: prefix }: RequestOf<'clause'>): Answered {
  const found = findFinal(turn, prefix, 'host')
  if (!found.ok) return found
  const { hold, claim } = found.value
  if (hold.endedIndex > 0) return conflict(`hold ${short(hold.sid)} is ${hold.state}`)
  const most = clauseMax(turn.view, hold)
  if (most === 0n) return conflict('the contract has no clause for a home that stays silent')
  if (hold.disputed !== '') return conflict(`${hold.home} has disputed it: ${hold.disputed}`)
  const accept_s = turn.view.get('ledgerContracts', hold.contract)?.terms.accept_s ?? 0
  const leftMs = hold.claimedEpochMs + accept_s * 1000 - turn.now
  if (leftMs > 0) {
    return conflict(`${hold.home} has ${Math.ceil(leftMs / 1000)} s more to answer the claim`)
  }
  const amount = most < hold.asks ? most : hold.asks
  const detail = `called for the clause: ${formatCredits(amount)} of ${formatCredits(claim.amount)}`
  if (hold.accepted >= amount) {
    return conflict(
      `${formatCredits(hold.accepted)} are accepted, the clause gives ` + formatCredits(amount),
    )
  }
  if (hold.clause >= amount) return answered(`${detail}, already`)
  const issued = issue(turn, {
    kind: 'resolve',
    to: hold.home,
    side: 'clause',
    hold: hold.sid,
    usage: claim.sid,
    amount,
    proof: '',
  })
  return answerFromLedger(issued, hold.home, detail)
}

export function ruling(turn: Turn, { hold: prefix, note }: RequestOf<'ruling'>): Answered {
  const found = findFinal(turn, prefix, 'either')
  if (!found.ok) return found
  const { hold, other } = found.value
  const read = readRuling(note)
  if (!read.ok) return conflict(`not a ruling: ${read.refusal.detail}`)
  if (hold.endedIndex > 0) return answered(`hold ${short(hold.sid)} is ${hold.state} already`)
  const { amount } = read.value.ruling
  const issued = issue(turn, {
    kind: 'resolve',
    to: other,
    side: 'ruling',
    hold: hold.sid,
    amount,
    note,
  })
  const detail = `ruled: it ends at ${formatCredits(amount)}`
  return after(turn, hold, answerFromLedger(issued, other, detail))
}

/** Asks for `amount` less than was claimed. The same request again changes nothing. */
export function forgive(
  turn: Turn,
  { hold: prefix, amount }: RequestOf<'forgive_claim'>,
): Answered {
  const found = findFinal(turn, prefix, 'host')
  if (!found.ok) return found
  const { hold } = found.value
  const most = microcredits(hold.claimed - hold.accepted)
  if (amount === 0n || amount > most) {
    return conflict(
      `${formatCredits(hold.claimed)} are claimed and ` +
        `${formatCredits(hold.accepted)} accepted: forgive more than nothing, at most ` +
        formatCredits(most),
    )
  }
  const asks = microcredits(hold.claimed - amount)
  const detail = `of ${formatCredits(hold.claimed)} this site asks for ${formatCredits(asks)}`
  if (hold.endedIndex > 0 || hold.asks <= asks) return answered(`${detail} or less already`)
  const issued = issue(turn, {
    kind: 'resolve',
    to: hold.home,
    side: 'forgive',
    hold: hold.sid,
    amount: asks,
  })
  return after(turn, hold, answerFromLedger(issued, hold.home, detail))
}
