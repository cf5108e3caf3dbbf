// Serializes and loads the complete state of a ledger. A snapshot commits to this text, so that a
// log can be replayed from it without its earlier entries. Normative, see docs/internals/ledger.md.
//
//     gridnode/v1/book
//     ["accounts","a.example>b.example",{"asked":"0",…}]      one record per line, canonical JSON
//
// Lines are sorted bytewise by table and key. The state hash is the RFC 6962 root over all lines,
// including the first, without their newlines; it can be computed one line at a time. Invariants:
// the same records yield the same text. `loadLedger` accepts only that text, and its records
// round-trip.

import * as v from 'valibot'
import { toHex } from '../../base/crypto.ts'
import { decode, encode, malformed, type Malformed } from '../../base/encoding.ts'
import { compareBytes, type Hash, type Sid } from '../../base/ids.ts'
import { append, emptyFrontier, root } from '../../base/merkle.ts'
import { ok, type Outcome } from '../../base/outcome.ts'
import { custom, list, shaped } from '../../base/shape.ts'
import type { View } from '../../base/tables.ts'
import { isContractExpired, isHoldPurged, pairOf } from './retention.ts'
import { codecs, nameOf, snapshotTables, type SnapshotTable } from './snapshot-records.ts'
import type { ContractRecord, HoldRecord, LedgerTables } from './tables.ts'

const header = 'gridnode/v1/book'
const lineBytesMax = 1024 * 1024
const byName = new Map(snapshotTables.map((table) => [nameOf(table), table]))

/** The tables that may have records outside of memory, in the order of the text. */
export const archivedLedgerTables = ['ledgerContracts', 'ledgerHolds'] as const

/** Merges the records in memory with those on disk into lines without newlines. */
export interface Book {
  /** Returns false for a record that is purged but not yet deleted. */
  has(record: LoadedRecord): boolean
  /** Yields the lines up to a record from disk. Such records must be added in the text's order. */
  add(record: LoadedRecord): Iterable<string>
  /** Yields the remaining lines. */
  end(): Iterable<string>
}

/**
 * Captures the records in memory. `usedOnDisk` has the contracts that are retained only for a hold
 * on disk, unless their `archivedHoldIndex` shows that.
 */
export function openBook(
  view: Pick<View<LedgerTables>, 'entries'>,
  usedOnDisk: Iterable<Sid> = [],
): Book {
  const cutoffs = new Map(view.entries('ledgerPurged'))
  const used = new Set<string>(usedOnDisk)
  const has = ({ table, key, value }: LoadedRecord): boolean => {
    if (table !== 'ledgerHolds' && table !== 'ledgerContracts') return true
    const cutoff = cutoffs.get(pairOf(value as HoldRecord | ContractRecord))
    return table === 'ledgerHolds'
      ? !isHoldPurged(value as HoldRecord, cutoff)
      : used.has(key) || !isContractExpired(value as ContractRecord, cutoff)
  }
  const resident = snapshotTables.flatMap((table) =>
    Array.from(view.entries(table), ([key, value]): LoadedRecord => ({ table, key, value })).sort(
      (a, b) => compareBytes(a.key, b.key),
    ),
  )
  for (const one of resident) {
    if (one.table === 'ledgerHolds' && has(one)) used.add((one.value as HoldRecord).contract)
  }
  let next = -1
  function* linesBefore(end?: LoadedRecord): Generator<string, undefined> {
    for (; next < resident.length; next++) {
      const one = resident[next]
      if (!one) yield header
      else if (end && !isBefore(one, end)) return
      else if (has(one)) yield lineOf(one)
    }
  }
  return {
    has,
    *add(record) {
      yield* linesBefore(record)
      if (has(record)) yield lineOf(record)
    },
    end: () => linesBefore(),
  }
}

function lineOf({ table, key, value }: LoadedRecord): string {
  return encode([nameOf(table), key, codecs[table].write(value as never)])
}

/** Yields the lines of the snapshot text of a ledger that is entirely in memory. */
export function ledgerLines(view: Pick<View<LedgerTables>, 'entries'>): Iterable<string> {
  return openBook(view).end()
}

export function ledgerText(view: Pick<View<LedgerTables>, 'entries'>): string {
  let content = ''
  for (const line of ledgerLines(view)) content += `${line}\n`
  return content
}

/** Returns the state hash that a snapshot of this ledger has. */
export function ledgerState(view: Pick<View<LedgerTables>, 'entries'>): Hash {
  return stateOf(ledgerLines(view))
}

/** Computes the state hash of snapshot lines. */
export function stateOf(lines: Iterable<string>): Hash {
  const hash = openStateHash()
  for (const line of lines) hash.add(line)
  return hash.state()
}

/** Computes a state hash one line at a time. */
export function openStateHash(): { add(line: string): void; state(): Hash } {
  let frontier = emptyFrontier
  return {
    add: (line) => void (frontier = append(frontier, Buffer.from(line)).frontier),
    state: () => toHex(root(frontier)) as Hash,
  }
}

export interface LoadedRecord {
  readonly table: SnapshotTable
  readonly key: string
  readonly value: LedgerTables[SnapshotTable]
}

export interface LoadedLedger {
  readonly state: Hash
  readonly records: readonly LoadedRecord[]
}

/** Parses the output of `ledgerText`. Rejects any other text, reporting the line number. */
export function loadLedger(content: string): Outcome<LoadedLedger, Malformed> {
  const reader = openLedgerReader()
  const records = reader.take(content)
  const state = reader.end()
  return state.ok ? ok({ state: state.value, records }) : state
}

/** Like `loadLedger`, for a text that arrives in pieces. */
export interface LedgerReader {
  /** Returns the records that the piece completes, or none after an error. */
  take(piece: string): LoadedRecord[]
  /** Returns the state hash, or the first error. */
  end(): Outcome<Hash, Malformed>
}

export function openLedgerReader(): LedgerReader {
  const hash = openStateHash()
  let [rest, error, lines, heads] = ['', '', 0, 0]
  let before: LoadedRecord | undefined
  const recordOf = (line: string): LoadedRecord[] => {
    if (error !== '') return []
    hash.add(line)
    if (++lines === 1) {
      if (line !== header) error = `the first line is not ${header}`
      return []
    }
    const read = readLine(line)
    if (!read.ok) error = `line ${lines}: ${read.refusal.detail}`
    else if (before && !isBefore(before, read.value)) {
      error = `line ${lines} is a duplicate or out of order`
    } else {
      before = read.value
      if (before.table === 'ledgerHead') heads++
      return [before]
    }
    return []
  }
  return {
    take(piece) {
      const complete = `${rest}${piece}`.split('\n')
      // A line that is cut here is still too long for `readLine`.
      rest = (complete.pop() ?? '').slice(0, lineBytesMax + 1)
      return complete.flatMap(recordOf)
    },
    end() {
      if (rest !== '' || lines === 0) return malformed('the text does not end in a newline')
      if (error !== '') return malformed(error)
      return heads === 1 ? ok(hash.state()) : malformed(`expected one head, got ${heads}`)
    },
  }
}

const lineShape = list(custom(v.unknown), { min: 3, max: 3 })

function readLine(line: string): Outcome<LoadedRecord, Malformed> {
  const value = decode(line, { bytesMax: lineBytesMax })
  if (!value.ok) return value
  const parts = shaped(lineShape, value.value)
  if (!parts.ok) return parts
  const [name, key, written] = parts.value
  const table = byName.get(String(name))
  if (!table || typeof key !== 'string') return malformed('expected a table, a key and a record')
  const read = shaped<LedgerTables[SnapshotTable]>(codecs[table].shape, written)
  return read.ok ? ok({ table, key, value: read.value }) : read
}

function isBefore(one: LoadedRecord, other: LoadedRecord): boolean {
  if (one.table === other.table) return compareBytes(one.key, other.key) < 0
  return snapshotTables.indexOf(one.table) < snapshotTables.indexOf(other.table)
}
