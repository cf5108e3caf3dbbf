// Rules for `reconcile` statements between two sites: a reconciliation, after which both may purge
// finished records, and the closing of an epoch's sequence, after which a restored site may issue
// statements again. Invariant: two logs with the same statements between a pair of sites have the
// same `pairState`.

import { sha256Hex } from '../../base/crypto.ts'
import { encode, type Value } from '../../base/encoding.ts'
import { compareBytes, type Hash, type Sid, type SiteName } from '../../base/ids.ts'
import type { View } from '../../base/tables.ts'
import { zeroMicrocredits } from '../../base/units.ts'
import {
  done,
  proposalFor,
  propose,
  unknownReference,
  wrongState,
  type Done,
  type Entry,
} from './accounts.ts'
import { contractLifeMs } from './holds.ts'
import { holdOf, holdsWhere, isContractExpired, isHoldPurged, isOpen, pairOf } from './retention.ts'
import type { StatementOf } from './statement.ts'
import {
  account,
  directionKey,
  openHead,
  pairKey,
  type Direction,
  type LedgerTables,
  type Proposal,
} from './tables.ts'

/** Returns the newest statement of a sequence, or number 0 of epoch 1 if it is empty. */
export function directionOf(view: View<LedgerTables>, from: SiteName, to: string): Direction {
  return view.get('ledgerDirections', directionKey(from, to)) ?? { e: 1, n: 0, sid: '', at: 0 }
}

type Counted = Pick<Direction, 'e' | 'n' | 'sid'>

/** Hashes the open state between two sites. `as` overrides the newest statement of one sequence. */
export function pairState(
  view: View<LedgerTables>,
  left: SiteName,
  right: SiteName,
  as: { readonly direction: string; readonly counted: Counted },
): Hash {
  const [one, two] = compareBytes(left, right) < 0 ? [left, right] : [right, left]
  const sequence = (from: SiteName, to: SiteName): Value => {
    const key = directionKey(from, to)
    const { e, n, sid } = key === as.direction ? as.counted : directionOf(view, from, to)
    return [e, n, sid]
  }
  const sums = (creditor: SiteName, debtor: SiteName): Value => {
    const { posted, asked, held, claimed, settled } = account(view, creditor, debtor)
    const limit = view.get('ledgerCredits', directionKey(creditor, debtor))?.limit
    return [posted, asked, held, claimed, settled, limit ?? zeroMicrocredits].map(String)
  }
  const holds = openHolds(view, one, two).map((hold): Value => [
    hold.sid,
    hold.state,
    String(hold.claimed),
    hold.claimedFinal,
    String(hold.accepted),
    String(hold.asks),
    String(hold.clause),
  ])
  return sha256Hex(
    'gridnode/v1/pair\n',
    encode([
      one,
      two,
      sequence(one, two),
      sequence(two, one),
      sums(one, two),
      sums(two, one),
      holds,
    ]),
  )
}

function openHolds(view: View<LedgerTables>, one: SiteName, two: SiteName) {
  return holdsWhere(view, isOpen)
    .filter(({ home, host }) => (home === one && host === two) || (home === two && host === one))
    .toSorted((a, b) => compareBytes(a.sid, b.sid))
}

export function reconcilePair(
  view: View<LedgerTables>,
  statement: StatementOf<'reconcile'>,
  entry: Entry,
): Done {
  switch (statement.side) {
    case 'offer':
      return offer(view, statement, entry)
    case 'agree':
      return agree(view, statement, entry)
    case 'close':
      return close(view, statement)
  }
}

type Reconcile<Side> = Extract<StatementOf<'reconcile'>, { readonly side: Side }>

function offer(view: View<LedgerTables>, statement: Reconcile<'offer'>, entry: Entry): Done {
  const { from, to } = statement
  const { index, self } = entry
  // Only the author's log must match the offer, and not when it restores an old one.
  if (from === self && statement.e === openHead(view).epoch) {
    const counted = { e: statement.e, n: statement.n - 1, sid: statement.prev }
    const state = pairState(view, from, to, { direction: directionKey(from, to), counted })
    const received = directionOf(view, to, from).n
    const same =
      statement.issued === statement.n - 1 &&
      statement.received === received &&
      statement.state === state
    if (!same) return wrongState('the offer does not match the state of the pair in this log')
  }
  return propose(view, entry, statement.n, {
    kind: 'reconcile',
    from,
    to,
    e: statement.e,
    prev: statement.prev,
    state: statement.state,
    index,
    atEpochMs: statement.at,
  })
}

/**
 * Applies an agreement. Both logs matched with nothing in transit, so finished records are purged.
 */
function agree(
  view: View<LedgerTables>,
  statement: Reconcile<'agree'>,
  { sid, index, self }: Entry,
): Done {
  const proposal = proposalFor(view, statement.reconcile, statement)
  const isNew = statement.from === self && statement.e === openHead(view).epoch
  if (proposal?.kind !== 'reconcile') {
    // This site may have issued newer offers while the statement was in transit. Neither site can
    // use what the other now purges.
    return isNew ? unknownReference('reconciliation', statement.reconcile) : done
  }
  if (isNew && !agrees(view, statement.reconcile, proposal)) {
    return wrongState('this log has a different state for the pair')
  }
  const key = pairKey(statement.from, statement.to)
  view.put('ledgerReconciled', key, {
    sid,
    index,
    state: proposal.state,
    atEpochMs: proposal.atEpochMs,
  })
  for (const [other, { kind, from, to, n }] of Array.from(view.entries('ledgerProposals'))) {
    const older = from === proposal.from && to === proposal.to && n <= proposal.n
    if (kind === 'reconcile' && older) view.remove('ledgerProposals', other)
  }
  purge(view, proposal, statement.at)
  return done
}

/** Checks whether this log matches the other site's offer, which must be its newest statement. */
export function agrees(
  view: View<LedgerTables>,
  sid: Sid,
  { from, to, e, n, prev, state }: Extract<Proposal, { kind: 'reconcile' }>,
): boolean {
  const last = directionOf(view, from, to)
  if (last.n !== n || last.sid !== sid) return false
  const counted = { e, n: n - 1, sid: prev }
  return pairState(view, from, to, { direction: directionKey(from, to), counted }) === state
}

function purge(
  view: View<LedgerTables>,
  proposal: Extract<Proposal, { kind: 'reconcile' }>,
  at: number,
): void {
  const pair = pairKey(proposal.from, proposal.to)
  const last = view.get('ledgerPurged', pair)
  // By the timestamps that both sites have agreed on, an older contract can get no new holds.
  const contractsEpochMs = Math.min(proposal.atEpochMs, at) - contractLifeMs
  const cutoff = {
    index: Math.max(proposal.index, last?.index ?? 0),
    contractsEpochMs: Math.max(contractsEpochMs, last?.contractsEpochMs ?? 0),
  }
  for (const [sid, one] of Array.from(view.entries('ledgerProposals'))) {
    const hold = one.kind === 'resolve' ? holdOf(view, one.hold) : undefined
    if (hold && pairOf(hold) === pair && isHoldPurged(hold, cutoff)) {
      view.remove('ledgerProposals', sid)
    }
  }
  view.put('ledgerPurged', pair, cutoff)
  const used = new Set<Sid>()
  for (const [sid, hold] of Array.from(view.entries('ledgerHolds'))) {
    if (pairOf(hold) !== pair) continue
    if (isHoldPurged(hold, cutoff)) view.remove('ledgerHolds', sid)
    else used.add(hold.contract)
  }
  for (const [sid, contract] of Array.from(view.entries('ledgerContracts'))) {
    const isUnused = isContractExpired(contract, cutoff) && !used.has(contract.sid)
    if (isUnused && pairOf(contract) === pair) view.remove('ledgerContracts', sid)
  }
}

/** [LEDGER-13] Closes the addressee's old sequence, so that it restarts at 1 in its new epoch. */
function close(view: View<LedgerTables>, statement: Reconcile<'close'>): Done {
  const { from, to } = statement
  const last = directionOf(view, to, from)
  // Both sites may have started a new epoch, and each closes the other's sequence.
  if (statement.epoch <= last.e) return done
  if ((view.get('ledgerMembers', to)?.epoch ?? 1) < statement.epoch) {
    return wrongState(`${to} has not opened epoch ${statement.epoch}`)
  }
  if (statement.ends !== last.e || statement.received !== last.n || statement.last !== last.sid) {
    return wrongState(
      `${to} has issued ${last.n} statements in epoch ${last.e}, but the other site has ` +
        `received ${statement.received} in epoch ${statement.ends}`,
    )
  }
  view.put('ledgerDirections', directionKey(to, from), {
    e: statement.epoch,
    n: 0,
    sid: '',
    at: last.at,
  })
  return done
}
