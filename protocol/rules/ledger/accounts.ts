// Maintains the accounts between two sites: credit limits, balances, external payments and open
// proposals. Invariants: each function validates before it writes, so a refusal changes nothing.
// Every sum is at most 2^63 - 1, and no sum that a peer can cause crashes the daemon. Only the
// `asked`, `held` and `claimed` sums can decrease.

import type { Sid, SiteName } from '../../base/ids.ts'
import { ok, refuse, type Outcome } from '../../base/outcome.ts'
import type { View } from '../../base/tables.ts'
import {
  clampMicrocredits,
  microcredits,
  microcreditsMax,
  zeroMicrocredits,
  type Microcredits,
} from '../../base/units.ts'
import { allocationPaymentOf } from './allocation-payment.ts'
import type { LedgerRefusal } from './refusal.ts'
import type { StatementOf } from './statement.ts'
import { account, directionKey, type Account, type LedgerTables, type Proposal } from './tables.ts'

/** The position of a statement in the log that is being written. */
export interface Entry {
  readonly sid: Sid
  readonly index: number
  /** The owner of the log. Only the creditor's own log enforces its limits [LEDGER-8]. */
  readonly self: SiteName
}

export type Done = Outcome<undefined, LedgerRefusal>
export const done: Done = ok(undefined)

/**
 * Returns the balance plus all open credit holds; negative if the creditor owes the debtor more.
 */
export function exposure(
  view: View<LedgerTables>,
  creditor: SiteName,
  debtor: SiteName,
): Microcredits {
  const [owed, back] = [account(view, creditor, debtor), account(view, debtor, creditor)]
  return clampMicrocredits(unboundedNet(owed, back) + owed.held)
}

/** Returns the net amount that `other` owes `site`; negative if `site` is the debtor. */
export function balanceOf(view: View<LedgerTables>, site: SiteName, other: SiteName): Microcredits {
  return netOf(account(view, site, other), account(view, other, site))
}

/** Returns the debt in `owed` minus the debt in the opposite direction. */
export function netOf(owed: Sums, back: Sums): Microcredits {
  return clampMicrocredits(unboundedNet(owed, back))
}

type Sums = Pick<Account, 'posted' | 'settled'>

/** Combines four sums below 2^63, so the absolute value of the result is below 2^64. */
function unboundedNet(owed: Sums, back: Sums): bigint {
  return owed.posted - owed.settled - (back.posted - back.settled)
}

/** Returns the credit limit that `creditor` grants `debtor`, or 0 if it has granted none. */
export function creditLimit(
  view: View<LedgerTables>,
  creditor: SiteName,
  debtor: SiteName,
): Microcredits {
  return view.get('ledgerCredits', directionKey(creditor, debtor))?.limit ?? zeroMicrocredits
}

/**
 * Sets a credit limit. Granting new credit to a site that was proven dishonest lifts its freeze.
 */
export function grantCredit(
  view: View<LedgerTables>,
  statement: StatementOf<'credit'>,
  { self }: Entry,
): Done {
  view.put('ledgerCredits', directionKey(statement.from, statement.to), { limit: statement.limit })
  if (statement.from === self && view.get('ledgerFrozen', statement.to)) {
    view.remove('ledgerFrozen', statement.to)
  }
  return done
}

/**
 * Records a payment. The sums do not depend on the order of payments, nor on the order in which the
 * two sites' statements arrive.
 */
export function settlePair(
  view: View<LedgerTables>,
  statement: StatementOf<'settle'>,
  entry: Entry,
): Done {
  switch (statement.side) {
    case 'offer': {
      const [debtor, creditor] =
        statement.payer === 'author'
          ? [statement.from, statement.to]
          : [statement.to, statement.from]
      return propose(view, entry, statement.n, {
        kind: 'settle',
        from: statement.from,
        to: statement.to,
        creditor,
        debtor,
        amount: statement.amount,
        reference: statement.reference,
        atEpochMs: statement.at,
      })
    }
    case 'agree': {
      const proposal = proposalFor(view, statement.settle, statement)
      if (proposal?.kind !== 'settle') return unknownReference('settlement', statement.settle)
      const settled = addSettled(view, proposal, statement.from === entry.self)
      if (settled.ok) view.remove('ledgerProposals', statement.settle)
      return settled
    }
    case 'forgive': {
      const payment = statement.from === entry.self ? allocationPaymentOf(statement) : undefined
      if (payment) {
        const before = view.get('ledgerAllocationsPaid', statement.to) ?? 0n
        view.put('ledgerAllocationsPaid', statement.to, clampMicrocredits(before + payment.amount))
      }
      const writeOff = { creditor: statement.from, debtor: statement.to, amount: statement.amount }
      return addSettled(view, writeOff, statement.from === entry.self)
    }
  }
}

interface Settling {
  readonly creditor: SiteName
  readonly debtor: SiteName
  readonly amount: Microcredits
}

/** Adds a payment. A site never issues one that would overflow; concurrent ones saturate. */
function addSettled(
  view: View<LedgerTables>,
  { creditor, debtor, amount }: Settling,
  own: boolean,
): Done {
  const current = account(view, creditor, debtor)
  const headroom = microcreditsMax - current.settled
  if (own && amount > headroom) return refuseExcess('amount', headroom, amount)
  post(view, current, { settled: amount })
  return done
}

/** Number of the most recent proposals, per author and kind, that the addressee can agree to. */
export const proposalsMax = 16
/** Maximum number of this site's pending proposals, per kind and addressee. */
export const ownProposalsMax = 1_024

/**
 * Stores a proposal. The addressee's log evicts the oldest one at the limit. The author's log does
 * not, because the addressee may have agreed to it before the new one arrived.
 */
export function propose(
  view: View<LedgerTables>,
  { sid, self }: Entry,
  n: number,
  proposal: ProposalInput,
): Done {
  const pending = [...view.entries('ledgerProposals')].filter(
    ([, { kind, from, to }]) =>
      kind === proposal.kind && from === proposal.from && to === proposal.to,
  )
  // Only the newest reconciliation can be agreed to, so older ones may be evicted.
  const keepsAll = proposal.from === self && proposal.kind !== 'reconcile'
  if (keepsAll && pending.length >= ownProposalsMax) {
    return refuseExcess('pending proposals', ownProposalsMax, pending.length + 1)
  }
  // Sort by time, because numbers restart in each epoch.
  const oldest = pending.toSorted(([, a], [, b]) => a.atEpochMs - b.atEpochMs || a.n - b.n)[0]
  if (!keepsAll && pending.length >= proposalsMax && oldest)
    view.remove('ledgerProposals', oldest[0])
  view.put('ledgerProposals', sid, { ...proposal, n })
  return done
}

type ProposalInput = Proposal extends infer P ? (P extends Proposal ? Omit<P, 'n'> : never) : never

/** Returns the other site's proposal that a statement agrees to. */
export function proposalFor(
  view: View<LedgerTables>,
  sid: Sid,
  statement: { readonly from: SiteName; readonly to: SiteName },
): Proposal | undefined {
  const proposal = view.get('ledgerProposals', sid)
  return proposal?.from === statement.to && proposal.to === statement.from ? proposal : undefined
}

export type Change = Partial<Record<'posted' | 'asked' | 'held' | 'claimed' | 'settled', bigint>>

export function post(view: View<LedgerTables>, current: Account, change: Change): void {
  view.put('ledgerAccounts', directionKey(current.creditor, current.debtor), {
    ...current,
    posted: clampMicrocredits(current.posted + (change.posted ?? 0n)),
    asked: microcredits(current.asked + (change.asked ?? 0n)),
    held: microcredits(current.held + (change.held ?? 0n)),
    claimed: microcredits(current.claimed + (change.claimed ?? 0n)),
    settled: clampMicrocredits(current.settled + (change.settled ?? 0n)),
  })
}

export function unknownReference(to: string, sid: Sid): Done {
  return refuse({ reason: 'unknown_reference', to, sid })
}

export function wrongState(detail: string): Done {
  return refuse({ reason: 'wrong_state', detail })
}

export function refuseDecrease(
  field: string,
  before: bigint | number,
  found: bigint | number,
): Done {
  return refuse({ reason: 'fell', field, before: String(before), found: String(found) })
}

export function refuseExcess(field: string, max: bigint | number, found: bigint | number): Done {
  return refuse({ reason: 'too_much', field, max: String(max), found: String(found) })
}
