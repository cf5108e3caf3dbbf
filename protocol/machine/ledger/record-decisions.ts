// Records the adopted decisions in the log, so that the checkpoint covers them [GOVERN-12].

import { decisionOrigin, decisionsOf } from '../../rules/ledger/decisions.ts'
import { issueStatement } from '../../rules/ledger/ledger.ts'
import { everybody, headsMax } from '../../rules/ledger/statement.ts'
import { councilOf, openHead } from '../../rules/ledger/tables.ts'
import { isWritingSnapshot, whyNoPublicStatements } from '../links/readiness.ts'
import { signingTime } from '../model/time-doubt.ts'
import { count, type Turn } from '../model/turn.ts'

export const decisionCountPrefix = 'decisions/'

/** An audit ignores the records of earlier epochs, because a restore can lose decisions. */
function countKey({ view }: Turn): string {
  return `${decisionCountPrefix}${openHead(view).epoch}`
}

/** Runs after each vote and each exchange, so a site that may not issue statements catches up. */
export function recordDecisions(turn: Turn): void {
  const { view, self } = turn
  const latest = councilOf(view)
  if (!latest) return
  const recorded = view.get('daysSaid', countKey(turn)) ?? 0
  if (recorded > latest.index || whyNoPublicStatements(turn) || isWritingSnapshot(turn)) return
  const heads = decisionsOf(view)
    .slice(recorded, recorded + headsMax)
    .map(({ id, index }) => ({ origin: decisionOrigin, size: index + 1, root: id }))
  const input = { kind: 'heads', to: everybody, at: signingTime(turn), heads } as const
  const issued = issueStatement(view, self.signer, input)
  if (issued.ok) view.put('daysSaid', countKey(turn), recorded + heads.length)
  else count(turn, `heads_refused_${issued.refusal.reason}`)
}

/** The audit of a pruned log starts at a snapshot, so the records are repeated after each. */
export function repeatDecisions(turn: Turn): void {
  if (councilOf(turn.view)) turn.view.put('daysSaid', countKey(turn), 0)
  recordDecisions(turn)
}
