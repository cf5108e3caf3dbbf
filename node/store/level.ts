// The store: keyed records in one directory, written in atomic, synced commits.
//
// Invariants: a commit is either entirely durable when `commit` returns or has no effect. Commits
// are applied in call order. After a failed commit all further ones are rejected, because the disk's
// state is unknown until the next start.

import { rm, statfs } from 'node:fs/promises'
import { dirname } from 'node:path'
import { attachArchive } from '../../protocol/base/archive.ts'
import type { Tables, Write } from '../../protocol/base/tables.ts'
import { syncDirectory } from '../system/files.ts'
import { Listeners } from '../system/listeners.ts'
import { attachRanges, type ReadRange } from './archive-range.ts'
import { commitCountPath, openCommitCount, type CommitCount } from './commit-count.ts'
import { markKey, readHot, sumModulus, survey, type Checks, type Survey } from './commit-marks.ts'
import { copyAll, copyVerified, type Copied } from './copy-records.ts'
import { damageOf, isCorrupt, type Damage, type Scan } from './damage/damage.ts'
import { recordScan } from './damage/record-scan.ts'
import { fileScan, requireWellFormed } from './damage/table-check.ts'
import { findDatabase, preserveFiles, replaceFiles, type PreservedFiles } from './database-files.ts'
import { openUnchecked, type Database, type Operation } from './database.ts'
import { diskBudgetOf } from './disk-budget.ts'
import { innerKey, isHot, isStored, namespaceOf, storedKey } from './keyspace.ts'
import { currentLayout, layoutKey, layoutTable, readLayout, type Layout } from './layout.ts'
import { pointReads, type PointReads } from './point-reads.ts'
import { openPurges } from './purge.ts'
import { checksumOf, isSealed, openRecord, sealRecord } from './sealed-record.ts'
import { StoreError, storeError } from './store-error.ts'

export interface Store {
  /** Loads the resident records. Archived ones are read on demand, while the store is open. */
  loadAll(): Promise<Tables>
  /** Commits atomically and durably. Writes to volatile tables are ignored. */
  commit(writes: readonly Write[]): Promise<void>
  get(table: string, key: string): Promise<unknown>
  /** Records with from ≤ key < to, in byte order of their keys, as of one moment. */
  range(
    table: string,
    from: string,
    to: string,
    onDamaged?: OnDamaged,
  ): AsyncIterable<readonly [string, unknown]>
  /** Copies and verifies a consistent snapshot of all records, without blocking commits. */
  copyTo(directory: string): Promise<Copied>
  /** Only with failover: resolves once all commits that have been requested are confirmed. */
  readonly confirmed?: () => Promise<void>
  /** Resolves if a background read fails, for example at a damaged block. */
  readonly scanError: Promise<StoreError>
  readonly inspection?: Inspection
  close(): Promise<void>
}

/** Gets the key of a damaged record, which is then skipped instead of causing an error. */
type OnDamaged = (key: string) => void

interface Inspection {
  /** These two verify checksums. */
  readonly records: Scan
  readonly files: Scan
  readonly damageMet: Listeners<[Damage]>
  /** Whether a resident record was last committed with this value. */
  isCommitted(write: Write): boolean
  /** [VAR-15] */
  purge(): Promise<void>
}

export interface OpenOptions {
  /** Opens a database that has lost its newest commits. Only for starting a new epoch. */
  readonly acceptLostCommits?: boolean
  /** The files are a disposable copy, so they need not be preserved while the database opens. */
  readonly isCopy?: boolean
  /** Also opens files on which LevelDB may abort the process. */
  readonly allowDamage?: boolean | undefined
}

export interface OpenedDatabase {
  readonly store: Store
  /** Number of the last commit at the time of opening. */
  readonly commits: number
  /** Set if the records need a migration. */
  readonly outdatedLayout?: Layout
  /**
   * Replaces the files with a copy of their records, and `store` with the returned one. The files of
   * earlier releases may have versions of a key that the next compaction would reorder (database.ts).
   */
  readonly rewrite?: (onPage: () => void) => Promise<Store>
}

/**
 * Opens or creates the database. A damaged database is left unchanged. Throws a StoreError: LOCKED,
 * CORRUPT, QUARANTINE, VERSION, DISK_FULL, STORE_FAILED.
 */
export async function openStore(directory: string, options: OpenOptions = {}): Promise<Store> {
  return (await openDatabase(directory, options)).store
}

/** Like `openStore`, and also returns the number of commits. */
export async function openDatabase(
  directory: string,
  options: OpenOptions,
): Promise<OpenedDatabase> {
  let preserved: PreservedFiles | undefined
  let database: Database | undefined
  let commits: CommitCount | undefined
  try {
    const exists = findDatabase(directory)
    if (exists && !options.allowDamage) await requireWellFormed(directory)
    preserved = exists && !options.isCopy ? preserveFiles(directory) : undefined
    // Opening the database creates a missing parent, or reports why it cannot.
    const disk = await statfs(exists ? directory : dirname(directory)).catch(() => undefined)
    database = await openUnchecked(directory, {
      createIfMissing: !exists,
      ...(disk && { writeBufferSize: diskBudgetOf(disk).writeBufferBytes }),
    })
    const layout = await readLayout(database)
    const checks = new Map<string, number>()
    const found = await survey(database, directory, checks)
    commits = openCommitCount(directory)
    if (!options.acceptLostCommits) requireCommits(directory, found.mark.sequence, commits.last)
    syncDirectory(directory)
    preserved?.drop()
    const [source, store] = [database, storeOn(database, directory, { found, checks, commits })]
    return {
      store,
      commits: found.mark.sequence,
      ...(layout !== currentLayout && { outdatedLayout: layout }),
      rewrite: (onPage) => rewrite(source, store, { ...options, onPage }),
    }
  } catch (cause) {
    const error = storeError(cause, `opening the database ${directory}`)
    commits?.close()
    await database?.close()
    if (error.code === 'LOCKED') preserved?.leave()
    else preserved?.restore()
    throw error
  }
}

async function rewrite(
  database: Database,
  store: Store,
  { onPage, ...options }: OpenOptions & { readonly onPage: () => void },
): Promise<Store> {
  const directory = database.location
  const built = `${directory}.new`
  const remove = (): Promise<void> => rm(built, { recursive: true, force: true })
  try {
    await remove()
    await copyAll(database, built, { onPage })
    await store.close()
    replaceFiles(directory, built)
  } catch (error) {
    await remove()
    if (error instanceof Error && error.name === 'AbortError') throw error
    const failure = storeError(error, `rewriting the database ${directory}`)
    if (options.allowDamage && isCorrupt(failure)) return store
    throw failure
  }
  return openStore(directory, options)
}

function requireCommits(directory: string, found: number, counted: number): void {
  if (found >= counted) return
  throw new StoreError(
    'QUARANTINE',
    `${commitCountPath(directory)} records ${counted} commits, but the database has only ` +
      `${found}. It was restored from a backup or has lost writes. Continuing would contradict ` +
      'what peers have seen, so it stays closed. Keep an unmodified copy of the directory. ' +
      'Restore the newest copy of db/ if it is available; otherwise start a new epoch from the ' +
      'remaining data: gridnode billing ledger recover',
  )
}

function storeOn(
  database: Database,
  directory: string,
  { found, checks, commits }: { found: Survey; checks: Checks; commits: CommitCount },
): Store {
  const lostCommits = Math.max(0, commits.last - found.mark.sequence)
  const scanError = Promise.withResolvers<StoreError>()
  const damageMet = new Listeners<[Damage]>()
  const failed = (cause: unknown, doing: string): StoreError => {
    const error = storeError(cause, doing)
    if (isCorrupt(error)) damageMet.notify(damageOf(error))
    return error
  }
  const reads = pointReads(database, (error) =>
    scanError.resolve(failed(error, `scanning the database ${directory}`)),
  )
  const { afterCommit, purge } = openPurges(database)
  let { oldestMark } = found
  let { sequence, count, sum } = found.mark
  let tail: Promise<void> = Promise.resolve()
  const note = (key: string, check: number | undefined): void => {
    const before = checks.get(key)
    count += (check === undefined ? 0 : 1) - (before === undefined ? 0 : 1)
    sum = (sum + (check ?? 0) - (before ?? 0) + sumModulus) % sumModulus
    if (check === undefined) checks.delete(key)
    else checks.set(key, check)
  }
  const write = async (writes: readonly Write[]): Promise<void> => {
    const batch: Operation[] = []
    const layout = writes.findLast(({ table }) => table === layoutTable)
    for (const { table, key, value } of writes) {
      if (table === layoutTable || !isStored(table)) continue
      const stored = storedKey(namespaceOf(table), key)
      const sealed = value === undefined ? undefined : sealRecord(stored, value)
      batch.push(
        sealed === undefined
          ? { type: 'del', key: stored }
          : { type: 'put', key: stored, value: sealed },
      )
      if (isHot(table)) note(stored, sealed === undefined ? undefined : checksumOf(sealed))
    }
    if (layout)
      batch.push({ type: 'put', key: layoutKey, value: sealRecord(layoutKey, layout.value) })
    sequence += 1
    const key = markKey(sequence)
    batch.push({ type: 'put', key, value: sealRecord(key, { sequence, count, sum }) })
    while (oldestMark < sequence) batch.push({ type: 'del', key: markKey(oldestMark++) })
    reads.beforeBatch(batch)
    // Only a new epoch makes up for lost commits, so a migration keeps the count ahead.
    const staysAhead = layout !== undefined && lostCommits > 0
    if (staysAhead) commits.set(sequence + lostCommits)
    await database.batch(batch, { sync: true })
    if (!staysAhead) commits.set(sequence)
    afterCommit(writes)
  }
  return {
    scanError: scanError.promise,
    inspection: {
      records: recordScan(database),
      files: fileScan(directory),
      damageMet,
      purge,
      isCommitted({ table, key, value }) {
        if (value === undefined || !isStored(table)) return false
        const stored = storedKey(namespaceOf(table), key)
        return checks.get(stored) === checksumOf(sealRecord(stored, value))
      },
    },
    async loadAll() {
      const tables: Tables = new Map()
      await readHot(database, (table, key, value) => {
        if (!tables.has(table)) tables.set(table, new Map())
        tables.get(table)!.set(innerKey(key), openRecord(key, value))
      })
      const archive = archiveIn(database, reads, (error) =>
        failed(error, `reading the archive in ${directory}`),
      )
      attachArchive(tables, archive.read)
      attachRanges(tables, archive.range)
      return tables
    },
    commit(writes) {
      tail = tail
        .then(() => write(writes))
        .catch((error: unknown) => {
          throw failed(error, `writing to the database ${directory}`)
        })
      return tail
    },
    async get(table, key) {
      const stored = storedKey(namespaceOf(table), key)
      try {
        return await reads.get(stored)
      } catch (error) {
        throw storeError(error, `reading ${table} in ${directory}`)
      }
    },
    range(table, from, to, onDamaged) {
      const namespace = namespaceOf(table)
      return recordsIn(database, storedKey(namespace, from), storedKey(namespace, to), onDamaged)
    },
    async copyTo(target) {
      try {
        return await copyVerified(database, target)
      } catch (error) {
        throw failed(error, `copying the database to ${target}`)
      }
    },
    async close() {
      await tail.catch(() => undefined)
      if (database.isOpen()) commits.close()
      await database.close()
    },
  }
}

function archiveIn(
  database: Database,
  reads: PointReads,
  failed: (error: unknown) => StoreError,
): { read: (key: string) => unknown; range: ReadRange } {
  const stored = (key: string): string => storedKey(namespaceOf('archive'), key)
  return {
    read(key) {
      try {
        return reads.getSync(stored(key))
      } catch (error) {
        throw failed(error)
      }
    },
    async range({ after, before }, limit) {
      try {
        await using found = await database.iterate({ gt: stored(after), lt: stored(before), limit })
        return (await found.all()).map(([key, value]) => [innerKey(key), openRecord(key, value)])
      } catch (error) {
        throw failed(error)
      }
    },
  }
}

async function* recordsIn(
  database: Database,
  first: string,
  end: string,
  onDamaged?: OnDamaged,
): AsyncIterable<readonly [string, unknown]> {
  try {
    for await (const [key, value] of await database.iterate({ gte: first, lt: end })) {
      if (onDamaged && !isSealed(key, value)) onDamaged(innerKey(key))
      else yield [innerKey(key), openRecord(key, value)]
    }
  } catch (error) {
    throw storeError(error, 'reading the database')
  }
}
