// Reads single records. The keys of the archive and the spool, which are often looked up before
// they exist, pass through a filter (key-filter.ts).

import { spoolTables } from '../../protocol/machine/model/spool-records.ts'
import type { Database } from './database.ts'
import { keyFilter } from './key-filter.ts'
import { boundsOf, namespaceOf } from './keyspace.ts'
import { openRecord } from './sealed-record.ts'

/** All keys are stored keys. */
export interface PointReads {
  get(key: string): Promise<unknown>
  getSync(key: string): unknown
  /** Must be called before each batch is written, and after the previous one is. */
  beforeBatch(batch: readonly { readonly type: 'put' | 'del'; readonly key: string }[]): void
}

const filteredRanges = (['archive', ...spoolTables] as const)
  .map(namespaceOf)
  .sort((a, b) => a - b)
  .map(boundsOf)

function isFiltered(key: string): boolean {
  return filteredRanges.some(({ first }) => key.startsWith(first))
}

/** `onScanError` receives the first error of the background scan that fills the filter. */
export function pointReads(
  database: Pick<Database, 'get' | 'getSync' | 'isOpen' | 'keys'>,
  onScanError?: (error: unknown) => void,
): PointReads {
  let hasFailed = false
  const scanFailed = (error: unknown): void => {
    if (!hasFailed && database.isOpen()) onScanError?.(error)
    hasFailed = true
  }
  const filter = keyFilter(async (after, limit) => {
    for (const { first, end } of filteredRanges) {
      if (after >= end) continue
      const from = after < first ? { gte: first } : { gt: after }
      const last = (await database.keys({ ...from, lt: end, limit })).at(-1)
      if (last === undefined) continue
      // An iterator skips damaged blocks, and reports them only if it reaches the end of its range.
      const keys = await database.keys({ ...from, lte: last })
      return keys.at(-1) === last ? keys : [...keys, last]
    }
    return []
  })
  const isAbsent = (key: string): boolean =>
    database.isOpen() && isFiltered(key) && !filter.mayHave(key)
  const opened = (key: string, value: string | undefined): unknown => {
    if (value !== undefined) return openRecord(key, value)
    if (isFiltered(key)) filter.missed().catch(scanFailed)
    return undefined
  }
  return {
    get: async (key) => (isAbsent(key) ? undefined : opened(key, await database.get(key))),
    getSync: (key) => (isAbsent(key) ? undefined : opened(key, database.getSync(key))),
    beforeBatch(batch) {
      const filtered = batch.filter(({ key }) => isFiltered(key))
      const put = filtered.flatMap(({ type, key }) => (type === 'put' ? key : []))
      filter.beforeCommit(put, filtered.length - put.length)
    },
  }
}
