// Describes damage in the database, and reads records that may be damaged.

import { codeOf } from '../../system/failure.ts'
import { StoreError } from '../store-error.ts'

export interface Damage {
  /** A table, `databaseFiles`, or '' if the table is unknown. */
  readonly table: string
  /** A record's key or a file's name; '' if it is unknown. */
  readonly key: string
  /** For a record of `ledgerNumbers`: the entry that it indexes, if that is known. */
  readonly entry?: number
}

export interface RecordReader {
  /** @throws StoreError CORRUPT */
  get(table: string, key: string): Promise<unknown>
}

/** Checks a bounded part of the database. The first cursor is '', and the last part has no `next`. */
export type Scan = (
  cursor: string,
) => Promise<{ readonly damage: readonly Damage[]; readonly next: string | undefined }>

export const rebuildAdvice = "check the disk, and run 'gridnode admin repair --rebuild'"
/** For a running daemon. */
export const rebuildSteps =
  'let jobs finish and fetch their results, in case a restore is needed; then stop the daemon, and ' +
  'run: gridnode admin repair --rebuild'
export const databaseFiles = 'files'
export const unknownDamage: Damage = { table: '', key: '' }

export class DamageError extends StoreError {
  readonly damage: Damage
  constructor(damage: Damage, cause?: unknown) {
    const advice =
      "check the disk, and run 'gridnode admin repair' (with --rebuild if the daemon is down)"
    super('CORRUPT', `${describeDamage(damage)} is damaged; ${advice}`, cause)
    this.damage = damage
  }
}

export function describeDamage({ table, key }: Damage): string {
  if (table === databaseFiles) return `the database file ${key}`
  if (key === '') return table === '' ? 'a part of the database' : `a part of the table ${table}`
  if (table === 'ledgerEntries' && /^\d{12}$/.test(key)) return `ledger entry ${Number(key)}`
  return `the record ${JSON.stringify(key.slice(0, 100))}${table === '' ? '' : ` of ${table}`}`
}

/** Omits the keys of records, which may name users and their jobs. */
export function describePublicly({ table, key }: Damage): string {
  return describeDamage({
    table,
    key: table === 'ledgerEntries' || table === databaseFiles ? key : '',
  })
}

export function damageOf(error: unknown): Damage {
  return error instanceof DamageError ? error.damage : unknownDamage
}

export function isCorrupt(error: unknown): boolean {
  return codeOf(error) === 'CORRUPT'
}

/** Returns undefined for a record that is missing or damaged. */
export async function readIntact(
  store: RecordReader,
  table: string,
  key: string,
): Promise<unknown> {
  try {
    return await store.get(table, key)
  } catch (error) {
    if (!isCorrupt(error)) throw error
    return undefined
  }
}

/** Returns the first damage that a complete scan finds. */
export async function firstDamage(scan: Scan): Promise<Damage | undefined> {
  for (let cursor: string | undefined = ''; cursor !== undefined;) {
    const { damage, next } = await scan(cursor)
    if (damage.length > 0) return damage[0]
    cursor = next
  }
  return undefined
}
