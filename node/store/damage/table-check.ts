// Verifies the block checksums of LevelDB's table files, which classic-level never does. The
// checksums of records are not enough: a zeroed block reads as empty, and a key that is out of order
// hides other records from iterators and aborts the process at the next compaction.

import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { compareBytes } from '../../../protocol/base/ids.ts'
import { coldLedgerTables } from '../../../protocol/rules/ledger/tables.ts'
import { codeOf, ignoreAbsent } from '../../system/failure.ts'
import { isHot } from '../keyspace.ts'
import { damageAt, isSealed } from '../sealed-record.ts'
import { StoreError } from '../store-error.ts'
import { databaseFiles, rebuildAdvice, type Scan } from './damage.ts'
import {
  blockEntries,
  isBlockIntact,
  listedTables,
  readFooter,
  readHandle,
  trailerBytes,
  type BlockEntry,
  type BlockHandle,
} from './table-format.ts'

export interface DamagedBlock extends BlockHandle {
  /** Inclusive bounds of the keys that the block had. */
  readonly low: string
  readonly high: string
  /** The entries that can still be decoded. */
  readonly entries: readonly BlockEntry[]
  /** Whether LevelDB can read and compact the block. */
  readonly isWellFormed: boolean
}

export interface TableDamage {
  readonly blocks: readonly DamagedBlock[]
  /** Without the index no block can be found. A damaged filter affects only point reads. */
  readonly part?: 'index' | 'filter'
}

/** Checks one file at a time. */
export function fileScan(directory: string): Scan {
  return async (cursor) => {
    const name = (await tableFiles(directory)).find((one) => one > cursor)
    if (name === undefined) return { damage: [], next: undefined }
    const damaged = { damage: [{ table: databaseFiles, key: name }], next: name }
    try {
      const { blocks, part } = checkTable(await readFile(join(directory, name)))
      if (part || !blocks.every(isRepairableInPlace)) return damaged
    } catch (error) {
      if (codeOf(error) === 'EIO') return damaged
      // A compaction may delete the file meanwhile.
      if (codeOf(error) !== 'ENOENT') throw error
    }
    return { damage: [], next: name }
  }
}

/** LevelDB may compact any file as soon as it is open. @throws StoreError CORRUPT */
export async function requireWellFormed(directory: string): Promise<void> {
  const manifest = await findManifest(directory)
  for (const name of await tableFiles(directory)) {
    // A crash may leave an incomplete file, which LevelDB deletes unread.
    if (manifest?.tables.has(parseInt(name, 10)) === false) continue
    const path = join(directory, name)
    // Another process may have the database open, which opening it then reports.
    const file = await readFile(path).catch(ignoreAbsent)
    const { blocks = [], part } = file ? checkTable(file) : {}
    if (part === 'index' || blocks.some(({ isWellFormed }) => !isWellFormed))
      throw new StoreError('CORRUPT', `the database file ${path} is damaged; ${rebuildAdvice}`)
  }
}

/** Returns the manifest that CURRENT names, or else the newest. Returns undefined if it is damaged. */
export async function findManifest(
  directory: string,
): Promise<{ readonly name: string; readonly tables: ReadonlySet<number> } | undefined> {
  const read = (name: string) => readFile(join(directory, name)).catch(ignoreAbsent)
  const names = (await readdir(directory)).filter((name) => /^MANIFEST-\d+$/.test(name))
  const current = String(await read('CURRENT')).trimEnd()
  const name = names.includes(current) ? current : names.toSorted(compareBytes).at(-1)
  const file = name && (await read(name))
  try {
    return file ? { name, tables: listedTables(file) } : undefined
  } catch (error) {
    if (!(error instanceof RangeError)) throw error
    return undefined
  }
}

export async function tableFiles(directory: string): Promise<string[]> {
  return (await readdir(directory)).filter((name) => /^\d+\.ldb$/.test(name)).sort(compareBytes)
}

/** Whether the Merkle tree or the commit mark proves that a table is complete. */
export function isProvable(table: string): boolean {
  return table !== '' && (coldLedgerTables.has(table) || isHot(table))
}

/** The checks of records find the damage in such a block, and a new write supersedes it. */
function isRepairableInPlace({ isWellFormed, entries }: DamagedBlock): boolean {
  const tables = entries.map(({ key }) => damageAt(String(key)).table)
  const hasBadRecord = entries.some(
    ({ key, value }) => value.length > 0 && !isSealed(String(key), String(value)),
  )
  return isWellFormed && hasBadRecord && tables.every(isProvable)
}

export function checkTable(file: Buffer): TableDamage {
  try {
    const footer = readFooter(file)
    if (!footer) return { blocks: [] }
    if (!isBlockIntact(file, footer.index)) return { blocks: [], part: 'index' }
    const blocks: DamagedBlock[] = []
    let before: BlockEntry | undefined
    let end = 0
    for (const separator of blockEntries(file, footer.index)) {
      const handle = readHandle(separator.value)
      if (!isBlockIntact(file, handle)) blocks.push(examine(file, handle, before, separator))
      before = separator
      end = handle.offset + handle.size + trailerBytes
    }
    const filter = { offset: end, size: footer.meta.offset - end - trailerBytes }
    const isIntact =
      isBlockIntact(file, footer.meta) && (filter.size < 0 || isBlockIntact(file, filter))
    return isIntact ? { blocks } : { blocks, part: 'filter' }
  } catch (error) {
    if (!(error instanceof RangeError)) throw error
    return { blocks: [], part: 'index' }
  }
}

function examine(
  file: Buffer,
  handle: BlockHandle,
  before: BlockEntry | undefined,
  separator: BlockEntry,
): DamagedBlock {
  const entries: BlockEntry[] = []
  let isWellFormed = true
  try {
    for (const entry of blockEntries(file, handle)) {
      const previous = entries.at(-1) ?? before
      isWellFormed &&=
        entry.tag % 256n === (entry.value.length > 0 ? 1n : 0n) &&
        (!previous || precedes(previous, entry)) &&
        !precedes(separator, entry)
      entries.push(entry)
    }
  } catch (error) {
    if (!(error instanceof RangeError)) throw error
    isWellFormed = false
  }
  return {
    ...handle,
    low: String(before?.key ?? ''),
    high: String(separator.key),
    entries,
    isWellFormed,
  }
}

function precedes(left: BlockEntry, right: BlockEntry): boolean {
  const order = Buffer.compare(left.key, right.key)
  return order < 0 || (order === 0 && left.tag > right.tag)
}
