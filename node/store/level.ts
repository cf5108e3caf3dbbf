// The database: keyed records in one directory, written in atomic, synced commits. Only this file
// uses LevelDB. Invariants: a commit is either entirely durable when `commit` returns or has no
// effect. Commits are applied in call order. After a failed commit all further ones are rejected,
// because the disk's state is unknown until the next start.
//
// LevelDB silently drops damaged parts of its files, so each commit writes a mark with the sum of
// the checksums of all hot records, and deletes the previous mark. A surviving older mark indicates
// a lost commit, a wrong sum a lost record, and fewer commits than in the commit count file a lost
// tail. (Cold records belong to the ledger, whose Merkle tree detects losses.)

import { statfs } from 'node:fs/promises'
import { dirname } from 'node:path'
import { Level } from 'level'
import { attachArchive } from '../../protocol/base/archive.ts'
import { integer, record, shaped } from '../../protocol/base/shape.ts'
import type { Tables, Write } from '../../protocol/base/tables.ts'
import { syncDirectory } from '../system/files.ts'
import { Listeners } from '../system/listeners.ts'
import { attachRanges, type ReadRange } from './archive-range.ts'
import { commitCountPath, openCommitCount, type CommitCount } from './commit-count.ts'
import {
  DamageError,
  damageOf,
  firstDamage,
  isCorrupt,
  type Damage,
  type Scan,
} from './damage/damage.ts'
import { firstLedgerDamage } from './damage/ledger-check.ts'
import { recordScan } from './damage/record-scan.ts'
import { fileScan } from './damage/table-check.ts'
import { findDatabase, preserveFiles, type PreservedFiles } from './database-files.ts'
import { diskBudgetOf } from './disk-budget.ts'
import {
  boundsOf,
  hotRanges,
  hotTableOf,
  innerKey,
  isHot,
  isStored,
  namespaceOf,
  ownNamespace,
  storedKey,
} from './keyspace.ts'
import { currentLayout, layoutKey, layoutTable, readLayout, type Layout } from './layout.ts'
import { pointReads, type PointReads } from './point-reads.ts'
import { openPurges, type Compacting } from './purge.ts'
import { checksumOf, damageAt, isSealed, openRecord, sealRecord } from './sealed-record.ts'
import { StoreError, storeError } from './store-error.ts'

export interface Store {
  /** Loads the resident records. Archived ones are read on demand, while the store is open. */
  loadAll(): Promise<Tables>
  /** Commits atomically and durably. Writes to volatile tables are ignored. */
  commit(writes: readonly Write[]): Promise<void>
  get(table: string, key: string): Promise<unknown>
  /** Records with from ≤ key < to, in byte order of their keys, from one snapshot. */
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
  /** Together they verify the checksums of all records and files. */
  readonly scans: readonly Scan[]
  readonly damageMet: Listeners<[Damage]>
  /** Whether a resident record was last committed with this value. */
  isCommitted(write: Write): boolean
  /** [VAR-15] */
  purge(): Promise<void>
}

export interface Copied {
  /** Number of the last commit in the copy. */
  readonly commits: number
  readonly records: number
}

const pageSize = 1_000

export interface OpenOptions {
  /** Opens a database that has lost its newest commits. Only for starting a new epoch. */
  readonly acceptLostCommits?: boolean
  /** The files are a disposable copy, so they need not be preserved while the database opens. */
  readonly isCopy?: boolean
}

export interface OpenedDatabase {
  readonly store: Store
  /** Number of the last commit at the time of opening. */
  readonly commits: number
  /** Set if the records need a migration. */
  readonly outdatedLayout?: Layout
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
  let database: Level | undefined
  let commits: CommitCount | undefined
  try {
    const exists = findDatabase(directory)
    preserved = exists && !options.isCopy ? preserveFiles(directory) : undefined
    // Opening the database creates a missing parent, or reports why it cannot.
    const disk = await statfs(exists ? directory : dirname(directory)).catch(() => undefined)
    database = new Level(directory, {
      keyEncoding: 'utf8',
      valueEncoding: 'utf8',
      createIfMissing: !exists,
      ...(disk && { writeBufferSize: diskBudgetOf(disk).writeBufferBytes }),
    })
    await database.open()
    const layout = await readLayout(database)
    const checks = new Map<string, number>()
    const found = await survey(database, directory, checks)
    commits = openCommitCount(directory)
    if (!options.acceptLostCommits) requireCommits(directory, found.mark.sequence, commits.last)
    syncDirectory(directory)
    preserved?.drop()
    return {
      store: storeOn(database, directory, { found, checks, commits }),
      commits: found.mark.sequence,
      ...(layout !== currentLayout && { outdatedLayout: layout }),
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
  database: Level,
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
  const { afterCommit, purge } = openPurges(database as Level & Compacting)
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
      scans: [recordScan(database), fileScan(directory)],
      damageMet,
      purge,
      isCommitted({ table, key, value }) {
        if (value === undefined) return false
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
      commits.close()
      await database.close()
    },
  }
}

function archiveIn(
  database: Level,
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
        const found = await database
          .iterator({ gt: stored(after), lt: stored(before), limit })
          .all()
        return found.map(([key, value]) => [innerKey(key), openRecord(key, value)])
      } catch (error) {
        throw failed(error)
      }
    },
  }
}

/** Opens a disposable copy of a database, without any of the checks. */
export async function openUnchecked(
  directory: string,
): Promise<Level & { getProperty(name: string): string }> {
  const database = new Level(directory, { createIfMissing: false })
  await database.open()
  return database as Awaited<ReturnType<typeof openUnchecked>>
}

async function copyVerified(database: Level, target: string): Promise<Copied> {
  const file = await firstDamage(fileScan(database.location))
  if (file) throw new DamageError(file)
  const copied = await copyAll(database, target, (key) => {
    throw new DamageError(damageAt(key))
  })
  // Only the commit mark and the Merkle tree show that no record is missing.
  await using copy = await openUnchecked(target)
  await survey(copy, database.location)
  const reads = pointReads(copy)
  const damage = await firstLedgerDamage({
    get: (table, key) => reads.get(storedKey(namespaceOf(table), key)),
  })
  if (damage) throw new DamageError(damage)
  return copied
}

/** Copies all intact records. An iterator reads a snapshot taken when it was created. */
export async function copyAll(
  database: Level,
  directory: string,
  onDamaged: (key: string) => void,
): Promise<Copied> {
  const copy = new Level(directory, {
    keyEncoding: 'utf8',
    valueEncoding: 'utf8',
    errorIfExists: true,
  })
  await copy.open()
  const iterator = database.iterator()
  let [commits, records] = [0, 0]
  try {
    for (;;) {
      const found = await iterator.nextv(pageSize)
      if (found.length === 0) break
      const batch: Operation[] = []
      for (const [key, value] of found) {
        if (key.startsWith(markKeys)) commits = Number(key.slice(markKeys.length))
        if (isSealed(key, value)) batch.push({ type: 'put', key, value })
        else onDamaged(key)
      }
      records += batch.length
      await copy.batch(batch)
    }
    // A synced write also flushes all earlier writes.
    await copy.batch([{ type: 'del', key: markKey(0) }], { sync: true })
  } finally {
    await iterator.close()
    await copy.close()
  }
  syncDirectory(directory)
  return { commits, records }
}

type Operation =
  | { readonly type: 'put'; readonly key: string; readonly value: string }
  | { readonly type: 'del'; readonly key: string }

async function* recordsIn(
  database: Level,
  first: string,
  end: string,
  onDamaged?: OnDamaged,
): AsyncIterable<readonly [string, unknown]> {
  try {
    for await (const [key, value] of database.iterator({ gte: first, lt: end })) {
      if (onDamaged && !isSealed(key, value)) onDamaged(innerKey(key))
      else yield [innerKey(key), openRecord(key, value)]
    }
  } catch (error) {
    throw storeError(error, 'reading the database')
  }
}

/** Tables share iterators, because each one skips all the deleted records that follow its range. */
async function readHot(
  database: Level,
  visit: (table: string, key: string, value: string) => void,
): Promise<void> {
  for (const { first, end } of hotRanges()) {
    await readPages(database, { gte: first, lt: end }, (page) => {
      for (const [key, value] of page) {
        const table = hotTableOf(key)
        if (table !== undefined) visit(table, key, value)
      }
    })
  }
}

async function readPages(
  database: Level,
  range: { readonly gte: string; readonly lt: string },
  visit: (page: readonly [key: string, value: string][]) => void,
): Promise<void> {
  try {
    await using iterator = database.iterator({ ...range, highWaterMarkBytes: 2 ** 20 })
    for (let page; (page = await iterator.nextv(pageSize)).length > 0;) visit(page)
  } catch (error) {
    throw storeError(error, 'reading the database')
  }
}

interface Mark {
  readonly sequence: number
  /** Number of hot records. `sum` is the sum of their checksums. */
  readonly count: number
  readonly sum: number
}

interface Survey {
  readonly mark: Mark
  /** The sequence number of the oldest mark. The next commit deletes all marks from there on. */
  readonly oldestMark: number
}

/** The checksum of each hot record, by stored key. */
type Checks = Map<string, number>

const whole = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const markShape = record({ sequence: whole, count: whole, sum: whole })
/** The sum of a million 32-bit checksums stays below this; larger sums wrap around. */
const sumModulus = 2 ** 52

/** Checks every mark and every hot record. Throws CORRUPT if any is missing. */
async function survey(database: Level, directory: string, checks?: Checks): Promise<Survey> {
  const { mark, oldestMark } = await readMarks(database, directory)
  let [count, sum] = [0, 0]
  await readHot(database, (_, key, value) => {
    const check = checksumOf(value)
    checks?.set(key, check)
    count += 1
    sum = (sum + check) % sumModulus
  })
  if (count !== mark.count || sum !== mark.sum) {
    throw lost(
      directory,
      `commit ${mark.sequence} left ${mark.count} records, but ${count} were found`,
    )
  }
  return { mark, oldestMark }
}

async function readMarks(database: Level, directory: string): Promise<Survey> {
  const { first, end } = boundsOf(ownNamespace)
  let last: Mark | undefined
  let oldestMark = 1
  await readPages(database, { gte: first, lt: end }, (page) => {
    for (const [stored, sealed] of page) {
      const [key, value] = [innerKey(stored), openRecord(stored, sealed)]
      if (!key.startsWith(markPrefix)) continue
      const mark = shaped(markShape, value)
      if (!mark.ok) throw lost(directory, `the mark ${key} is ${mark.refusal.detail}`)
      if (last && mark.value.sequence !== last.sequence + 1) {
        throw lost(directory, `commit ${last.sequence + 1} is missing`)
      }
      if (!last) oldestMark = mark.value.sequence
      last = mark.value
    }
  })
  return { mark: last ?? { sequence: 0, count: 0, sum: 0 }, oldestMark }
}

function lost(directory: string, what: string): StoreError {
  return new StoreError(
    'CORRUPT',
    `the database ${directory} has lost records (${what}); check the disk, keep a copy of the ` +
      "directory, and run 'gridnode admin repair --rebuild'",
  )
}

const markPrefix = 'commit/'
const markKeys = storedKey(ownNamespace, markPrefix)

function markKey(sequence: number): string {
  return storedKey(ownNamespace, `${markPrefix}${String(sequence).padStart(16, '0')}`)
}
