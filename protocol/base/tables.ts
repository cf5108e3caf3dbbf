// Stores all state as keyed records in named tables. A step reads through a `View`. Its writes are
// collected in a `Draft`, and are applied and persisted only if the entire step succeeds.
//
// Invariants: values are immutable (an update writes a new value under the same key). A cold table
// is persisted but never cached in memory, so the state machine must not read it.

import { itself, keysUpTo, noteChange } from './earliest.ts'
import { noteMember, subset } from './subset.ts'

/** Reads and writes of keyed records; `T` maps each table's name to the type of its records. */
export interface View<T> {
  get<K extends keyof T & string>(table: K, key: string): T[K] | undefined
  put<K extends keyof T & string>(table: K, key: string, value: T[K]): void
  remove<K extends keyof T & string>(table: K, key: string): void
  /** Returns the records in unspecified order; sort them if the order matters. */
  entries<K extends keyof T & string>(table: K): Iterable<readonly [string, T[K]]>
}

/** A pending write. An undefined `value` deletes the record. */
export interface Write {
  readonly table: string
  readonly key: string
  readonly value: unknown
}

/** All records in memory, a map for each table. */
export type Tables = Map<string, Map<string, unknown>>

export interface Draft<T> extends View<T> {
  /**
   * Returns the keys and numbers of the records up to `max`, without a full scan; see earliest.ts.
   * `numberOf` is required if the records are not numbers.
   */
  upTo<K extends keyof T & string>(
    table: K,
    max: number,
    numberOf?: (record: T[K]) => number,
  ): [string, number][]
  /** Returns the records that satisfy `has`, without a full scan; see subset.ts. */
  where<K extends keyof T & string>(table: K, has: (record: T[K]) => boolean): T[K][]
  /** Counts the records that satisfy `has`. */
  countWhere<K extends keyof T & string>(table: K, has: (record: T[K]) => boolean): number
  /** Returns the pending changes, table by table, each key once, in order of first write. */
  writes(): Write[]
}

/** Creates an overlay over `tables`. Reads see the draft's writes; `tables` is not modified. */
export function draft<T>(tables: Tables): Draft<T> {
  const changed = new Map<string, Map<string, unknown>>()
  const overlay = (table: string): Map<string, unknown> => {
    let found = changed.get(table)
    if (!found) changed.set(table, (found = new Map<string, unknown>()))
    return found
  }
  function* entries(table: string): Iterable<readonly [string, unknown]> {
    const own = changed.get(table)
    for (const [key, value] of tables.get(table) ?? []) {
      if (!own?.has(key)) yield [key, value]
    }
    for (const [key, value] of own ?? []) {
      if (value !== undefined) yield [key, value]
    }
  }
  return {
    get(table, key) {
      const own = changed.get(table)
      if (own?.has(key)) return own.get(key) as never
      return tables.get(table)?.get(key) as never
    },
    put(table, key, value) {
      overlay(table).set(key, value)
    },
    remove(table, key) {
      overlay(table).set(key, undefined)
    },
    entries: entries as never,
    upTo(table, max, numberOf = itself as never) {
      const records = tables.get(table) ?? new Map<string, unknown>()
      const own = changed.get(table)
      const found: [string, number][] = []
      for (const key of keysUpTo(records, max, numberOf)) {
        if (!own?.has(key)) found.push([key, numberOf(records.get(key) as never)])
      }
      for (const [key, record] of own ?? []) {
        const value = record === undefined ? Infinity : numberOf(record as never)
        if (value <= max) found.push([key, value])
      }
      return found
    },
    where(table, has) {
      const records = tables.get(table) ?? new Map<string, unknown>()
      const own = changed.get(table)
      const found: unknown[] = []
      for (const key of subset(records, has)) if (!own?.has(key)) found.push(records.get(key))
      for (const [, record] of own ?? []) {
        if (record !== undefined && has(record as never)) found.push(record)
      }
      return found as never
    },
    countWhere(table, has) {
      const keys = subset(tables.get(table) ?? new Map<string, unknown>(), has)
      let count = keys.size
      for (const [key, record] of changed.get(table) ?? []) {
        count += Number(record !== undefined && has(record as never)) - Number(keys.has(key))
      }
      return count
    },
    writes() {
      const all: Write[] = []
      for (const [table, records] of changed) {
        for (const [key, value] of records) all.push({ table, key, value })
      }
      return all
    },
  }
}

interface Pending {
  readonly value: unknown
  readonly write: () => void
}

/** Creates an overlay for atomic writes, which reach `view` only when the caller commits them. */
export function tentative<T>(view: View<T>): { readonly view: View<T>; readonly keep: () => void } {
  const written = new Map<string, Map<string, Pending>>()
  const own = (table: string): Map<string, Pending> => {
    let found = written.get(table)
    if (!found) written.set(table, (found = new Map<string, Pending>()))
    return found
  }
  return {
    view: {
      get(table, key) {
        const mine = written.get(table)?.get(key)
        return mine ? (mine.value as never) : view.get(table, key)
      },
      put(table, key, value) {
        own(table).set(key, { value, write: () => view.put(table, key, value) })
      },
      remove(table, key) {
        own(table).set(key, { value: undefined, write: () => view.remove(table, key) })
      },
      *entries(table) {
        const mine = written.get(table)
        for (const row of view.entries(table)) if (!mine?.has(row[0])) yield row
        for (const [key, { value }] of mine ?? []) {
          if (value !== undefined) yield [key, value as never] as const
        }
      },
    },
    keep() {
      for (const records of written.values()) for (const { write } of records.values()) write()
    },
  }
}

/** Applies `writes` to `tables` in place, skipping `cold` tables. */
export function applyWrites(
  tables: Tables,
  writes: readonly Write[],
  cold: ReadonlySet<string>,
): void {
  for (const { table, key, value } of writes) {
    if (cold.has(table)) continue
    let records = tables.get(table)
    if (!records) tables.set(table, (records = new Map<string, unknown>()))
    if (value === undefined) records.delete(key)
    else records.set(key, value)
    noteChange(records, key, value)
    noteMember(records, key, value)
  }
}
