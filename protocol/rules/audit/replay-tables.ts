// The ledger tables that a replay writes to. The caller chooses where records are stored, so that
// those of finished credit holds need not stay in memory.

import type { Hash, Sid } from '../../base/ids.ts'
import type { TreeNode } from '../../base/merkle.ts'
import type { View } from '../../base/tables.ts'
import { isContractExpired, isHoldPurged, isOpen, pairOf } from '../ledger/retention.ts'
import {
  archivedLedgerTables,
  openBook,
  openStateHash,
  type LoadedLedger,
  type LoadedRecord,
} from '../ledger/snapshot.ts'
import {
  coldLedgerTables,
  ledgerHead,
  type HoldRecord,
  type LedgerTables,
} from '../ledger/tables.ts'

/** The records of one table, such as a Map. */
export interface Records {
  get(key: string): unknown
  set(key: string, value: unknown): unknown
  delete(key: string): unknown
  /** The number of live records. */
  readonly size: number
  /** Returns the live records. */
  entries(): Iterable<readonly [string, unknown]>
  /**
   * Yields the dead records that satisfy `retains`, in byte order of their keys, and undefined for each
   * other one, which is deleted. Absent if `entries` returns all records.
   */
  dead?(
    retains: (key: string, value: unknown) => boolean,
  ): Iterable<readonly [string, unknown] | undefined>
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
  /** Returns the state hash that a snapshot of this ledger would have. */
  state(): Hash
  /** Computes the result of `state` in advance, one record per iteration. */
  hashState(): Iterable<undefined>
  /** Adds a record of the snapshot that `from` omits. */
  load(record: LoadedRecord): void
}

/** Opens ledger tables that store neither the entries nor the Merkle tree. */
export function openReplayTables({
  onNode,
  recordsOf = () => new Map(),
  from,
}: TableOptions): ReplayTables {
  const tables = new Map<string, Records>()
  const table = (name: string): Records => {
    let records = tables.get(name)
    if (!records) tables.set(name, (records = recordsOf(name, isDeadIn[name])))
    return records
  }
  const view: View<LedgerTables> = {
    get: (name, key) => tables.get(name)?.get(key) as never,
    put(name, key, value) {
      if (!coldLedgerTables.has(name)) table(name).set(key, value)
      else if (name === 'ledgerNodes') onNode?.(nodeOf(key, value as Uint8Array))
    },
    remove: (name, key) => void tables.get(name)?.delete(key),
    entries: (name) => table(name).entries() as never,
  }
  /** Returns the expired contracts of the dead holds that are not purged yet. */
  function* usedByDeadHolds(): Generator<undefined, Set<Sid>> {
    const used = new Set<Sid>()
    const cutoffOf = (hold: HoldRecord) => view.get('ledgerPurged', pairOf(hold))
    const retains = (_: string, hold: unknown): boolean =>
      !isHoldPurged(hold as HoldRecord, cutoffOf(hold as HoldRecord))
    for (const row of table('ledgerHolds').dead?.(retains) ?? []) {
      yield
      const hold = row?.[1] as HoldRecord | undefined
      const cutoff = hold && cutoffOf(hold)
      const contract = cutoff && view.get('ledgerContracts', hold.contract)
      if (contract && isContractExpired(contract, cutoff)) used.add(contract.sid)
    }
    return used
  }
  let hashed = { size: -1, state: '' as Hash }
  function* hashState(): Generator<undefined, undefined> {
    const size = ledgerHead(view)?.frontier.size ?? 0
    if (hashed.size === size) return
    const [book, hash] = [openBook(view, yield* usedByDeadHolds()), openStateHash()]
    for (const name of archivedLedgerTables) {
      const recordOf = (key: string, value: unknown) =>
        ({ table: name, key, value }) as LoadedRecord
      for (const row of table(name).dead?.((key, value) => book.has(recordOf(key, value))) ?? []) {
        for (const line of row ? book.add(recordOf(...row)) : []) hash.add(line)
        yield
      }
    }
    for (const line of book.end()) hash.add(line)
    hashed = { size, state: hash.state() }
  }
  const load = ({ table: name, key, value }: LoadedRecord): void => void table(name).set(key, value)
  for (const record of from?.records ?? []) load(record)
  return {
    view,
    load,
    hashState,
    state() {
      for (const _ of hashState());
      return hashed.state
    },
  }
}

const isDeadIn: Readonly<Record<string, (value: unknown) => boolean>> = {
  ledgerHolds: (value) => !isOpen(value as HoldRecord),
  // No statement marks the end of a contract, and only its holds refer to it. A purged contract is
  // too old for a new hold.
  ledgerContracts: () => true,
}

function nodeOf(key: string, hash: Uint8Array): TreeNode {
  const slash = key.indexOf('/')
  return { level: Number(key.slice(0, slash)), index: Number(key.slice(slash + 1)), hash }
}
