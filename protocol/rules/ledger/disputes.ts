// Rules for disputing and resolving the final claim of a credit hold: by agreement, a write-off,
// an arbiter's ruling or the contract's clause. The invariants of holds.ts apply.

import { verifySealed } from '../../base/envelope.ts'
import { refuse } from '../../base/outcome.ts'
import type { View } from '../../base/tables.ts'
import { microcredits } from '../../base/units.ts'
import {
  done,
  proposalFor,
  propose,
  refuseExcess,
  unknownReference,
  wrongState,
  type Done,
  type Entry,
} from './accounts.ts'
import { clauseMax, converge, holdBetween, largest, mayBeAccepted } from './holds.ts'
import { erasOf, statementVerifiers } from './keys.ts'
import { holdOf } from './retention.ts'
import { readRuling } from './ruling.ts'
import type { StatementOf } from './statement.ts'
import { openHead, type HoldRecord, type LedgerTables } from './tables.ts'

/** Applies a dispute, which also accepts the uncontested part of the claim. */
export function disputeUsage(
  view: View<LedgerTables>,
  statement: StatementOf<'dispute'>,
  entry: Entry,
): Done {
  const { from: home, to: host } = statement
  const hold = holdBetween(view, statement.hold, { home, host })
  if (!hold) return unknownReference(`hold of ${home} at ${host}`, statement.hold)
  if (!mayBeAccepted(hold, home === entry.self)) return wrongState('the hold has ended')
  const claim = hold.claims.find(({ sid, final }) => sid === statement.usage && final === 1)
  if (!claim) return unknownReference('final usage', statement.usage)
  const { contested, reason } = statement
  if (contested > claim.amount) return refuseExcess('contested', claim.amount, contested)
  const disputed = reason || '-'
  converge(view, hold, { accepted: claim.amount - contested, disputed }, entry)
  return done
}

/** Applies a `resolve` statement: a proposal, agreement, write-off, ruling or the clause. */
export function resolveHold(
  view: View<LedgerTables>,
  statement: StatementOf<'resolve'>,
  entry: Entry,
): Done {
  if (statement.side === 'agree') {
    const proposal = proposalFor(view, statement.resolve, statement)
    if (proposal?.kind !== 'resolve') return unknownReference('proposal', statement.resolve)
    const hold = holdOf(view, proposal.hold)
    // A hold that had ended on both sides before a reconciliation can no longer change.
    if (statement.from === entry.self && (!hold || !mayBeAccepted(hold, true))) {
      return wrongState('the hold has ended')
    }
    if (hold) converge(view, hold, { accepted: proposal.amount, asks: proposal.amount }, entry)
    view.remove('ledgerProposals', statement.resolve)
    return done
  }
  const hold = holdOf(view, statement.hold)
  const parties =
    hold &&
    (hold.home === statement.from
      ? hold.host === statement.to
      : hold.host === statement.from && hold.home === statement.to)
  if (!hold || !parties) {
    return unknownReference(`hold between ${statement.from} and ${statement.to}`, statement.hold)
  }
  if (hold.claimedFinal === 0) return wrongState('the final usage has not been claimed yet')
  if (!mayBeAccepted(hold, statement.from === entry.self)) return wrongState('the hold has ended')
  if (statement.amount > hold.claimed) return refuseExcess('amount', hold.claimed, statement.amount)
  switch (statement.side) {
    case 'offer':
      return propose(view, entry, statement.n, {
        kind: 'resolve',
        from: statement.from,
        to: statement.to,
        hold: hold.sid,
        amount: statement.amount,
        atEpochMs: statement.at,
      })
    case 'forgive':
      if (statement.from !== hold.host) return wrongState('only the host can reduce its claim')
      converge(view, hold, { asks: statement.amount }, entry)
      return done
    case 'ruling':
      return applyRuling(view, hold, statement, entry)
    case 'clause':
      return applyClause(view, hold, statement)
  }
}

type Resolve<Side> = Extract<StatementOf<'resolve'>, { readonly side: Side }>

/** Applies the arbiter's ruling, which ends the hold regardless of which site logs it. */
function applyRuling(
  view: View<LedgerTables>,
  hold: HoldRecord,
  statement: Resolve<'ruling'>,
  entry: Entry,
): Done {
  const arbiter = view.get('ledgerContracts', hold.contract)?.terms.arbiter ?? ''
  if (arbiter === '') return wrongState('the contract names no arbiter')
  const read = readRuling(statement.note)
  if (!read.ok) return read
  const { ruling, sealed } = read.value
  const same =
    ruling.fed === openHead(view).federation &&
    ruling.hold === hold.sid &&
    ruling.amount === statement.amount
  if (!same) return wrongState('the ruling does not match this federation, hold and amount')
  const member = view.get('ledgerMembers', arbiter)
  const epochs = member ? new Set(erasOf(member).map(({ epoch }) => epoch)) : new Set<number>()
  const isSigned = [...epochs].some((epoch) =>
    statementVerifiers(view, arbiter, epoch).some(
      (verifier) => sealed.signerName === verifier.name && verifySealed(sealed, verifier),
    ),
  )
  if (!isSigned) {
    return refuse({ reason: 'bad_signature', signer: sealed.signerName, expected: arbiter })
  }
  converge(view, hold, { accepted: statement.amount, asks: statement.amount }, entry)
  return done
}

/**
 * [LEDGER-12] Records the clause, up to the agreed share. Only the home's `accept` moves credit.
 */
function applyClause(
  view: View<LedgerTables>,
  hold: HoldRecord,
  statement: Resolve<'clause'>,
): Done {
  if (statement.from !== hold.host) return wrongState('only the host can invoke the clause')
  const claim = hold.claims.find(({ sid, final }) => sid === statement.usage && final === 1)
  if (!claim) return unknownReference('final usage', statement.usage)
  const max = clauseMax(view, hold)
  if (statement.amount > max) return refuseExcess('amount under the clause', max, statement.amount)
  const clause = microcredits(largest(hold.clause, statement.amount))
  view.put('ledgerHolds', hold.sid, { ...hold, clause })
  return done
}
