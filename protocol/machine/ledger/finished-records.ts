// Archives a ledger's finished contracts and credit holds, and deletes them from the archive after
// a reconciliation has purged them (rules/ledger/retention.ts).
//
// Invariant: these holds are always resident, so `entries` and the indexes find them: all open
// holds, all that ended below their claim and are not purged, and each pair's newest 1,000 others
// since it last reconciled. Any other hold, and any contract, may be archived and needs `get`.

import type { SiteName } from '../../base/ids.ts'
import {
  endedBelowClaim,
  isContractExpired,
  isHoldPurged,
  isOpen,
  pairOf,
} from '../../rules/ledger/retention.ts'
import { pairKey, type ContractRecord, type HoldRecord } from '../../rules/ledger/tables.ts'
import type { Turn } from '../model/turn.ts'
import { archivePage, hasPages, residentMin, takeExpired } from './archive-queues.ts'

const contractOf = ({ contract }: HoldRecord): string => contract
const openContractOf = (hold: HoldRecord): string | undefined =>
  isOpen(hold) ? hold.contract : undefined
const endedPairOf = (hold: HoldRecord): string | undefined =>
  isOpen(hold) ? undefined : pairOf(hold)
const finishedPairOf = (hold: HoldRecord): string | undefined =>
  endedBelowClaim(hold) ? undefined : endedPairOf(hold)

/** Returns whether more than `count` holds with the peer have ended and wait for a reconciliation. */
export function hasEndedHolds({ view, self }: Turn, peer: SiteName, count: number): boolean {
  const pair = pairKey(self.site, peer)
  return (
    view.countHaving('ledgerHolds', endedPairOf, pair) > count || hasPages(view, `holds/${pair}`)
  )
}

/** Returns whether this step has left records to archive or to delete from the archive. */
export function hasFinishedRecords(turn: Turn): boolean {
  const { view } = turn
  const pairs = new Set(view.changes('ledgerHolds').map(([, , hold]) => hold && endedPairOf(hold)))
  if (pairs.size === 0 && view.changes('ledgerHead').length === 0) return false
  const isPurging = ([pair]: readonly [string, ...unknown[]]): boolean =>
    hasPages(view, `holds/${pair}`) || hasPages(view, `contracts/${pair}`)
  return (
    hasExcessContracts(turn) ||
    [...pairs].some((pair) => pair !== undefined && hasExcessHolds(turn, pair)) ||
    view.changes('ledgerPurged').some(isPurging)
  )
}

/** Archives or deletes one batch. Returns false if there was nothing to do. */
export function archiveFinishedRecords(turn: Turn): boolean {
  const { view, self } = turn
  for (const [site] of view.entries('ledgerMembers')) {
    const pair = pairKey(self.site, site as SiteName)
    if (archiveHolds(turn, pair) || purgeHolds(turn, pair) || purgeContracts(turn, pair))
      return true
  }
  return archiveContracts(turn)
}

function hasExcessHolds(turn: Turn, pair: string): boolean {
  return turn.view.countHaving('ledgerHolds', finishedPairOf, pair) >= 2 * residentMin(turn)
}

/** Each open hold keeps at most one contract resident. */
function hasExcessContracts(turn: Turn): boolean {
  const contracts = turn.view.count('ledgerContracts')
  const max = 2 * residentMin(turn)
  return contracts >= max && contracts - turn.view.countWhere('ledgerHolds', isOpen) >= max
}

function archiveHolds(turn: Turn, pair: string): boolean {
  const { view } = turn
  if (!hasExcessHolds(turn, pair)) return false
  const holds = view
    .having('ledgerHolds', finishedPairOf, pair)
    .map(([, hold]) => hold)
    .sort((a, b) => a.endedIndex - b.endedIndex)
    .slice(0, residentMin(turn))
  for (const { contract: sid, endedIndex } of holds) {
    const contract = view.get('ledgerContracts', sid)
    if (!contract || (contract.archivedHoldIndex ?? 0) >= endedIndex) continue
    view.put('ledgerContracts', sid, { ...contract, archivedHoldIndex: endedIndex })
  }
  const page = { keys: holds.map(({ sid }) => sid), newest: holds.at(-1)?.endedIndex ?? 0 }
  archivePage(view, { table: 'ledgerHolds', queue: `holds/${pair}` }, page)
  return true
}

function archiveContracts(turn: Turn): boolean {
  const { view } = turn
  if (!hasExcessContracts(turn)) return false
  const idle: ContractRecord[] = []
  for (const [sid, contract] of view.entries('ledgerContracts')) {
    if (view.countHaving('ledgerHolds', openContractOf, sid) === 0) idle.push(contract)
    // Bounds the step, however many contracts are in memory.
    if (idle.length === 4 * residentMin(turn)) break
  }
  const oldest = idle.sort((a, b) => a.index - b.index).slice(0, residentMin(turn))
  for (const [pair, contracts] of Map.groupBy(oldest, pairOf)) {
    // An expired contract that a hold retains must wait for the next reconciliation.
    const earliest = view.get('ledgerPurged', pair)?.contractsEpochMs ?? 0
    const newest = Math.max(earliest, ...contracts.map(({ offeredEpochMs }) => offeredEpochMs))
    const page = { keys: contracts.map(({ sid }) => sid), newest }
    archivePage(view, { table: 'ledgerContracts', queue: `contracts/${pair}` }, page)
  }
  return oldest.length > 0
}

function purgeHolds({ view }: Turn, pair: string): boolean {
  const cutoff = view.get('ledgerPurged', pair)
  const sids = cutoff && takeExpired(view, `holds/${pair}`, cutoff.index)
  for (const sid of sids ?? []) {
    const hold = view.get('ledgerHolds', sid)
    if (hold && isHoldPurged(hold, cutoff)) view.remove('ledgerHolds', sid)
  }
  return sids !== undefined
}

function purgeContracts({ view }: Turn, pair: string): boolean {
  const cutoff = view.get('ledgerPurged', pair)
  const sids = cutoff && takeExpired(view, `contracts/${pair}`, cutoff.contractsEpochMs)
  for (const sid of sids ?? []) {
    const contract = view.get('ledgerContracts', sid)
    if (!contract) continue
    const isUsed = view.countHaving('ledgerHolds', contractOf, sid) > 0
    if (!isUsed && isContractExpired(contract, cutoff)) view.remove('ledgerContracts', sid)
    // It has left its page, so it becomes resident again.
    else view.put('ledgerContracts', sid, contract)
  }
  return sids !== undefined
}
