// Applies statements to the ledger: dispatches on the kind, and implements the rules for public
// statements such as admissions, tariffs, policies and allocations. Invariant: each function
// validates before it writes.

import { unreachable } from '../../base/assert.ts'
import type { View } from '../../base/tables.ts'
import { zeroMicrocredits } from '../../base/units.ts'
import { done, grantCredit, settlePair, wrongState, type Done, type Entry } from './accounts.ts'
import { disputeUsage, resolveHold } from './disputes.ts'
import {
  acceptUsage,
  agreeContract,
  answerHold,
  askHold,
  claimUsage,
  offerContract,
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

/** Validates a statement against the ledger state and applies it (rules 5 to 13). */
export function applyStatement(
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
    // These do not change the state. An auditor compares them with the log itself.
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
    return wrongState(`${site} is already known with a different root key or genesis`)
  }
  if (!known) view.put('ledgerAdmissions', site, { site, root, genesis, sponsor, policy: sid })
  return done
}

/** Returns the genesis of a site's first epoch, which admissions always name, if still current. */
function firstGenesisOf(view: View<LedgerTables>, site: string): string | undefined {
  const member = view.get('ledgerMembers', site)
  return member?.epoch === 1 ? member.genesis : undefined
}

/**
 * [LEDGER-10] Sets the federation policy. Only the founder may do so, the highest version applies,
 * and a quorum must exceed two thirds of the witnesses.
 */
function setPolicy(
  view: View<LedgerTables>,
  statement: FederationPolicy & StatementOf<'policy'>,
  { sid }: Entry,
): Done {
  const { version, witnesses, quorum, authorities } = statement
  const { founder } = openHead(view)
  if (statement.from !== founder) return wrongState(`only ${founder} can set the federation policy`)
  if (new Set(witnesses).size !== witnesses.length) return wrongState('duplicate witness')
  const isQuorum =
    witnesses.length === 0
      ? quorum === 0
      : quorum <= witnesses.length && 3 * quorum > 2 * witnesses.length
  if (!isQuorum) return wrongState(`invalid quorum: ${quorum} of ${witnesses.length} witnesses`)
  const known = view.get('ledgerPolicy', 'federation')
  if (known && version === known.version)
    return wrongState(`policy version ${version} already exists`)
  // Other sites' statements arrive in any order, so an older version may arrive late.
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

/** [LEDGER-11] Records an allocation. The founder's policy or a decision must name its author. */
function grantAllocation(
  view: View<LedgerTables>,
  statement: StatementOf<'grant'>,
  { sid }: Entry,
): Done {
  const authorities = view.get('ledgerPolicy', 'federation')?.authorities ?? []
  const isListed = authorities.includes(statement.from)
  if (!isListed && !view.get('grantors', statement.from)) {
    return wrongState(`${statement.from} is not authorized to grant allocations`)
  }
  if (statement.until <= statement.starts) return wrongState('the allocation ends before it starts')
  if (!isListed) view.put('grantors', statement.from, { isUsed: true })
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

/** [LEDGER-14] Freezes the author's credit for the accused site. Existing debts are unaffected. */
function freeze(
  view: View<LedgerTables>,
  statement: StatementOf<'evidence'>,
  { sid, self }: Entry,
): Done {
  if (statement.accused === statement.from) return wrongState('a site cannot accuse itself')
  if (statement.from === self) {
    view.put('ledgerFrozen', statement.accused, { epoch: statement.epoch, sid })
  }
  return done
}

/** [LEDGER-15] Checks that a site's snapshot covers all preceding entries of its log. */
function takeSnapshot(
  view: View<LedgerTables>,
  statement: StatementOf<'snapshot'>,
  { index, self }: Entry,
): Done {
  const isOwn = statement.from === self && statement.e === openHead(view).epoch
  if (!isOwn || statement.size === index) return done
  return wrongState(`the snapshot at entry ${index} covers ${statement.size} entries`)
}
