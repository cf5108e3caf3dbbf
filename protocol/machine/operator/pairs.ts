// Executes an operator's requests about another site: external payments, write-offs, rulings as an
// arbiter, and closing the account of a site that has left permanently.

import type { Sid, SiteName } from '../../base/ids.ts'
import { ok, refuse } from '../../base/outcome.ts'
import { formatCredits, microcredits, zeroMicrocredits } from '../../base/units.ts'
import { paymentReference } from '../../rules/ledger/allocation-payment.ts'
import { balanceOf, creditLimit, exposure, isMember } from '../../rules/ledger/ledger.ts'
import { isOpen } from '../../rules/ledger/retention.ts'
import { readRuling, sealRuling } from '../../rules/ledger/ruling.ts'
import { openHead, type HoldRecord } from '../../rules/ledger/tables.ts'
import { abandonHost } from '../home/reports.ts'
import { owedByAuthority } from '../host/allocation-limits.ts'
import { abandon, endUnusedHold } from '../host/claims.ts'
import { isCutOff, isRetired, noteSource } from '../ledger/credit-limits.ts'
import { issue, issueUnchecked } from '../ledger/delivery.ts'
import { allocationsReference, paymentWith, repeatedOffer } from '../ledger/payments.ts'
import { isQuarantined } from '../links/quarantine.ts'
import { isNear, reach, wasMissed } from '../links/reach.ts'
import { isWritingSnapshot, whyNoPublicStatements } from '../links/readiness.ts'
import type { OperatorRequest } from '../model/operator-requests.ts'
import { signingTime } from '../model/time-doubt.ts'
import type { PaymentRecord } from '../model/trust-records.ts'
import type { Turn } from '../model/turn.ts'
import { datedFor } from './dated-reference.ts'
import {
  conflict,
  notFound,
  resultFromLedger,
  succeeded,
  type OperatorResult,
} from './responses.ts'

type RequestOf<V> = Extract<OperatorRequest, { readonly verb: V }>

export function unknownSite(turn: Turn, site: SiteName): OperatorResult | undefined {
  if (site !== turn.self.site && isMember(turn.view, site)) return undefined
  return notFound(`${site} is not another member; run 'gridnode sites peers'`)
}

/** [CLOSE-2] A site that cannot connect never reports its counter, so those of the others suffice. */
function issuePayment(turn: Turn, input: Parameters<typeof issue>[1]): ReturnType<typeof issue> {
  const isReady =
    isCutOff(turn.view, input.to) && !whyNoPublicStatements(turn) && !isWritingSnapshot(turn)
  return (isReady ? issueUnchecked : issue)(turn, input)
}

/** A reference identifies one payment with a site. Repeating the same payment has no effect. */
function knownPayment(
  turn: Turn,
  site: SiteName,
  reference: string,
  payment: Omit<PaymentRecord, 'sid'>,
): OperatorResult | undefined {
  const known = paymentWith(turn.view, { own: turn.self.site, peer: site }, reference)
  if (!known) return undefined
  const id = known.sid.slice(0, 16)
  const isSame =
    (known.kind === 'forgive') === (payment.kind === 'forgive') &&
    known.amount === payment.amount &&
    known.payer === payment.payer
  const awaitsUs = turn.view.get('ledgerProposals', known.sid)?.to === turn.self.site
  const todo = awaitsUs ? `; to confirm it, run: gridnode billing ledger settle --agree ${id}` : ''
  if (isSame) return succeeded(`already recorded in statement ${id}${todo}`)
  return conflict(
    `reference '${reference}' is already used for ${formatCredits(known.amount)}; choose ` +
      'another with --reference',
  )
}

/**
 * Rejects an overpayment that would leave the payee owing more than the payer's credit limit
 * allows.
 */
function overpaid(
  { view }: Turn,
  payer: SiteName,
  payee: SiteName,
  amount: bigint,
): OperatorResult | undefined {
  const owed = exposure(view, payer, payee) + amount
  const limit = creditLimit(view, payer, payee)
  if (owed <= 0n || owed <= limit) return undefined
  return conflict(
    `${payee} would then owe ${payer} ${formatCredits(microcredits(owed))}, above its limit of ` +
      `${formatCredits(limit)}; pay only what is owed, or raise the limit first`,
  )
}

export function settle(turn: Turn, request: RequestOf<'settle'>): OperatorResult {
  const { site, amount, payer, reference } = request
  const unknown = unknownSite(turn, site)
  if (unknown) return unknown
  if (amount === 0n) return conflict('the amount must be greater than 0')
  const known = knownPayment(turn, site, reference, { kind: 'offer', amount, payer })
  if (known) return known
  const [from, to] = payer === 'us' ? [turn.self.site, site] : [site, turn.self.site]
  const over = overpaid(turn, from, to, amount)
  if (over) return over
  const issued = issuePayment(turn, {
    kind: 'settle',
    to: site,
    side: 'offer',
    amount,
    payer: payer === 'us' ? 'author' : 'addressee',
    reference: datedFor(turn, site, reference),
  })
  const who = payer === 'us' ? 'this site has' : `${site} has`
  const undo = isRetired(turn.view, site)
    ? `, which it can only after: gridnode sites federation retire ${site} --undo`
    : ''
  return resultFromLedger(
    issued,
    site,
    `recorded that ${who} paid ${formatCredits(amount)}; this takes effect when ${site} agrees${undo}`,
  )
}

export function agree(turn: Turn, { settle: prefix }: RequestOf<'settle_agree'>): OperatorResult {
  const { view, self } = turn
  const found = [...view.entries('ledgerProposals')].flatMap(([sid, proposal]) =>
    proposal.kind === 'settle' && proposal.to === self.site && sid.startsWith(prefix)
      ? [{ ...proposal, sid: sid as Sid }]
      : [],
  )
  const [only] = found
  if (found.length > 1) {
    return refuse({
      code: 'ambiguous',
      detail: `${found.length} payments start with ${prefix}; add more digits`,
    })
  }
  if (!only) {
    for (const [, { kind, sid }] of view.entries('payments')) {
      if (kind === 'paid' && sid.startsWith(prefix)) return succeeded('already agreed')
    }
    return notFound(
      `no payment ${prefix} is awaiting this site's agreement; run 'gridnode billing ledger open'`,
    )
  }
  const first = repeatedOffer(view, self.site, only)
  if (first !== undefined) {
    return conflict(
      `statement ${first.slice(0, 16)} already records the payment '${only.reference}'; a ` +
        'further payment needs another --reference',
    )
  }
  const over = overpaid(turn, only.debtor, only.creditor, only.amount)
  if (over) return over
  const issued = issuePayment(turn, {
    kind: 'settle',
    to: only.from,
    side: 'agree',
    settle: only.sid,
  })
  return resultFromLedger(
    issued,
    only.from,
    `agreed: ${only.debtor} has paid ` + `${formatCredits(only.amount)}, ${only.reference}`,
  )
}

export function forgive(
  turn: Turn,
  { site, amount, reference }: RequestOf<'forgive_balance'>,
): OperatorResult {
  const unknown = unknownSite(turn, site)
  if (unknown) return unknown
  const payment = { kind: 'forgive', amount, payer: 'them' } as const
  const known = knownPayment(turn, site, reference, payment)
  if (known) return known
  const owed = balanceOf(turn.view, turn.self.site, site)
  if (amount === 0n || amount > owed) {
    return conflict(
      `${site} owes ${formatCredits(microcredits(owed > 0n ? owed : 0n))}; the forgiven amount ` +
        'must be above 0 and at most that',
    )
  }
  const issued = issuePayment(turn, {
    kind: 'settle',
    to: site,
    side: 'forgive',
    amount,
    reference: datedFor(turn, site, reference),
  })
  const detail = `forgave ${formatCredits(amount)} of ${formatCredits(owed)}`
  return resultFromLedger(issued, site, detail)
}

/** [GRANT-6] The host's receipt needs no agreement, because it only lowers the host's own claim. */
export function settleAllocations(
  turn: Turn,
  { site, amount, reference }: RequestOf<'settle_allocations'>,
): OperatorResult {
  const unknown = unknownSite(turn, site)
  if (unknown) return unknown
  const payment = { kind: 'forgive', amount, payer: 'them' } as const
  const known = knownPayment(turn, site, allocationsReference(reference), payment)
  if (known) return known
  const owed = microcredits(owedByAuthority(turn, site))
  if (amount === 0n || amount > owed) {
    return conflict(
      `${site} owes ${formatCredits(owed)} for work on its site allocations: expected ` +
        'an amount above 0 and at most that',
    )
  }
  const issued = issuePayment(turn, {
    kind: 'settle',
    to: site,
    side: 'forgive',
    amount: zeroMicrocredits,
    reference: datedFor(turn, site, paymentReference({ amount, reference })),
  })
  return resultFromLedger(
    issued,
    site,
    `recorded that ${site} has paid ${formatCredits(amount)} ` +
      `of ${formatCredits(owed)} for work on its site allocations`,
  )
}

/** Signs a ruling for the two disputing sites. It adds no entry to this site's ledger. */
export function rule(turn: Turn, { hold, amount }: RequestOf<'rule'>): OperatorResult {
  const { view, self } = turn
  if (isQuarantined(turn))
    return conflict('this site is in quarantine; run gridnode billing ledger recover')
  const known = view.get('rulings', hold)
  if (known && known.amount !== amount) {
    const at = readRuling(known.note)
    return conflict(
      `this site has already ruled ${formatCredits(known.amount)} for this hold` +
        (at.ok ? `, at ${at.value.ruling.at} (epoch ms)` : ''),
    )
  }
  const { federation: fed } = openHead(view)
  const note =
    known?.note ?? sealRuling({ fed, hold, amount, at: signingTime(turn) }, self.signer.statement)
  view.put('rulings', hold, { note, amount })
  const detail = `ruled that hold ${hold.slice(0, 16)} is settled at ${formatCredits(amount)}`
  return ok({ sids: [], detail, note, left: [] })
}

/** [CLOSE-1] Ends all business with a site that has left permanently. Debts remain. */
export function close(turn: Turn, request: RequestOf<'close'>): OperatorResult {
  const { site } = request
  const unknown = unknownSite(turn, site)
  if (unknown) return unknown
  if (isQuarantined(turn))
    return conflict('this site is in quarantine; run gridnode billing ledger recover')
  if (reach(turn, site)) {
    return conflict(
      `${site} is connected; close is only for a site that has left permanently. To stop its ` +
        `credit instead, run: gridnode billing ledger credit ${site} 0`,
    )
  }
  if (!isNear(turn, site) && !wasMissed(turn, site)) {
    return conflict(
      `${site} has not been contacted recently and may still be up; connecting now, try again ` +
        'in a minute',
    )
  }
  return closeAccount(turn, request)
}

/** Ends the work and the credit of a member, whether or not it is connected. */
export function closeAccount(
  turn: Turn,
  { site, forgive: shouldForgive }: Omit<RequestOf<'close'>, 'verb'>,
): OperatorResult {
  const { view, self } = turn
  const before = new Set(openHolds(turn, site).map(({ sid }) => sid))
  const sids: Sid[] = []
  for (const [, tranche] of Array.from(view.entries('hostTranches'))) {
    const isOpen = tranche.home === site && tranche.phase !== 'settled'
    if (isOpen) abandon(turn, tranche, `${site} has left the federation`, issueUnchecked)
  }
  for (const { sid } of openHolds(turn, site)) {
    endUnusedHold(turn, sid, `${site} has left the federation`, issueUnchecked)
  }
  if (shouldForgive) forgiveAll(turn, site, sids)
  const tasks = abandonHost(turn, site)
  if (creditLimit(view, self.site, site) !== zeroMicrocredits) {
    const issued = issueUnchecked(turn, { kind: 'credit', to: site, limit: zeroMicrocredits })
    if (issued.ok) sids.push(issued.value.sid)
  }
  if (creditLimit(view, self.site, site) === zeroMicrocredits) noteSource(turn, site, 'operator')
  if (!view.get('departed', site)) {
    view.put('departed', site, { kind: 'closed', sinceEpochMs: turn.now })
  }
  const open = openHolds(turn, site)
  const ended = before.size - open.length
  const detail =
    `closed the account with ${site}: ${ended} holds ended, ${tasks} tranches at that site ` +
    'abandoned, its credit limit set to 0'
  return ok({
    sids,
    detail,
    note: '',
    left: [...open.map((hold) => whyOpen(turn, hold)), ...balanceLeft(turn, site)],
  })
}

function openHolds(turn: Turn, site: SiteName): HoldRecord[] {
  return turn.view
    .where('ledgerHolds', isOpen)
    .filter(({ home, host }) => home === site || host === site)
}

function forgiveAll(turn: Turn, site: SiteName, sids: Sid[]): void {
  for (const hold of openHolds(turn, site)) {
    if (hold.home !== site || hold.claimedFinal === 0) continue
    const issued = issueUnchecked(turn, {
      kind: 'resolve',
      to: site,
      side: 'forgive',
      hold: hold.sid,
      amount: hold.accepted,
    })
    if (issued.ok) sids.push(issued.value.sid)
  }
}

function whyOpen({ self, view }: Turn, hold: HoldRecord): string {
  const name = `hold ${hold.sid.slice(0, 16)}`
  const grant = hold.grant === '' ? undefined : view.get('ledgerGrants', hold.grant)
  if (hold.home === self.site && grant) {
    return (
      `${name} of this site reserves ${formatCredits(hold.amount - hold.accepted)} of ` +
      `allocation ${grant.name}; a project recovers that amount when ${grant.authority} also ` +
      `closes its account with ${hold.host}`
    )
  }
  if (hold.home === self.site) {
    return (
      `${name} of this site, ${formatCredits(hold.amount)}: only ${hold.host} can release it; ` +
      'it reserves no budget here'
    )
  }
  const open = microcredits(hold.claimed - hold.accepted)
  return (
    `${name} of ${hold.home}, ${formatCredits(open)} claimed but not accepted: use --forgive ` +
    'to write it off'
  )
}

function balanceLeft({ view, self }: Turn, site: SiteName): string[] {
  const owed = balanceOf(view, self.site, site)
  if (owed === 0n) return []
  const amount = formatCredits(microcredits(owed > 0n ? owed : -owed))
  return [
    owed > 0n
      ? `${site} owes ${amount}; to write it off, run gridnode billing ledger forgive ${site}`
      : `this site owes ${site} ${amount}, payable to its successor`,
  ]
}
