// Reads ranges of archived records (protocol/base/archive.ts), including those that are not durable yet.

import { archiveKey } from '../../protocol/base/archive.ts'
import type { Tables } from '../../protocol/base/tables.ts'

type Row = readonly [key: string, record: unknown]

/** Both bounds are exclusive. */
interface KeyRange {
  readonly after: string
  readonly before: string
}

/** Returns the first durable records of `archive` in key order, as they are at the time of the call. */
export type ReadRange = (range: KeyRange, limit: number) => Promise<Row[]>

const readers = new WeakMap<Tables, ReadRange>()

export function attachRanges(tables: Tables, read: ReadRange): void {
  readers.set(tables, read)
}

/**
 * Returns the first archived records of a table in a range of ASCII keys, as they are at the time of
 * the call. If the page `isFull`, more may follow.
 */
export async function archivedRange(
  tables: Tables,
  table: string,
  range: KeyRange,
  limit: number,
): Promise<{ readonly records: readonly Row[]; readonly isFull: boolean }> {
  if (!tables.get('archivedTables')?.has(table)) return { records: [], isFull: false }
  const [after, before] = [archiveKey(table, range.after), archiveKey(table, range.before)]
  const pending = [...(tables.get('archive') ?? [])].filter(([key]) => key > after && key < before)
  // Each pending deletion may hide one of the durable records.
  const deleted = pending.filter(([, record]) => record === undefined).length
  const durable = (await readers.get(tables)?.({ after, before }, limit + deleted)) ?? []
  const records = [...new Map([...durable, ...pending])]
    .filter(([, record]) => record !== undefined)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .slice(0, limit)
    .map(([key, record]): Row => [key.slice(table.length + 1), record])
  return { records, isFull: records.length === limit }
}
