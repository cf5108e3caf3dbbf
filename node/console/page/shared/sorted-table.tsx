// A table of which the page has all rows: sorted by the column that one chooses, shown a part at a
// time, and saved whole. Order and part are in the address, so a page has one such table.

import { Money, Table, type Column } from './components.tsx'
import { grouped } from './format.ts'
import type { Shown } from './html.ts'
import { linkTo, usePlace } from './route.ts'
import { saveCsv } from './save.ts'
import { rowsCsv, sortedRows, type Valued } from './sorted-rows.ts'

export type SortedColumn<Row> = Column<Row> & Valued<Row>

/** The widest table then stays below 1,500 elements, with a picture above it. */
const rowsShown = 36

export function SortedTable<Row>({
  label,
  columns,
  rows,
  keyOf,
  file,
  csv,
}: {
  label: string
  columns: readonly SortedColumn<Row>[]
  /** In the order that holds until another is chosen. */
  rows: readonly Row[]
  keyOf: (row: Row) => string | number
  /** The name under which it is saved. */
  file: string
  /** For a file with more than the columns have. */
  csv?: (rows: readonly Row[]) => string
}): Shown {
  const { words, query } = usePlace()
  const by = query.get('sort') ?? ''
  const link = (sort: string, skip = 0): string =>
    linkTo(words.join('/'), { ...Object.fromEntries(query), sort, skip: skip || '' })
  const all = sortedRows(rows, columns, by)
  // Rows may have gone since the link was made.
  const asked = Math.max(0, Math.floor(Number(query.get('skip'))) || 0)
  const skip = asked < all.length ? asked : 0
  const end = Math.min(all.length, skip + rowsShown)
  return (
    <>
      <Table
        label={label}
        columns={columns}
        rows={all.slice(skip, end)}
        keyOf={keyOf}
        order={{ by, linkTo: link }}
      />
      <p class="parts">
        {end - skip < all.length && (
          <span class="note">
            {grouped(skip + 1)} to {grouped(end)} of {grouped(all.length)}
          </span>
        )}
        {skip > 0 && <a href={link(by, Math.max(0, skip - rowsShown))}>those before</a>}
        {end < all.length && <a href={link(by, end)}>the next ones</a>}
        <button
          type="button"
          class="link"
          onClick={() => saveCsv(csv ? csv(all) : rowsCsv(all, columns), file)}
        >
          save as CSV
        </button>
      </p>
    </>
  )
}

/** A column of words, from A to Z. */
export function textColumn<Row>(
  title: string,
  value: (row: Row) => string | undefined,
  cell: Column<Row>['cell'] = value,
): SortedColumn<Row> {
  return { title, sort: nameOf(title), value, cell }
}

/** A column of counts or of microcredits, the largest first. */
export function numberColumn<Row>(
  title: string,
  value: (row: Row) => number | bigint | undefined,
  cell: Column<Row>['cell'],
  unit = '',
): SortedColumn<Row> {
  return { title, sort: nameOf(`${title} ${unit}`), number: true, isDescending: true, value, cell }
}

/** A column of microcredits, in which only what is above zero counts and is shown. */
export function sumColumn<Row>(title: string, sum: (row: Row) => bigint): SortedColumn<Row> {
  return numberColumn(
    title,
    (row) => (sum(row) > 0n ? sum(row) : 0n),
    (row) => sum(row) > 0n && <Money amount={String(sum(row))} />,
    'credits',
  )
}

const nameOf = (title: string): string => (title.match(/\w+/g) ?? []).join('_')
