// Computes the balances of a log at its end, or at earlier positions of its sequences [AUDIT-4].

import { emptyFrontier } from '../../base/merkle.ts'
import type { View } from '../../base/tables.ts'
import { zeroMicrocredits } from '../../base/units.ts'
import { applyStatement } from '../ledger/public-statements.ts'
import { holdsWhere, isOpen } from '../ledger/retention.ts'
import { everybody, type ParsedStatement } from '../ledger/statement.ts'
import {
  directionKey,
  putHead,
  type Account,
  type Direction,
  type GrantRecord,
  type HoldRecord,
  type LedgerHead,
  type LedgerTables,
  type MemberKeys,
  type Proposal,
} from '../ledger/tables.ts'
import { openReplayTables, type ReplayTables, type TableOptions } from './replay-tables.ts'

export interface Balances {
  readonly accounts: readonly Account[]
  /** Key `creditor>debtor`. */
  readonly limits: ReadonlyMap<string, bigint>
  readonly openHolds: readonly HoldRecord[]
  readonly proposals: readonly Proposal[]
  readonly grants: readonly GrantRecord[]
}

export function balancesOf(view: View<LedgerTables>): Balances {
  return {
    accounts: [...view.entries('ledgerAccounts')].map(([, account]) => account),
    limits: new Map([...view.entries('ledgerCredits')].map(([key, { limit }]) => [key, limit])),
    openHolds: holdsWhere(view, isOpen).toSorted((a, b) => a.index - b.index),
    proposals: [...view.entries('ledgerProposals')].map(([, proposal]) => proposal),
    grants: [...view.entries('ledgerGrants')].map(([, grant]) => grant),
  }
}

interface VerifiedLog extends Pick<LedgerHead, 'site' | 'epoch' | 'federation'>, Balances {
  readonly members: ReadonlyMap<string, MemberKeys>
}

interface PartialReplay extends Pick<ReplayTables, 'load'> {
  take(read: ParsedStatement, index: number): void
  /** Returns undefined if a statement depends on one that was left out. */
  result(): Balances | undefined
}

/**
 * Applies the entries of a verified log again, without those after `points`, whose keys are
 * `from>to`. Statements cross in transit, so the remaining ones need not be a prefix of the log.
 */
export function openPartialReplay(
  { site, epoch, federation, members, grants }: VerifiedLog,
  points: ReadonlyMap<string, Pick<Direction, 'e' | 'n'>>,
  options: TableOptions = {},
): PartialReplay {
  const tables = openReplayTables(options)
  const { view } = tables
  const unused = { federationName: '', founder: site, founderRoot: '', frontier: emptyFrontier }
  putHead(view, { site, epoch, federation, ...unused })
  for (const [member, keys] of members) view.put('ledgerMembers', member, keys)
  for (const grant of grants) {
    if (view.get('ledgerGrants', grant.sid)) continue
    view.put('ledgerGrants', grant.sid, {
      ...grant,
      held: zeroMicrocredits,
      spent: zeroMicrocredits,
    })
  }
  let isConsistent = true
  return {
    load: (record) => tables.load(record),
    take({ statement, sid }, index) {
      if (statement.kind === 'tariff') applyStatement(view, statement, { sid, index, self: site })
      if (statement.kind === 'federation' || statement.to === everybody) return
      if (statement.kind === 'genesis' || statement.kind === 'key') return
      const { kind, from, to, e, n, at } = statement
      const point = points.get(directionKey(from, to))
      if (point && (e - point.e || n - point.n) > 0) return
      // The checks of an author's log may depend on omitted statements, so a receiver's rules apply.
      // However, an author retains more of its proposals.
      const isProposal = (kind === 'settle' || kind === 'resolve') && statement.side === 'offer'
      isConsistent &&= applyStatement(view, statement, {
        sid,
        index,
        self: isProposal ? site : to,
      }).ok
      view.put('ledgerDirections', directionKey(from, to), { e, n, sid, at })
    },
    result: () => (isConsistent ? balancesOf(view) : undefined),
  }
}
