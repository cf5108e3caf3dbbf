// Proves that the resident records are those of the last commit.
//
// LevelDB silently drops damaged parts of its files, so each commit writes a mark with the sum of
// the checksums of all hot records, and deletes the previous mark. A surviving older mark indicates
// a lost commit, a wrong sum a lost record, and fewer commits than in the commit count file a lost
// tail. (Cold records belong to the ledger, whose Merkle tree detects losses.)

import { integer, record, shaped } from '../../protocol/base/shape.ts'
import { plural } from '../../protocol/base/units.ts'
import { rebuildAdvice } from './damage/damage.ts'
import type { Database } from './database.ts'
import { boundsOf, hotRanges, hotTableOf, innerKey, ownNamespace, storedKey } from './keyspace.ts'
import { checksumOf, openRecord } from './sealed-record.ts'
import { StoreError, storeError } from './store-error.ts'

export const pageSize = 1_000

/** Tables share iterators, because each one skips all the deleted records that follow its range. */
export async function readHot(
  database: Database,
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
  database: Database,
  range: { readonly gte: string; readonly lt: string },
  visit: (page: readonly [key: string, value: string][]) => void,
): Promise<void> {
  try {
    await using iterator = await database.iterate(range)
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

export interface Survey {
  readonly mark: Mark
  /** The sequence number of the oldest mark. The next commit deletes all marks from there on. */
  readonly oldestMark: number
}

/** The checksum of each hot record, by stored key. */
export type Checks = Map<string, number>

const whole = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const markShape = record({ sequence: whole, count: whole, sum: whole })
/** The sum of a million 32-bit checksums stays below this; larger sums wrap around. */
export const sumModulus = 2 ** 52

/** Checks every mark and every hot record. Throws CORRUPT if any is missing. */
export async function survey(
  database: Database,
  directory: string,
  checks?: Checks,
): Promise<Survey> {
  const { mark, oldestMark } = await readMarks(database, directory)
  let [count, sum] = [0, 0]
  await readHot(database, (_, key, value) => {
    const check = checksumOf(value)
    checks?.set(key, check)
    count += 1
    sum = (sum + check) % sumModulus
  })
  if (count < mark.count) throw lost(directory, `${plural(mark.count - count, 'record')} missing`)
  if (count > mark.count)
    throw lost(directory, `${plural(count - mark.count, 'deleted record')} present`)
  if (sum !== mark.sum) throw lost(directory, `a record differs from commit ${mark.sequence}`)
  return { mark, oldestMark }
}

export async function readMarks(database: Database, directory: string): Promise<Survey> {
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
    `the database ${directory} is damaged (${what}); ${rebuildAdvice}`,
  )
}

const markPrefix = 'commit/'
export const markKeys = storedKey(ownNamespace, markPrefix)

export function markKey(sequence: number): string {
  return storedKey(ownNamespace, `${markPrefix}${String(sequence).padStart(16, '0')}`)
}
