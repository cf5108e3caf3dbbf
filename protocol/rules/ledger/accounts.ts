// Keeps the accounts between two sites: credit limits, balances, payments outside and open
// proposals. Invariants: each function checks everything before it writes, so a refusal changes
// nothing. Every sum is at most 2^63 - 1, and no sum that a peer can cause stops a node. Only the
// sums of what is asked, held and claimed can fall.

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

/** The place of a statement in the log that is written. */
export interface Entry {
  readonly sid: Sid
  readonly index: number
  /** The owner of the log. Only the creditor's own log enforces its limits [LEDGER-8]. */
  readonly self: SiteName
}

export type Done = Outcome<undefined, LedgerRefusal>
export const done: Done = ok(undefined)

/** The balance plus all open holds; below zero when the creditor owes the debtor more. */
export function exposure(
  view: View<LedgerTables>,
  creditor: SiteName,
  debtor: SiteName,
): Microcredits {
  const [owed, back] = [account(view, creditor, debtor), account(view, debtor, creditor)]
  return clampMicrocredits(unboundedNet(owed, back) + owed.held)
}

/** What `other` owes `site`, net; negative when `site` owes. */
export function balanceOf(view: View<LedgerTables>, site: SiteName, other: SiteName): Microcredits {
  return netOf(account(view, site, other), account(view, other, site))
}

/** What the debtor of `owed` owes, less what it is owed itself. */
export function netOf(owed: Sums, back: Sums): Microcredits {
  return clampMicrocredits(unboundedNet(owed, back))
}

type Sums = Pick<Account, 'posted' | 'settled'>

/** Of four sums below 2^63, so its absolute value is below 2^64. */
function unboundedNet(owed: Sums, back: Sums): bigint {
  return owed.posted - owed.settled - (back.posted - back.settled)
}

/** The credit limit that `creditor` grants `debtor`; 0 until it was granted. */
export function creditLimit(
  view: View<LedgerTables>,
  creditor: SiteName,
  debtor: SiteName,
): Microcredits {
  return view.get('ledgerCredits', directionKey(creditor, debtor))?.limit ?? zeroMicrocredits
}

/**
 * New credit for a site that was proven to have lied ends the freeze: the author has decided so.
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
 * Books a payment. Sums do not depend on their order, nor on the order in which the statements of
 * the two sites arrive.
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
      const gift = { creditor: statement.from, debtor: statement.to, amount: statement.amount }
      return addSettled(view, gift, statement.from === entry.self)
    }
  }
}

interface Settling {
  readonly creditor: SiteName
  readonly debtor: SiteName
  readonly amount: Microcredits
}

/** No site issues a payment beyond the bound. If two cross there, they count up to the bound. */
function addSettled(
  view: View<LedgerTables>,
  { creditor, debtor, amount }: Settling,
  own: boolean,
): Done {
  const books = account(view, creditor, debtor)
  const room = microcreditsMax - books.settled
  if (own && amount > room) return tooMuch('amount', room, amount)
  post(view, books, { settled: amount })
  return done
}

/** How many proposals of one author and kind its addressee can agree to: the newest. */
export const proposalsMax = 16
/** How many own proposals of a kind may wait for one site's answer. */
export const ownProposalsMax = 1_024

/**
 * Keeps a proposal. The addressee's log replaces the oldest by a newer one. The author's does not,
 * because the addressee may have agreed before the newer one arrived.
 */
export function propose(
  view: View<LedgerTables>,
  { sid, self }: Entry,
  n: number,
  proposal: ProposalInput,
): Done {
  const mine = [...view.entries('ledgerProposals')].filter(
    ([, { kind, from, to }]) =>
      kind === proposal.kind && from === proposal.from && to === proposal.to,
  )
  // Only the newest reconciliation can be agreed to, so older ones need not be kept.
  const keepsAll = proposal.from === self && proposal.kind !== 'reconcile'
  if (keepsAll && mine.length >= ownProposalsMax) {
    return tooMuch('proposals without an answer', ownProposalsMax, mine.length + 1)
  }
  // Sorted by time, because numbers begin anew with an epoch.
  const oldest = mine.toSorted(([, a], [, b]) => a.atEpochMs - b.atEpochMs || a.n - b.n)[0]
  if (!keepsAll && mine.length >= proposalsMax && oldest) view.remove('ledgerProposals', oldest[0])
  view.put('ledgerProposals', sid, { ...proposal, n })
  return done
}

type ProposalInput = Proposal extends infer P ? (P extends Proposal ? Omit<P, 'n'> : never) : never

/** The other site's proposal that a statement agrees to. */
export function proposalFor(
  view: View<LedgerTables>,
  sid: Sid,
  said: { readonly from: SiteName; readonly to: SiteName },
): Proposal | undefined {
  const proposal = view.get('ledgerProposals', sid)
  return proposal?.from === said.to && proposal.to === said.from ? proposal : undefined
}

export type Change = Partial<Record<'posted' | 'asked' | 'held' | 'claimed' | 'settled', bigint>>

export function post(view: View<LedgerTables>, books: Account, change: Change): void {
  view.put('ledgerAccounts', directionKey(books.creditor, books.debtor), {
    ...books,
    posted: clampMicrocredits(books.posted + (change.posted ?? 0n)),
    asked: microcredits(books.asked + (change.asked ?? 0n)),
    held: microcredits(books.held + (change.held ?? 0n)),
    claimed: microcredits(books.claimed + (change.claimed ?? 0n)),
    settled: clampMicrocredits(books.settled + (change.settled ?? 0n)),
  })
}

export function unknownReference(to: string, sid: Sid): Done {
  return refuse({ reason: 'unknown_reference', to, sid })
}

export function wrongState(detail: string): Done {
  return refuse({ reason: 'wrong_state', detail })
}

export function fell(field: string, before: bigint | number, found: bigint | number): Done {
  return refuse({ reason: 'fell', field, before: String(before), found: String(found) })
}

export function tooMuch(field: string, max: bigint | number, found: bigint | number): Done {
  return refuse({ reason: 'too_much', field, max: String(max), found: String(found) })
}
