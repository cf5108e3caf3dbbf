// Copies the records of a database to a new one.

import { syncDirectory } from '../system/files.ts'
import { markKey, markKeys, pageSize, survey } from './commit-marks.ts'
import { DamageError, firstDamage } from './damage/damage.ts'
import { firstLedgerDamage } from './damage/ledger-check.ts'
import { fileScan } from './damage/table-check.ts'
import { openUnchecked, type Database, type Operation } from './database.ts'
import { namespaceOf, storedKey } from './keyspace.ts'
import { pointReads } from './point-reads.ts'
import { damageAt, isSealed } from './sealed-record.ts'

export interface Copied {
  /** Number of the last commit in the copy. */
  readonly commits: number
  readonly records: number
}

export async function copyVerified(database: Database, target: string): Promise<Copied> {
  const file = await firstDamage(fileScan(database.location))
  if (file) throw new DamageError(file)
  const copied = await copyAll(database, target, {
    onDamaged(key) {
      throw new DamageError(damageAt(key))
    },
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

/** Copies the records of one moment. A damaged one is skipped only if `onDamaged` is given. */
export async function copyAll(
  database: Database,
  directory: string,
  { onDamaged, onPage }: { onDamaged?: (key: string) => void; onPage?: () => void },
): Promise<Copied> {
  let [commits, records] = [0, 0]
  await using copy = await openUnchecked(directory, { createIfMissing: true, errorIfExists: true })
  await using cursor = await database.iterate()
  for (let page; (page = await cursor.nextv(pageSize)).length > 0;) {
    const batch: Operation[] = []
    for (const [key, value] of page) {
      if (key.startsWith(markKeys)) commits = Number(key.slice(markKeys.length))
      if (!onDamaged || isSealed(key, value)) batch.push({ type: 'put', key, value })
      else onDamaged(key)
    }
    records += batch.length
    await copy.batch(batch)
    onPage?.()
  }
  // A synced write flushes only the current log, so the earlier ones are turned into tables first.
  await copy.compactRange(markKey(0), markKey(0))
  await copy.batch([{ type: 'del', key: markKey(0) }], { sync: true })
  syncDirectory(directory)
  return { commits, records }
}
