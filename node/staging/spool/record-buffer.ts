// Buffers the chunk store's records in front of the site's database. Changes join the next commit of
// the state machine, so they need no sync of their own, and no durable step depends on a chunk or an
// owner that a crash can lose.
//
// Invariants: a record stays in memory while a call uses it or its latest change is not durable, so
// the database is read only for records of which it has the latest value. The changes of one
// synchronous `work` are committed atomically.

import { assert } from '../../../protocol/base/assert.ts'
import type { Write } from '../../../protocol/base/tables.ts'
import type { SpoolTables } from '../../../protocol/machine/model/spool-records.ts'
import { clock } from '../../system/clock.ts'

export interface SpoolDatabase {
  commit(writes: readonly Write[]): Promise<void>
  get(table: string, key: string): Promise<unknown>
  range(table: string, from: string, to: string): AsyncIterable<readonly [string, unknown]>
}

type Table = keyof SpoolTables

export interface RecordBuffer {
  read<K extends Table>(table: K, key: string): Promise<SpoolTables[K] | undefined>
  /** Loads these records and runs `work`, which must be synchronous and may `get` them. */
  update<T>(table: Table, keys: readonly string[], work: () => T): Promise<T>
  get<K extends Table>(table: K, key: string): SpoolTables[K] | undefined
  /** Undefined deletes the record. It need not be loaded. */
  set<K extends Table>(table: K, key: string, value: SpoolTables[K] | undefined): void
  /** Keys with from ≤ key < to. They reflect all earlier changes. */
  keys(table: Table, from: string, to: string): AsyncIterable<string>
  /** Commits the pending changes together with `writes`. */
  commit(writes: readonly Write[]): Promise<void>
  /** Resolves when all earlier changes are durable. */
  flush(): Promise<void>
}

interface Entry {
  readonly id: string
  readonly table: Table
  readonly key: string
  value: unknown
  loading: Promise<void> | undefined
  /** Number of calls and commits that need the entry. */
  uses: number
}

const flushMs = 1_000
/** Limits how long a commit of the state machine is delayed by the changes that join it. */
const changedBytesMax = 1024 * 1024
/** An estimate for a key with a small value, or for a hash in a list. */
const itemBytes = 128
const idleMax = 2_048

export function openRecordBuffer(database: SpoolDatabase): RecordBuffer {
  const entries = new Map<string, Entry>()
  const idle = new Set<Entry>()
  let changed = new Set<Entry>()
  let changedBytes = 0
  let committed = Promise.resolve()
  let timer: { stop(): void } | undefined

  const use = (table: Table, key: string): Entry => {
    const id = `${table}/${key}`
    let entry = entries.get(id)
    if (!entry) {
      entry = { id, table, key, value: unloaded, loading: undefined, uses: 0 }
      entries.set(id, entry)
    }
    if (entry.uses++ === 0) idle.delete(entry)
    return entry
  }
  const unuse = (entry: Entry): void => {
    if (--entry.uses > 0) return
    idle.add(entry)
    if (idle.size <= idleMax) return
    for (const { id } of idle) entries.delete(id)
    idle.clear()
  }
  const load = (entry: Entry): Promise<void> =>
    (entry.loading ??= database
      .get(entry.table, entry.key)
      .then((value) => {
        if (entry.value === unloaded) entry.value = value
      })
      .finally(() => (entry.loading = undefined)))

  const commit = (writes: readonly Write[]): Promise<void> => {
    if (changed.size === 0) return database.commit(writes)
    const taken = [...changed]
    ;[changed, changedBytes] = [new Set(), 0]
    timer?.stop()
    timer = undefined
    const own: Write[] = taken.map(({ table, key, value }) => ({ table, key, value }))
    committed = database.commit([...own, ...writes]).then(() => taken.forEach(unuse))
    return committed
  }
  const flush = (): Promise<void> => (changed.size > 0 ? commit([]) : committed)

  return {
    async read<K extends Table>(table: K, key: string) {
      const entry = use(table, key)
      try {
        if (entry.value === unloaded) await load(entry)
        return entry.value as SpoolTables[K] | undefined
      } finally {
        unuse(entry)
      }
    },
    async update(table, keys, work) {
      const used = keys.map((key) => use(table, key))
      try {
        const absent = used.filter(({ value }) => value === unloaded)
        if (absent.length > 0) await Promise.all(absent.map(load))
        if (changedBytes > changedBytesMax) await flush()
        return work()
      } finally {
        used.forEach(unuse)
      }
    },
    get<K extends Table>(table: K, key: string) {
      const entry = entries.get(`${table}/${key}`)
      assert(entry && entry.value !== unloaded, 'a record must be loaded before it is used')
      return entry.value as SpoolTables[K] | undefined
    },
    set(table, key, value) {
      const entry = use(table, key)
      entry.value = value
      if (changed.has(entry)) return unuse(entry)
      changed.add(entry)
      changedBytes += itemBytes + sizeOf(value)
      // After a failure the database rejects all commits, and the next step reports it.
      timer ??= clock.after(flushMs, () => void flush().catch(() => undefined))
    },
    async *keys(table, from, to) {
      await flush()
      for await (const [key] of database.range(table, from, to)) yield key
    },
    commit,
    flush,
  }
}

const unloaded = Symbol('unloaded')

function sizeOf(value: unknown): number {
  if (typeof value === 'string') return value.length
  return Array.isArray(value) ? value.length * itemBytes : 0
}
