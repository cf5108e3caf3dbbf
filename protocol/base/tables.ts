// Stores all state as keyed records in named tables. A step reads through a `View`. Its writes are
// collected in a `Draft`, and are applied and persisted only if the entire step succeeds.
//
// Invariants: values are immutable (an update writes a new value under the same key). A cold table
// is persisted but never cached in memory, so the state machine must not read it. An
// archived record (archive.ts) is found by `get` only, and is resident again once it is written.

import { archiveKey, lookUp, mayBeArchived, writeArchive, type ArchivedTable } from './archive.ts'
import { itself, keysUpTo, noteChange } from './earliest.ts'
import { group, noteMember, subset } from './subset.ts'

/** Reads and writes of keyed records; `T` maps each table's name to the type of its records. */
export interface View<T> {
  get<K extends keyof T & string>(table: K, key: string): T[K] | undefined
  put<K extends keyof T & string>(table: K, key: string, value: T[K]): void
  remove<K extends keyof T & string>(table: K, key: string): void
  /** Returns the resident records in unspecified order; sort them if the order matters. */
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
  /** Counts the resident records. */
  count(table: keyof T & string): number
  /** Counts the records that satisfy `has`. */
  countWhere<K extends keyof T & string>(table: K, has: (record: T[K]) => boolean): number
  /** Returns the keys and records of the group `name`, without a full scan; see subset.ts. */
  having<K extends keyof T & string>(
    table: K,
    groupOf: (record: T[K]) => string | undefined,
    name: string,
  ): (readonly [string, T[K]])[]
  /** Counts the records of the group `name`. */
  countHaving<K extends keyof T & string>(
    table: K,
    groupOf: (record: T[K]) => string | undefined,
    name: string,
  ): number
  /** Moves a resident record, if it exists, to the archive. For `owner`, see `ArchivedTable`. */
  archive(table: keyof T & string, key: string, owner?: keyof T & string): void
  /** Returns the records of a table that the draft has written, with their previous values. */
  changes<K extends keyof T & string>(
    table: K,
  ): (readonly [key: string, before: T[K] | undefined, after: T[K] | undefined])[]
  /** Returns the keys of a table's records that the draft has put and that are resident. */
  keysPut(table: keyof T & string): string[]
  /** Returns a record as it was before the draft. */
  before<K extends keyof T & string>(table: K, key: string): T[K] | undefined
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
  const get = (table: string, key: string): unknown => {
    const own = changed.get(table)
    if (!own?.has(key)) return lookUp(tables, table, key)
    return own.get(key) ?? changed.get('archive')?.get(archiveKey(table, key))
  }
  const isResident = (table: string, key: string): boolean => {
    const own = changed.get(table)
    return own?.has(key) ? own.get(key) !== undefined : tables.get(table)?.has(key) === true
  }
  const countArchived = (table: string, by: 1 | -1, owner?: string): void => {
    const known = get('archivedTables', table) as ArchivedTable | undefined
    const records = (known?.records ?? 0) + by
    const next = { ...known, ...(owner !== undefined && { owner }), records }
    overlay('archivedTables').set(table, records === 0 ? undefined : next)
  }
  const write = (table: string, key: string, value: unknown): void => {
    const isSuspect = changed.has('archive') || mayBeArchived(tables, table, key)
    if (isSuspect && !isResident(table, key) && get(table, key) !== undefined) {
      overlay('archive').set(archiveKey(table, key), undefined)
      countArchived(table, -1)
    }
    overlay(table).set(key, value)
  }
  return {
    get: get as never,
    put: write,
    remove: (table, key) => write(table, key, undefined),
    archive(table, key, owner) {
      if (!isResident(table, key)) return
      overlay('archive').set(archiveKey(table, key), get(table, key))
      overlay(table).set(key, undefined)
      countArchived(table, 1, owner)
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
    count(table) {
      const records = tables.get(table)
      let count = records?.size ?? 0
      for (const [key, record] of changed.get(table) ?? []) {
        count += Number(record !== undefined) - Number(records?.has(key) === true)
      }
      return count
    },
    countWhere(table, has) {
      const keys = subset(tables.get(table) ?? new Map<string, unknown>(), has)
      let count = keys.size
      for (const [key, record] of changed.get(table) ?? []) {
        count += Number(record !== undefined && has(record as never)) - Number(keys.has(key))
      }
      return count
    },
    having(table, groupOf, name) {
      const records = tables.get(table) ?? new Map<string, unknown>()
      const own = changed.get(table)
      const found: (readonly [string, unknown])[] = []
      for (const key of group(records, groupOf, name)) {
        if (!own?.has(key)) found.push([key, records.get(key)])
      }
      for (const [key, record] of own ?? []) {
        if (record !== undefined && groupOf(record as never) === name) found.push([key, record])
      }
      return found as never
    },
    countHaving(table, groupOf, name) {
      const keys = group(tables.get(table) ?? new Map<string, unknown>(), groupOf, name)
      let count = keys.size
      for (const [key, record] of changed.get(table) ?? []) {
        const isMember = record !== undefined && groupOf(record as never) === name
        count += Number(isMember) - Number(keys.has(key))
      }
      return count
    },
    changes(table) {
      const own = changed.get(table)
      if (!own) return []
      return Array.from(own, ([key, after]) => [key, lookUp(tables, table, key), after]) as never
    },
    keysPut(table) {
      const keys: string[] = []
      for (const [key, record] of changed.get(table) ?? []) if (record !== undefined) keys.push(key)
      return keys
    },
    before: (table, key) => lookUp(tables, table, key) as never,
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
    if (table === 'archive') {
      writeArchive(tables, key, value)
      continue
    }
    let records = tables.get(table)
    if (!records) tables.set(table, (records = new Map<string, unknown>()))
    const before = records.get(key)
    if (value === undefined) records.delete(key)
    else records.set(key, value)
    noteChange(records, key, value)
    noteMember(records, key, before, value)
  }
}
