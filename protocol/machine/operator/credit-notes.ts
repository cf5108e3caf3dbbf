// Executes an operator's requests about an accepted charge: the home requests a credit note, and
// the host issues or declines it.
//
// Invariant: the credit notes of a hold never exceed its accepted amount.

import type { SiteName } from '../../base/ids.ts'
import type { View } from '../../base/tables.ts'
import { formatCredits } from '../../base/units.ts'
import { proposalsMax } from '../../rules/ledger/accounts.ts'
import {
  creditNoteFields,
  creditNoteOf,
  creditRefusalFields,
  creditRequestFields,
  normalizedReference,
} from '../../rules/ledger/billing-references.ts'
import {
  openCreditRequests,
  uncredited,
  type Charge,
  type OpenCreditRequest,
} from '../../rules/ledger/charge.ts'
import type { LedgerTables } from '../../rules/ledger/tables.ts'
import { outcomeText } from '../ledger/credit-outcomes.ts'
import { issue } from '../ledger/delivery.ts'
import type { FoundCharge, OperatorRequest } from '../model/operator-requests.ts'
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

/** The host retains only `proposalsMax` offers, of which some must remain for payments. */
const requestsMax = proposalsMax - 4
const defaultText = 'refund'

/** Returns a sum that grows with every credit note of `site`. */
export function creditMark(view: Pick<View<LedgerTables>, 'entries'>, site: SiteName): bigint {
  let sum = 0n
  for (const [, one] of view.entries('ledgerAccounts'))
    if (one.creditor === site) sum += one.settled
  for (const [, paid] of view.entries('ledgerAllocationsPaid')) sum += paid
  return sum
}

export function requestCredit(
  turn: Turn,
  { contested: amount, reason, doc }: RequestOf<'dispute'>,
  charge: Charge,
): OperatorResult {
  const { view, self } = turn
  const { hold, home, host, job } = charge
  if (home !== self.site)
    return conflict(`only ${home}, the home of job ${job}, can request a credit note`)
  const fields = creditRequestFields({
    hold,
    amount,
    text: doc === '' ? reason : `document ${doc}, ${reason}`,
  })
  const [open] = requestsFor(turn, charge)
  if (open) {
    const detail = `already requested ${formatCredits(open.amount)}; ${host} has not responded yet`
    return open.amount === amount ? succeeded(detail) : conflict(detail)
  }
  const outcome = view.get('creditOutcomes', 'own')?.findLast((one) => one.hold === hold)
  if (outcome?.request && creditRequestFields(outcome.request).reference === fields.reference) {
    return succeeded(`${outcomeText(outcome)}; a new request needs another amount or reason`)
  }
  const excess = whyExcessive(charge, amount)
  if (excess) return excess
  const offers = [...view.entries('ledgerProposals')].filter(
    ([, { kind, to }]) => kind === 'settle' && to === host,
  )
  if (offers.length >= requestsMax) {
    return conflict(
      `${host} has not responded to ${offers.length} requests and payments; try again when it has`,
    )
  }
  const issued = issue(turn, {
    kind: 'settle',
    to: host,
    side: 'offer',
    payer: 'author',
    ...fields,
  })
  return resultFromLedger(
    issued,
    host,
    `requested a credit note of ${formatCredits(amount)} for job ${job} from ${host}; ` +
      "'gridnode health' will show the outcome",
  )
}

export function issueCredit(
  turn: Turn,
  { amount, reference }: RequestOf<'forgive_claim'>,
  charge: FoundCharge,
): OperatorResult {
  const { view, self } = turn
  const { home, host, job, notes, claimed, accepted } = charge
  if (host !== self.site)
    return conflict(`only ${host}, the host of job ${job}, can issue a credit note`)
  if (charge.mark !== creditMark(view, host))
    return conflict('another payment or credit note was recorded meanwhile; try again')
  const requests = requestsFor(turn, charge)
  const fields = creditNoteFields({ ...charge, amount, text: reference ?? defaultText })
  const detail = `a credit note of ${formatCredits(amount)} for job ${job} of ${home}`
  const again = 'for a further credit note, add a new --reference'
  if (reference !== undefined) {
    const wanted = normalizedReference(creditNoteOf(fields)?.text ?? reference)
    const known = notes.find(({ text }) => normalizedReference(text) === wanted)
    if (known?.amount === amount) return succeeded(`already issued ${detail}`)
    if (known)
      return conflict(
        `reference '${reference}' is already used for ${formatCredits(known.amount)}; ${again}`,
      )
  } else if (requests.length === 0 && amount > 0n) {
    if (notes.some((note) => note.amount === amount))
      return succeeded(`already issued ${detail}; ${again}`)
  }
  // The same command may have reduced the claim while the hold was open.
  const isReduced =
    reference === undefined ? amount <= claimed - accepted : amount === claimed - accepted
  if (isReduced && requests.length === 0 && amount > 0n) {
    return succeeded(
      `already reduced the claim of ${formatCredits(claimed)} to ${formatCredits(accepted)}; ` +
        "a credit note requires the home's request, or --reference and another amount",
    )
  }
  return (
    whyExcessive(charge, amount) ?? respond(turn, { home, requests }, fields, `issued ${detail}`)
  )
}

export function decline(
  turn: Turn,
  { hold: prefix, reason }: RequestOf<'decline'>,
): OperatorResult {
  const [first, ...more] = openCreditRequests(turn.view).filter(
    ({ host, hold }) => host === turn.self.site && hold.startsWith(prefix),
  )
  if (more.some(({ hold }) => hold !== first?.hold))
    return conflict(`several holds start with ${prefix}; add more digits`)
  if (!first)
    return notFound(
      `no request for hold ${prefix} is awaiting this site's response; run 'gridnode billing ledger open'`,
    )
  const { home, hold, amount } = first
  return respond(
    turn,
    { home, requests: requestsFor(turn, first) },
    creditRefusalFields({ hold, text: reason }),
    `declined the request of ${home} for ${formatCredits(amount)} on hold ${hold.slice(0, 16)}`,
  )
}

function requestsFor(
  { view }: Turn,
  { hold, home, host }: Pick<Charge, 'hold' | 'home' | 'host'>,
): OpenCreditRequest[] {
  return openCreditRequests(view).filter(
    (one) => one.hold === hold && one.home === home && one.host === host,
  )
}

function whyExcessive(charge: Charge, amount: bigint): OperatorResult | undefined {
  const left = uncredited(charge)
  if (amount > 0n && amount <= left) return undefined
  return conflict(
    `${formatCredits(charge.accepted)} was charged and ${formatCredits(charge.accepted - left)} ` +
      `credited; the amount must be above 0 and at most ${formatCredits(left)}`,
  )
}

/** Issues a credit note or a refusal, and closes the requests by agreeing to their amount of 0. */
function respond(
  turn: Turn,
  {
    home: to,
    requests,
  }: { readonly home: SiteName; readonly requests: readonly OpenCreditRequest[] },
  { amount, reference }: ReturnType<typeof creditNoteFields>,
  detail: string,
): OperatorResult {
  const issued = issue(turn, {
    kind: 'settle',
    to,
    side: 'forgive',
    amount,
    reference: datedFor(turn, to, reference),
  })
  if (!issued.ok) return resultFromLedger(issued, to, detail)
  const closed = requests.map(({ sid }) =>
    issue(turn, { kind: 'settle', to, side: 'agree', settle: sid }),
  )
  return succeeded(detail, ...[issued, ...closed].flatMap((one) => (one.ok ? [one.value.sid] : [])))
}
