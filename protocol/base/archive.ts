// Keeps records that are rarely needed on disk only. An archived record is still found by its table
// and key, but no scan or index of its table contains it, and it occupies no memory.
//
// Invariants: a record is either resident or archived. `archive` has it under `TABLE/KEY`, and
// `archivedTables` counts it. While the archive is attached to a disk, its map in `Tables` has only
// the writes that are not durable yet, with undefined for a deletion.

type Tables = Map<string, Map<string, unknown>>

export interface ArchivedTable {
  readonly records: number
  /**
   * A table whose keys equal the first segment of this table's keys. While that record is resident,
   * none of the records that belong to it is archived, which saves looking for them on disk.
   */
  readonly owner?: string
}

export interface ArchiveTables {
  /** By `archiveKey`. */
  archive: unknown
  /** By table. */
  archivedTables: ArchivedTable
}

interface Disk {
  readonly read: (key: string) => unknown
  /** The latest records read, because a view reads the records of one job many times. */
  readonly cache: Map<string, unknown>
}

const cachedMax = 512
const disks = new WeakMap<Tables, Disk>()

export function archiveKey(table: string, key: string): string {
  return `${table}/${key}`
}

/** `read` returns a durable record of `archive`. Without a disk, the archive stays in memory. */
export function attachArchive(tables: Tables, read: (key: string) => unknown): void {
  disks.set(tables, { read, cache: new Map() })
}

/** Returns a record, whether it is resident or archived. */
export function lookUp(tables: Tables, table: string, key: string): unknown {
  if (table === 'archive') return readArchive(tables, key)
  const resident = tables.get(table)?.get(key)
  if (resident !== undefined || !mayBeArchived(tables, table, key)) return resident
  return readArchive(tables, archiveKey(table, key))
}

/** Returns false if the record is certainly not archived. It does not read the disk. */
export function mayBeArchived(tables: Tables, table: string, key: string): boolean {
  const archived = tables.get('archivedTables')?.get(table) as ArchivedTable | undefined
  if (archived?.owner === undefined) return archived !== undefined
  const slash = key.indexOf('/')
  return !tables.get(archived.owner)?.has(slash < 0 ? key : key.slice(0, slash))
}

function readArchive(tables: Tables, key: string): unknown {
  const [pending, disk] = [tables.get('archive'), disks.get(tables)]
  if (!disk || pending?.has(key)) return pending?.get(key)
  if (disk.cache.has(key)) return disk.cache.get(key)
  const record = disk.read(key)
  if (disk.cache.size >= cachedMax) disk.cache.clear()
  disk.cache.set(key, record)
  return record
}

/** Applies a write to `archive`. */
export function writeArchive(tables: Tables, key: string, value: unknown): void {
  let pending = tables.get('archive')
  if (!pending) tables.set('archive', (pending = new Map<string, unknown>()))
  const disk = disks.get(tables)
  disk?.cache.delete(key)
  if (value === undefined && !disk) pending.delete(key)
  else pending.set(key, value)
}

/** Frees the memory of the archived records. All applied writes must be durable. */
export function releaseArchive(tables: Tables): void {
  if (disks.has(tables)) tables.delete('archive')
}
