// Invokes the contract's clause when a home has not responded to a final claim in time. The elapsed
// time is proven by the witnesses that have seen the claim in the local log, not by any single
// site's clock. If the policy names no witnesses, only the operator can invoke the clause.

import type { Sid, SiteName } from '../../base/ids.ts'
import { clauseDue } from '../../rules/ledger/clause.ts'
import { clauseMax } from '../../rules/ledger/holds.ts'
import { policyOf } from '../../rules/ledger/tables.ts'
import { issue } from '../ledger/delivery.ts'
import { change, count, type Turn } from '../model/turn.ts'

/**
 * Maximum number of claims watched concurrently. For any others, the operator invokes the clause.
 */
const watchedMax = 10_000

/** Watches a final claim, entry `index` of the local log, if its contract has a clause. */
export function watchClaim(turn: Turn, hold: Sid, index: number): void {
  const { view } = turn
  const record = view.get('ledgerHolds', hold)
  if (!record || clauseMax(view, record) === 0n) return
  if (view.count('clauseWatch') >= watchedMax) return count(turn, 'clauses_unwatched')
  view.put('clauseWatch', hold, { index, first: {}, newest: {} })
}

/** Must be called when a credit hold has ended, because no cosignature may ever follow. */
export function unwatchClaim({ view }: Turn, hold: Sid): void {
  if (view.get('clauseWatch', hold)) view.remove('clauseWatch', hold)
}

/** Runs at the end of a step and records when newly cosigning witnesses saw the claims. */
export function noteTimes(turn: Turn): void {
  for (const witness of turn.cosigned) {
    const newest = turn.view.get('cosigned', witness)?.at(-1)
    if (newest) noteTime(turn, witness, newest)
  }
}

function noteTime(
  turn: Turn,
  witness: SiteName,
  { size, seconds }: { size: number; seconds: number },
): void {
  const { view } = turn
  const { witnesses } = policyOf(view)
  if (!witnesses.includes(witness)) return
  for (const [hold, watch] of Array.from(view.entries('clauseWatch'))) {
    if (size <= watch.index) continue
    const first = { [witness]: seconds, ...watch.first }
    const newest = { ...watch.newest, [witness]: Math.max(seconds, watch.newest[witness] ?? 0) }
    change(turn, 'clauseWatch', hold, { first, newest })
    invokeIfDue(turn, hold as Sid)
  }
}

/** [CLAUSE-4] [CLAUSE-1] Invokes the clause if it is due, tolerating some dishonest witnesses. */
function invokeIfDue(turn: Turn, sid: Sid): void {
  const { view } = turn
  const watch = view.get('clauseWatch', sid)
  const hold = view.get('ledgerHolds', sid)
  const terms = hold && view.get('ledgerContracts', hold.contract)?.terms
  const claim = hold?.claims.find(({ final }) => final === 1)
  const isOver = !hold || !terms || !claim || hold.endedIndex > 0 || hold.disputed !== ''
  if (!watch || isOver) return view.remove('clauseWatch', sid)
  const { witnesses } = policyOf(view)
  const faulty = Math.max(0, Math.floor((witnesses.length - 1) / 3))
  const times = (of: Readonly<Record<string, number>>): number[] =>
    witnesses.flatMap((site) => of[site] ?? []).toSorted((a, b) => a - b)
  const due = clauseDue({
    existsBySeconds: times(watch.first)[faulty],
    notBeforeSeconds: times(watch.newest).at(-1 - faulty),
    acceptSeconds: terms.accept_s,
  })
  if (!due) return
  const max = clauseMax(view, hold)
  const amount = max < hold.asks ? max : hold.asks
  if (amount <= hold.accepted) return view.remove('clauseWatch', sid)
  const issued = issue(turn, {
    kind: 'resolve',
    to: hold.home,
    side: 'clause',
    hold: sid,
    usage: claim.sid,
    amount,
    proof: '',
  })
  // If the statement cannot be issued now, it is retried after the next cosignature.
  if (!issued.ok) return count(turn, `clause_refused_${issued.refusal.reason}`)
  count(turn, 'clauses_called')
  view.remove('clauseWatch', sid)
}
