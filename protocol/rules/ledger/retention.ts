// Decides which credit holds and contracts are still part of a ledger's state. A reconciliation
// deletes the purged records that are in memory. Those on disk are deleted later, and until then
// the pair's `PurgeCutoff` hides them from the rules and from snapshots.
//
// Invariant: the state does not depend on where a record is stored. The rules need not hide a
// purged contract, because it is too old for an agreement or a new hold.

import type { Sid, SiteName } from '../../base/ids.ts'
import type { Draft, View } from '../../base/tables.ts'
import {
  pairKey,
  type ContractRecord,
  type HoldRecord,
  type LedgerTables,
  type PurgeCutoff,
} from './tables.ts'

interface Parties {
  readonly home: SiteName
  readonly host: SiteName
}

export function pairOf({ home, host }: Parties): string {
  return pairKey(home, host)
}

export function isOpen({ endedIndex }: HoldRecord): boolean {
  return endedIndex === 0
}

/** Returns whether a statement in transit can still raise the accepted amount of an ended hold. */
export function endedBelowClaim({ state, claimed, accepted }: HoldRecord): boolean {
  return state === 'done' && accepted < claimed
}

export function isHoldPurged(hold: HoldRecord, cutoff: PurgeCutoff | undefined): boolean {
  return cutoff !== undefined && !isOpen(hold) && hold.endedIndex < cutoff.index
}

/** Returns whether the contract is purged, provided that no hold in memory refers to it. */
export function isContractExpired(
  { offeredEpochMs, archivedHoldIndex = 0 }: ContractRecord,
  cutoff: PurgeCutoff | undefined,
): boolean {
  return (
    cutoff !== undefined &&
    offeredEpochMs < cutoff.contractsEpochMs &&
    archivedHoldIndex < cutoff.index
  )
}

/** Returns a credit hold unless it is purged. */
export function holdOf(view: View<LedgerTables>, sid: Sid): HoldRecord | undefined {
  const hold = view.get('ledgerHolds', sid)
  if (!hold || isOpen(hold)) return hold
  return isHoldPurged(hold, view.get('ledgerPurged', pairOf(hold))) ? undefined : hold
}

/** Returns the holds in memory that satisfy `has`, from an index if the view has indexes. */
export function holdsWhere(
  view: View<LedgerTables> & Partial<Pick<Draft<LedgerTables>, 'where'>>,
  has: (hold: HoldRecord) => boolean,
): HoldRecord[] {
  if (view.where) return view.where('ledgerHolds', has)
  return Array.from(view.entries('ledgerHolds'), ([, hold]) => hold).filter(has)
}
