// Lists the ledger items that await a response: claims, disputes, proposals and payments. Each has
// its age, whether it is overdue, and the actions available to this site's operator.

import type { OpenRow } from '../../../protocol/api/ledger.ts'
import { trancheIdOf, type Sid, type SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { decimalCredits } from '../../../protocol/base/units.ts'
import { repeatedOffer } from '../../../protocol/machine/ledger/payments.ts'
import { requestIn } from '../../../protocol/rules/ledger/charge.ts'
import { chargeFor, clauseMax } from '../../../protocol/rules/ledger/holds.ts'
import type { HoldRecord, Proposal } from '../../../protocol/rules/ledger/tables.ts'
import { get, sorted, viewOf } from '../../loop/tables.ts'

/** Proposals have no agreed response time, so this default applies. */
const proposalMs = 7 * 86_400_000

interface LedgerContext {
  readonly tables: Tables
  readonly own: SiteName
  readonly now: number
}

export function openRows(tables: Tables, own: SiteName, now: number): OpenRow[] {
  const context = { tables, own, now }
  const holds = sorted(tables, 'ledgerHolds')
    .map(([, hold]) => hold)
    .filter(({ home, host, endedIndex }) => endedIndex === 0 && (home === own || host === own))
    .map((hold) => holdRow(context, hold))
  const proposals = sorted(tables, 'ledgerProposals')
    .filter(([, { kind }]) => kind !== 'reconcile')
    // An offer cannot be withdrawn, but neither site can agree to one that repeats a payment.
    .filter(
      ([sid, one]) =>
        one.kind !== 'settle' || !repeatedOffer(viewOf(tables), own, { ...one, sid: sid as Sid }),
    )
    .map(([sid, proposal]) => asRequest(proposalRow(context, sid, proposal), proposal))
  return [...holds, ...proposals].toSorted(
    (a, b) => Number(b.pastDue) - Number(a.pastDue) || a.sinceEpochMs - b.sinceEpochMs,
  )
}

function holdRow(context: LedgerContext, hold: HoldRecord): OpenRow {
  const { tables, own, now } = context
  const isHome = hold.home === own
  const accept_s = get(tables, 'ledgerContracts', hold.contract)?.terms.accept_s ?? 0
  const isFinal = hold.claimedFinal === 1
  const isFollowed = get(tables, isHome ? 'homeTranches' : 'hostTranches', trancheIdOf(hold.sid))
  const ours = isHome ? get(tables, 'homeTranches', trancheIdOf(hold.sid)) : undefined
  const sinceEpochMs = isFinal ? hold.claimedEpochMs : hold.askedEpochMs
  const dueEpochMs = isFinal
    ? hold.claimedEpochMs + accept_s * 1000
    : hold.state === 'asked'
      ? hold.validUntilEpochMs
      : undefined
  return {
    kind: hold.disputed !== '' ? 'dispute' : hold.claims.length > 0 ? 'claim' : 'hold',
    sid: hold.sid,
    site: isHome ? hold.host : hold.home,
    role: isHome ? 'home' : 'host',
    amount: String(hold.amount),
    claimed: String(hold.claimed),
    accepted: String(hold.accepted),
    asks: String(isFinal ? hold.asks : hold.claimed),
    ...(ours && { reported: String(chargeFor(viewOf(tables), hold, ours.reported)) }),
    sinceEpochMs,
    ...(dueEpochMs !== undefined && { dueEpochMs }),
    pastDue: dueEpochMs === undefined ? isFollowed === undefined : now >= dueEpochMs,
    detail: ours?.trouble || detailOf(hold),
    todo: todoFor(context, hold),
  }
}

function detailOf({ state, disputed, claims, claimedFinal }: HoldRecord): string {
  if (disputed !== '') return `disputed: ${disputed}`
  if (state === 'asked') return 'requested, no response yet'
  if (claims.length === 0) return 'reserved, nothing claimed'
  return claimedFinal === 1
    ? "final claim, awaiting the home's response"
    : 'interim claim for running tasks'
}

/** Returns the applicable commands without the `gridnode billing ledger` prefix, most likely first. */
function todoFor({ tables, own, now }: LedgerContext, hold: HoldRecord): string[] {
  const id = hold.sid.slice(0, 16)
  const isHome = hold.home === own
  const offers = sorted(tables, 'ledgerProposals').some(
    ([, proposal]) =>
      proposal.kind === 'resolve' && proposal.hold === hold.sid && proposal.from !== own,
  )
  const todo: string[] = offers ? [`resolve ${id} --agree`] : []
  if (hold.claimedFinal === 0) return todo
  if (isHome) todo.push(`accept ${id}`)
  if (isHome && hold.disputed === '') todo.push(`dispute ${id} --contest AMOUNT --reason TEXT`)
  todo.push(`resolve ${id} --offer AMOUNT`)
  const contract = get(tables, 'ledgerContracts', hold.contract)
  const clauseLimit = clauseMax(viewOf(tables), hold)
  const isDue = now >= hold.claimedEpochMs + (contract?.terms.accept_s ?? 0) * 1000
  if (!isHome && isDue && hold.disputed === '' && clauseLimit > hold.accepted) {
    todo.unshift(`resolve ${id} --clause`)
  }
  if ((contract?.terms.arbiter ?? '') !== '') todo.push(`resolve ${id} --ruling FILE`)
  if (!isHome) todo.push(`forgive ${id} AMOUNT`)
  return todo
}

/** A request for a credit note is recorded as a payment of 0. */
function asRequest(row: OpenRow, proposal: Proposal): OpenRow {
  const request = requestIn(row.sid, proposal)
  if (!request) return row
  const { payment: _, ...rest } = row
  const id = request.hold.slice(0, 16)
  return {
    ...rest,
    kind: 'refund',
    amount: String(request.amount),
    detail: `${request.home} requests a credit note for hold ${id}: ${request.text}`,
    todo:
      row.role === 'author'
        ? []
        : [`forgive ${id} ${decimalCredits(request.amount)}`, `decline ${id} --reason TEXT`],
  }
}

function proposalRow({ own, now }: LedgerContext, sid: string, proposal: Proposal): OpenRow {
  const isOurs = proposal.from === own
  const id = sid.slice(0, 16)
  const amount = proposal.kind === 'reconcile' ? '0' : String(proposal.amount)
  const isPayment = proposal.kind === 'settle'
  const dueEpochMs = proposal.atEpochMs + proposalMs
  const hold = proposal.kind === 'resolve' ? proposal.hold.slice(0, 16) : ''
  return {
    kind: isPayment ? 'payment' : 'proposal',
    sid,
    site: isOurs ? proposal.to : proposal.from,
    role: isOurs ? 'author' : 'addressee',
    amount,
    claimed: '0',
    accepted: '0',
    asks: '0',
    sinceEpochMs: proposal.atEpochMs,
    dueEpochMs,
    pastDue: now >= dueEpochMs,
    detail: isPayment
      ? `${proposal.debtor} paid: ${proposal.reference}`
      : `to resolve hold ${hold}`,
    ...(isPayment && { payment: { debtor: proposal.debtor, reference: proposal.reference } }),
    todo: isOurs ? [] : [isPayment ? `settle --agree ${id}` : `resolve ${hold} --agree`],
  }
}
