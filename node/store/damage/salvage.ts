// Reads a database that may be damaged, without modifying its files: a backup that supplies ledger
// entries, or a site's database whose intact records are copied to a new one.

import { copyFile, mkdir, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import type { ArchivedTable } from '../../../protocol/base/archive.ts'
import { coldLedgerTables } from '../../../protocol/rules/ledger/tables.ts'
import { copyAll, type Copied } from '../copy-records.ts'
import { sharedTables } from '../database-copy.ts'
import { openUnchecked, recreateManifest, type Database } from '../database.ts'
import { boundsOf, namespaceOf, storedKey, storedTables } from '../keyspace.ts'
import { damageAt, isSealed, openRecord } from '../sealed-record.ts'
import { StoreError, storeError } from '../store-error.ts'
import type { RecordReader } from './damage.ts'
import {
  checkTable,
  findManifest,
  isProvable,
  tableFiles,
  type DamagedBlock,
} from './table-check.ts'

interface Paths {
  readonly source: string
  /** A directory that is replaced, and that the caller removes. */
  readonly scratch: string
  readonly signal?: AbortSignal
}

export interface Salvaged extends Copied {
  /** The tables that may have lost records, without those whose completeness can be proven. */
  readonly incomplete: readonly string[]
}

export async function openReadOnly(
  paths: Paths,
): Promise<RecordReader & { close(): Promise<void> }> {
  await linkFiles(paths)
  // LevelDB may start a compaction, which a malformed block would turn into an abort.
  await blankMalformed(paths)
  const database = await openUnchecked(paths.scratch)
  return {
    async get(table, key) {
      paths.signal?.throwIfAborted()
      const stored = storedKey(namespaceOf(table), key)
      const value = await database.get(stored).catch((error: unknown) => {
        throw storeError(error, `reading ${paths.source}`)
      })
      return value === undefined ? undefined : openRecord(stored, value)
    },
    close: () => database.close(),
  }
}

/** Copies all intact records to the new database `target`. */
export async function salvage(paths: Paths, target: string): Promise<Salvaged> {
  await linkFiles(paths)
  const hasManifest = await applyManifest(paths)
  const damaged = await blankMalformed(paths)
  if (!hasManifest) await recreateManifest(paths.scratch)
  await using database = await openUnchecked(paths.scratch)
  if (!hasManifest) await requireArchive(database)
  const listing = database.listFiles()
  const affected = new Set<string>()
  for (const [name, blocks] of damaged) {
    for (const block of blocks) {
      for (const table of tablesOf(block, name, listing)) affected.add(table)
      // Ledger records never change, so an intact one cannot be out of date.
      for (const entry of block.entries) {
        const [key, value] = [String(entry.key), String(entry.value)]
        if (coldLedgerTables.has(damageAt(key).table) && isSealed(key, value))
          await database.batch([{ type: 'put', key, value }])
      }
    }
  }
  const copied = await copyAll(database, target, {
    onDamaged: (key) => affected.add(damageAt(key).table),
  })
  return {
    ...copied,
    incomplete: [...affected].filter((table) => table !== '' && !isProvable(table)),
  }
}

/** Keeps only the tables that an intact manifest lists. Returns false if there is none. */
async function applyManifest({ scratch }: Paths): Promise<boolean> {
  const manifest = await findManifest(scratch)
  if (!manifest) return false
  await writeFile(join(scratch, 'CURRENT'), `${manifest.name}\n`)
  for (const name of await tableFiles(scratch))
    if (!manifest.tables.has(parseInt(name, 10))) await rm(join(scratch, name))
  return true
}

/**
 * A recreated manifest lists every table that is present, so a lost or an obsolete one would change
 * the records. The commit mark and the Merkle tree cover the other tables that matter.
 */
async function requireArchive(database: Database): Promise<void> {
  let difference = 0
  for (const table of ['archive', 'archivedTables']) {
    const { first, end } = boundsOf(namespaceOf(table))
    for await (const [key, value] of await database.iterate({ gte: first, lt: end }))
      difference += table === 'archive' ? 1 : -(openRecord(key, value) as ArchivedTable).records
  }
  if (difference !== 0) throw new StoreError('CORRUPT', 'the archive differs from its count')
}

/** The index of a file does not bound its first and last block, but LevelDB's list of files does. */
function tablesOf({ low, high }: DamagedBlock, file: string, listing: string): string[] {
  const line = new RegExp(
    `^ ${parseInt(file, 10)}:\\d+\\['(\\d{3}:).* @ \\d+ : \\d \\.\\. '(\\d{3}:)`,
    'm',
  )
  const [, lowest = '', highest = '~'] = line.exec(listing) ?? []
  return storedTables.filter((table) => {
    const { first, end } = boundsOf(namespaceOf(table))
    return end > low && end > lowest && first <= high && first <= highest
  })
}

async function linkFiles({ source, scratch }: Paths): Promise<void> {
  await rm(scratch, { recursive: true, force: true })
  await mkdir(scratch, { recursive: true, mode: 0o700 })
  // Closing a descriptor of LOCK would release the lock, if this process holds it.
  const names = (await readdir(source)).filter((name) => name !== 'LOCK')
  const shared = sharedTables(names)
  for (const name of names) {
    await (shared.has(name) ? symlink : copyFile)(resolve(source, name), join(scratch, name))
  }
}

/** Replaces files by copies whose malformed blocks are zeros, which LevelDB reads as empty blocks. */
async function blankMalformed({
  scratch,
  signal,
}: Paths): Promise<Map<string, readonly DamagedBlock[]>> {
  const damaged = new Map<string, readonly DamagedBlock[]>()
  for (const name of await tableFiles(scratch)) {
    const path = join(scratch, name)
    const file = await readFile(path, { signal })
    const { blocks, part } = checkTable(file)
    if (part === 'index') throw new StoreError('CORRUPT', `the index of ${name} is damaged`)
    if (blocks.length === 0) continue
    damaged.set(name, blocks)
    const blanked = Buffer.from(file)
    for (const { offset, size, isWellFormed } of blocks) {
      if (!isWellFormed) blanked.fill(0, offset, offset + size + 1)
    }
    await rm(path)
    await writeFile(path, blanked)
  }
  return damaged
}
