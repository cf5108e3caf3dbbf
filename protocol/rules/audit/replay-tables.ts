// The ledger tables that a replay writes to. The caller chooses where records are stored, so that
// those of finished credit holds need not stay in memory.

import type { Hash, SiteName } from '../../base/ids.ts'
import type { TreeNode } from '../../base/merkle.ts'
import type { View } from '../../base/tables.ts'
import { ledgerState, type LoadedLedger } from '../ledger/snapshot.ts'
import {
  coldLedgerTables,
  pairKey,
  type ContractRecord,
  type HoldRecord,
  type LedgerTables,
} from '../ledger/tables.ts'

/** The records of one table, such as a Map. */
export interface Records {
  get(key: string): unknown
  set(key: string, value: unknown): unknown
  delete(key: string): unknown
  /** Returns the live records. */
  entries(): Iterable<readonly [string, unknown]>
  /** All records, the dead ones included. */
  all?(): Iterable<readonly [string, unknown]>
}

export interface TableOptions {
  /** Called with each node that the tree completes. */
  readonly onNode?: (node: TreeNode) => void
  /**
   * Provides the storage for a table; the default is a Map. `isDead` identifies records that later
   * entries may still refer to, but that no longer affect any sum. They need not stay in memory.
   */
  readonly recordsOf?: (table: string, isDead: ((value: unknown) => boolean) | undefined) => Records
  /** A snapshot to replay from, instead of from the first entry. */
  readonly from?: LoadedLedger
}

export interface ReplayTables {
  readonly view: View<LedgerTables>
  /**
   * Purges, after a reconciliation, the pair's credit holds that ended before the entry `before`,
   * and older contracts that have no remaining hold.
   */
  purgeBefore(pair: { readonly from: SiteName; readonly to: SiteName }, before: PurgeCutoff): void
  /** Returns the state hash that a snapshot of this ledger would have. */
  state(): Hash
}

interface PurgeCutoff {
  readonly index: number
  readonly contractsEpochMs: number
}

/** Opens ledger tables that store neither the entries nor the Merkle tree. */
export function openReplayTables({
  onNode,
  recordsOf = () => new Map(),
  from,
}: TableOptions): ReplayTables {
  const tables = new Map<string, Records>()
  const cutoffs = new Map<string, PurgeCutoff>()
  const table = (name: string): Records => {
    let records = tables.get(name)
    if (!records) tables.set(name, (records = recordsOf(name, isDeadIn[name])))
    return records
  }
  // The rules purge records one by one, but cannot see dead ones, so those are filtered here.
  const isPurged = ({ endedIndex, home, host }: HoldRecord): boolean =>
    endedIndex > 0 && endedIndex < (cutoffs.get(pairKey(home, host))?.index ?? 0)
  const view: View<LedgerTables> = {
    get(name, key) {
      const value = tables.get(name)?.get(key)
      const isHidden =
        name === 'ledgerHolds' &&
        cutoffs.size > 0 &&
        value !== undefined &&
        isPurged(value as HoldRecord)
      return (isHidden ? undefined : value) as never
    },
    put(name, key, value) {
      if (!coldLedgerTables.has(name)) table(name).set(key, value)
      else if (name === 'ledgerNodes') onNode?.(nodeOf(key, value as Uint8Array))
    },
    remove: (name, key) => void tables.get(name)?.delete(key),
    entries: (name) => table(name).entries() as never,
  }
  const allOf = (name: string): Iterable<readonly [string, unknown]> => {
    const records = table(name)
    return records.all?.() ?? records.entries()
  }
  for (const { table: name, key, value } of from?.records ?? []) table(name).set(key, value)
  return {
    view,
    purgeBefore({ from: one, to: other }, before) {
      const key = pairKey(one, other)
      const last = cutoffs.get(key)
      cutoffs.set(key, {
        index: Math.max(before.index, last?.index ?? 0),
        contractsEpochMs: Math.max(before.contractsEpochMs, last?.contractsEpochMs ?? 0),
      })
    },
    state() {
      const holds = Array.from(allOf('ledgerHolds')) as [string, HoldRecord][]
      const retained = holds.filter(([, hold]) => !isPurged(hold))
      const used = new Set(retained.map(([, { contract }]) => contract))
      const contracts = (Array.from(allOf('ledgerContracts')) as [string, ContractRecord][]).filter(
        ([, { sid, home, host, offeredEpochMs }]) =>
          used.has(sid) ||
          offeredEpochMs >= (cutoffs.get(pairKey(home, host))?.contractsEpochMs ?? 0),
      )
      return ledgerState({
        entries: (name) =>
          (name === 'ledgerHolds'
            ? retained
            : name === 'ledgerContracts'
              ? contracts
              : table(name).entries()) as never,
      })
    },
  }
}

const isDeadIn: Readonly<Record<string, (value: unknown) => boolean>> = {
  ledgerHolds: (value) => isEnded(value as HoldRecord),
  // No statement marks the end of a contract, and only its holds refer to it. A purged contract is
  // too old for a new hold.
  ledgerContracts: () => true,
}

function nodeOf(key: string, hash: Uint8Array): TreeNode {
  const slash = key.indexOf('/')
  return { level: Number(key.slice(0, slash)), index: Number(key.slice(slash + 1)), hash }
}

export function isEnded({ endedIndex }: HoldRecord): boolean {
  return endedIndex > 0
}
