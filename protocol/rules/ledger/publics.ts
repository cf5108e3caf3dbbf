// Carries out statements: one table of all kinds, and the rules for public ones, such as
// admissions, prices, policies and allocations. Invariant: each function checks everything before
// it writes.

import { unreachable } from '../../base/assert.ts'
import type { View } from '../../base/tables.ts'
import { zeroMicrocredits } from '../../base/units.ts'
import { done, grantCredit, settlePair, wrongState, type Done, type Entry } from './accounts.ts'
import {
  acceptUsage,
  agreeContract,
  answerHold,
  askHold,
  claimUsage,
  disputeUsage,
  offerContract,
  resolveHold,
  voidHold,
} from './holds.ts'
import { reconcilePair } from './pairs.ts'
import type {
  AdmitPolicy,
  FederationPolicy,
  PairStatement,
  PublicStatement,
  StatementOf,
} from './statement.ts'
import { openHead, type LedgerTables } from './tables.ts'

/** Checks a statement against the state of the ledger, and carries it out: rules 5 to 13. */
export function carryOut(
  view: View<LedgerTables>,
  statement: PublicStatement | PairStatement,
  entry: Entry,
): Done {
  switch (statement.kind) {
    case 'policy':
      return statement.about === 'admit'
        ? admitSite(view, statement, entry)
        : setPolicy(view, statement, entry)
    case 'tariff':
      return publishTariff(view, statement, entry)
    case 'grant':
      return grantAllocation(view, statement, entry)
    case 'evidence':
      return freeze(view, statement, entry)
    // These change nothing. An auditor compares them with the log itself.
    case 'heads':
    case 'digest':
      return done
    case 'snapshot':
      return takeSnapshot(view, statement, entry)
    case 'credit':
      return grantCredit(view, statement, entry)
    case 'contract':
      return statement.side === 'offer'
        ? offerContract(view, statement, entry)
        : agreeContract(view, statement, entry)
    case 'hold':
      return askHold(view, statement, entry)
    case 'held':
    case 'declined':
      return answerHold(view, statement, entry)
    case 'usage':
      return claimUsage(view, statement, entry)
    case 'accept':
      return acceptUsage(view, statement, entry)
    case 'void':
      return voidHold(view, statement, entry)
    case 'dispute':
      return disputeUsage(view, statement, entry)
    case 'resolve':
      return resolveHold(view, statement, entry)
    case 'settle':
      return settlePair(view, statement, entry)
    case 'reconcile':
      return reconcilePair(view, statement, entry)
    default:
      return unreachable(statement)
  }
}

function admitSite(
  view: View<LedgerTables>,
  { admit: site, root, genesis, from: sponsor }: AdmitPolicy & StatementOf<'policy'>,
  { sid }: Entry,
): Done {
  const known = view.get('ledgerAdmissions', site)
  const rootKnown = view.get('ledgerMembers', site)?.root ?? known?.root ?? root
  const first = firstGenesisOf(view, site) ?? known?.genesis ?? ''
  if (rootKnown !== root || (first !== '' && first !== genesis)) {
    return wrongState(`${site} is known by another root key or genesis`)
  }
  if (!known) view.put('ledgerAdmissions', site, { site, root, genesis, sponsor, policy: sid })
  return done
}

/** A site is admitted with the genesis of its first epoch, even if it has begun others since. */
function firstGenesisOf(view: View<LedgerTables>, site: string): string | undefined {
  const member = view.get('ledgerMembers', site)
  return member?.epoch === 1 ? member.genesis : undefined
}

/** [LEDGER-10] Only the founder sets it, each version is newer, and a quorum is over two thirds. */
function setPolicy(
  view: View<LedgerTables>,
  statement: FederationPolicy & StatementOf<'policy'>,
  { sid }: Entry,
): Done {
  const { version, witnesses, quorum, authorities } = statement
  const { founder } = openHead(view)
  if (statement.from !== founder) return wrongState(`only ${founder} sets the federation's policy`)
  if (new Set(witnesses).size !== witnesses.length) return wrongState('a witness is named twice')
  const isQuorum =
    witnesses.length === 0
      ? quorum === 0
      : quorum <= witnesses.length && 3 * quorum > 2 * witnesses.length
  if (!isQuorum) return wrongState(`${quorum} of ${witnesses.length} witnesses are no quorum`)
  const known = view.get('ledgerPolicy', 'federation')
  if (known && version === known.version) return wrongState(`there is a version ${version} already`)
  // Other sites' statements come in any order, so an older one may arrive late.
  if (known && version < known.version) return done
  view.put('ledgerPolicy', 'federation', { sid, version, witnesses, quorum, authorities })
  return done
}

function publishTariff(
  view: View<LedgerTables>,
  statement: StatementOf<'tariff'>,
  { sid, index }: Entry,
): Done {
  const { task, core_hour, gib_hour, speed_permille, factor_permille_max, rounding } = statement
  view.put('ledgerTariffs', sid, {
    site: statement.from,
    sid,
    index,
    task,
    core_hour,
    gib_hour,
    speed_permille,
    factor_permille_max,
    rounding,
  })
  return done
}

/** [LEDGER-11] Only authorities that the federation's policy names grant allocations. */
function grantAllocation(
  view: View<LedgerTables>,
  statement: StatementOf<'grant'>,
  { sid }: Entry,
): Done {
  const authorities = view.get('ledgerPolicy', 'federation')?.authorities ?? []
  if (!authorities.includes(statement.from)) {
    return wrongState(`${statement.from} may not grant allocations`)
  }
  if (statement.until <= statement.starts) return wrongState('the allocation ends before it starts')
  view.put('ledgerGrants', sid, {
    sid,
    authority: statement.from,
    grantee: statement.grantee,
    name: statement.name,
    amount: statement.amount,
    startsEpochMs: statement.starts,
    untilEpochMs: statement.until,
    held: zeroMicrocredits,
    spent: zeroMicrocredits,
  })
  return done
}

/** [LEDGER-14] The author gives the accused site no new credit. Debts do not change. */
function freeze(
  view: View<LedgerTables>,
  statement: StatementOf<'evidence'>,
  { sid, self }: Entry,
): Done {
  if (statement.accused === statement.from) return wrongState('nobody accuses itself')
  if (statement.from === self) {
    view.put('ledgerFrozen', statement.accused, { epoch: statement.epoch, sid })
  }
  return done
}

/** [LEDGER-15] A site's snapshot covers everything before it in the site's log. */
function takeSnapshot(
  view: View<LedgerTables>,
  statement: StatementOf<'snapshot'>,
  { index, self }: Entry,
): Done {
  const isOwn = statement.from === self && statement.e === openHead(view).epoch
  if (!isOwn || statement.size === index) return done
  return wrongState(`a snapshot of ${statement.size} entries at entry ${index}`)
}
