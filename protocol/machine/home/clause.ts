// Responds to a host that invokes the contract's clause because the home has not responded to its
// final claim.

import { trancheIdOf, type Sid, type SiteName, type TrancheId } from '../../base/ids.ts'
import { issue } from '../ledger/delivery.ts'
import { count, setTimer, type Turn } from '../model/turn.ts'
import { freeIfEnded, hasAllResults } from './claims.ts'

const retryMs = 60_000

export function onClause(turn: Turn, from: SiteName, hold: Sid): void {
  const tranche = turn.view.get('homeTranches', trancheIdOf(hold))
  if (tranche?.host === from) answerClause(turn, tranche.id)
}

/**
 * [CLAUSE-2] Accepts exactly the amount due under the clause, once the local ledger and clock
 * confirm that it applies.
 */
export function answerClause(turn: Turn, id: TrancheId): void {
  const { view, now } = turn
  const tranche = view.get('homeTranches', id)
  const hold = tranche && tranche.hold !== '' ? view.get('ledgerHolds', tranche.hold) : undefined
  const claim = hold?.claims.find(({ final }) => final === 1)
  const terms = hold && view.get('ledgerContracts', hold.contract)?.terms
  if (!tranche || !hold || !claim || !terms || hold.endedIndex > 0) return
  if (hold.clause <= hold.accepted || hold.disputed !== '' || tranche.claimedEpochMs === 0) return
  const dueMs = tranche.claimedEpochMs + terms.accept_s * 1000
  if (now < dueMs) return setTimer(turn, `clause/${id}`, dueMs)
  // A host that is paid in full would delete results that have not been fetched yet.
  if (tranche.adoption || (tranche.state.kind === 'live' && !hasAllResults(turn, tranche))) {
    return setTimer(turn, `clause/${id}`, now + retryMs)
  }
  const amount = hold.clause < hold.asks ? hold.clause : hold.asks
  const issued = issue(turn, {
    kind: 'accept',
    to: tranche.host,
    hold: hold.sid,
    usage: claim.sid,
    amount,
    final: amount === claim.amount ? 1 : 0,
  })
  if (!issued.ok) return setTimer(turn, `clause/${id}`, now + retryMs)
  count(turn, 'clauses_answered')
  freeIfEnded(turn, id)
}
