// Simulates a disk with synced batches in virtual time, and the store's startup checks. A batch is
// atomic. One that is in progress at a crash may be written fully, partly or not at all. Startup
// detects a partial batch by its length, as with a truncated write-ahead log, and discards it. The
// batch count is stored separately, and lags by at most one. Values are encoded as in the real
// store, so a value that cannot be stored fails here too.

import { attachArchive } from '../../../protocol/base/archive.ts'
import { pack, unpack } from '../../../protocol/base/record.ts'
import type { Tables, Write } from '../../../protocol/base/tables.ts'
import { coldTables } from '../../../protocol/machine/model/tables.ts'
import type { Random } from '../random.ts'
import type { VirtualTime } from '../virtual-time.ts'

export interface Disk {
  commit(writes: readonly Write[], done: (failure?: Error) => void): void
  /** Stops the machine. A batch in progress may or may not be written. */
  crash(): void
  /** Makes the next commit fail, although it may still be written. */
  failNext(): void
  /** Writes immediately, before any process runs. */
  install(writes: readonly Write[]): void
  /** Returns the tables that a process loads at startup, which excludes the cold tables. */
  load(): Tables
  has(table: string, key: string): boolean
  get(table: string, key: string): unknown
  /** Returns the records of a table by key. Cold tables are included. */
  records(table: string): ReadonlyMap<string, string>
  /** Returns a copy of the current content. */
  copy(): DiskCopy
  /** Corrupts a record, so that the store's checks refuse to start. */
  rot(): void
  /** The fault that the store's checks detect. */
  damage(): string | undefined
  /** Replaces the whole content. No process may be running. */
  putBack(copy: DiskCopy): void
}

export type DiskCopy = ReadonlyMap<string, ReadonlyMap<string, string>>

/** An entry without a text deletes the record. */
interface Packed {
  readonly table: string
  readonly key: string
  readonly text?: string
}

interface Batch {
  readonly writes: readonly Packed[]
  readonly callOff: () => void
}

/** The batch at the end of the log, with its expected number of records. */
interface Tail {
  readonly sequence: number
  readonly length: number
  readonly writes: readonly Packed[]
}

export interface DiskOptions {
  readonly time: VirtualTime
  readonly random: Random
  readonly commitMsMax: number
  /** Decides whether and where a batch in progress is torn at a crash. */
  readonly tearing: Random
  /** The probability, in thousandths. */
  readonly torn: () => number
}

export function openDisk({ time, random, commitMsMax, tearing, torn }: DiskOptions): Disk {
  let tail: Tail | undefined
  let [sequence, counted] = [0, 0]
  const tables = new Map<string, Map<string, string>>()
  let underWay: Batch | undefined
  let failing = false
  let damaged: string | undefined

  const recordsOf = (table: string): Map<string, string> => {
    let records = tables.get(table)
    if (!records) tables.set(table, (records = new Map()))
    return records
  }
  const apply = (writes: readonly Packed[]): void => {
    for (const { table, key, text } of writes) {
      if (text === undefined) recordsOf(table).delete(key)
      else recordsOf(table).set(key, text)
    }
  }

  /** As in the store, an incomplete batch is discarded. */
  const settle = (): void => {
    if (tail?.writes.length === tail?.length) {
      apply(tail?.writes ?? [])
      sequence = tail?.sequence ?? sequence
    }
    tail = undefined
  }

  const packed = (writes: readonly Write[]): Packed[] =>
    writes.map(({ table, key, value }) =>
      value === undefined ? { table, key } : { table, key, text: pack(value) },
    )

  return {
    commit(writes, done) {
      if (underWay) throw new Error('one commit at a time')
      const callOff = time.after(random.between(0, commitMsMax), () => {
        const batch = underWay!
        underWay = undefined
        const failed = failing
        failing = false
        if (!failed || random.bernoulli(500)) {
          apply(batch.writes)
          sequence++
        }
        if (!failed) counted = sequence
        done(failed ? new Error('the disk is full') : undefined)
      })
      underWay = { writes: packed(writes), callOff }
    },
    crash() {
      if (underWay) {
        const { writes, callOff } = underWay
        const arrives = random.bernoulli(500)
        const cut = tearing.bernoulli(torn()) ? tearing.int(writes.length) : undefined
        const there = cut !== undefined ? writes.slice(0, cut) : arrives ? writes : []
        tail = { sequence: sequence + 1, length: writes.length, writes: there }
        callOff()
      }
      underWay = undefined
    },
    install(writes) {
      settle()
      apply(packed(writes))
    },
    failNext() {
      failing = true
    },
    load() {
      settle()
      const loaded: Tables = new Map()
      for (const [table, records] of tables) {
        if (table === 'archive' || coldTables.has(table)) continue
        loaded.set(table, new Map([...records].map(([key, text]) => [key, unpack(text)])))
      }
      attachArchive(loaded, (key) => {
        const text = tables.get('archive')?.get(key)
        return text === undefined ? undefined : unpack(text)
      })
      return loaded
    },
    has: (table, key) => tables.get(table)?.has(key) === true,
    get(table, key) {
      const text = tables.get(table)?.get(key)
      return text === undefined ? undefined : unpack(text)
    },
    records: recordsOf,
    copy: () => new Map([...tables].map(([table, records]) => [table, new Map(records)])),
    rot() {
      const full = [...tables].filter(([, records]) => records.size > 0)
      if (full.length === 0) return
      const [table, records] = random.pick(full)
      const key = random.pick([...records.keys()])
      const text = records.get(key)!
      records.set(key, text.slice(0, random.int(text.length)))
      damaged = `${table} ${key} is not what was written`
    },
    damage() {
      settle()
      return (
        damaged ??
        (sequence < counted ? `it has ${sequence} batches, ${counted} were counted` : undefined)
      )
    },
    putBack(copy) {
      damaged = undefined
      tail = undefined
      sequence = counted
      tables.clear()
      for (const [table, records] of copy) tables.set(table, new Map(records))
    },
  }
}
