// Lists archived records in the order of their archiving, so that they can be deleted when they
// expire, without a scan. A queue consists of numbered pages, which are archived themselves.
//
// Invariant: every archived record of a queue's table is on at least one page. A page may also name
// records that have since been deleted or become resident again.

import { compareBytes } from '../../base/ids.ts'
import type { ArchivePage } from '../model/log-records.ts'
import type { CoreTables } from '../model/tables.ts'
import type { Turn } from '../model/turn.ts'

type View = Turn['view']

/** Between this number of finished records of a kind and twice as many stay in memory. */
export function residentMin({
  self,
}: {
  readonly self: Pick<Turn['self'], 'ledgerResident'>
}): number {
  return self.ledgerResident ?? 1_000
}

/** Returns whether a table whose records are all finished has a batch to archive. */
export function hasExcess(turn: Turn, table: keyof CoreTables): boolean {
  return turn.view.count(table) >= 2 * residentMin(turn)
}

/** Returns the oldest records of such a table, without sorting all of a large one. */
export function oldestBatch<Table extends keyof CoreTables>(
  turn: Turn,
  table: Table,
  timeOf: (record: CoreTables[Table]) => number,
): (readonly [string, CoreTables[Table]])[] {
  const some: (readonly [string, CoreTables[Table]])[] = []
  for (const row of turn.view.entries(table)) if (some.push(row) === 4 * residentMin(turn)) break
  return some
    .sort((a, b) => timeOf(a[1]) - timeOf(b[1]) || compareBytes(a[0], b[0]))
    .slice(0, residentMin(turn))
}

/** Archives the records of `page`, and appends it to the queue. */
export function archivePage(
  view: View,
  { table, queue }: { readonly table: keyof CoreTables; readonly queue: string },
  page: ArchivePage,
): void {
  for (const key of page.keys) view.archive(table, key)
  const { first, next } = view.get('archiveQueues', queue) ?? { first: 0, next: 0 }
  putPage(view, queue, next, page)
  view.put('archiveQueues', queue, { first, next: next + 1 })
}

export function putPage(view: View, queue: string, number: number, page: ArchivePage): void {
  view.put('archivePages', `${queue}/${number}`, page)
  view.archive('archivePages', `${queue}/${number}`)
}

export function pageAt(view: View, queue: string, number: number): ArchivePage | undefined {
  return view.get('archivePages', `${queue}/${number}`)
}

/**
 * Removes the oldest page if its `newest` is below `before`, and returns its keys. The caller deletes
 * the records.
 */
export function takeExpired(
  view: View,
  queue: string,
  before: number,
): readonly string[] | undefined {
  const known = view.get('archiveQueues', queue)
  const page = known && pageAt(view, queue, known.first)
  if (!known || !page || page.newest >= before) return undefined
  view.remove('archivePages', `${queue}/${known.first}`)
  view.put('archiveQueues', queue, { ...known, first: known.first + 1 })
  return page.keys
}

export function hasPages(view: View, queue: string): boolean {
  const known = view.get('archiveQueues', queue)
  return known !== undefined && known.first < known.next
}
