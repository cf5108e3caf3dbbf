// A table that is sorted, paginated and exported in the browser. The sort order and offset are in
// the URL, so a page can have only one such table.

import { Money, Table, type Column } from './components.tsx'
import { CsvButton } from './controls.tsx'
import { capitalized, grouped } from './format.ts'
import type { Rendered } from './html.ts'
import { linkTo, useRoute } from './route.ts'
import { saveCsv } from './save.ts'
import { rowsCsv, sortedRows, type Valued } from './sorted-rows.ts'

export type SortedColumn<Row> = Column<Row> & Valued<Row>

/** Keeps the widest table, with a chart above it, below 1,500 DOM elements. */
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
  /** Rows in their default order. */
  rows: readonly Row[]
  keyOf: (row: Row) => string | number
  /** Name of the downloaded file. */
  file: string
  /** Generates a CSV file with more data than the columns show. */
  csv?: (rows: readonly Row[]) => string
}): Rendered {
  const { words, query } = useRoute()
  const by = query.get('sort') ?? ''
  const link = (sort: string, skip = 0): string =>
    linkTo(words.join('/'), { ...Object.fromEntries(query), sort, skip: skip || '' })
  const all = sortedRows(rows, columns, by)
  // Rows may have been removed since the link was created.
  const requested = Math.max(0, Math.floor(Number(query.get('skip'))) || 0)
  const skip = requested < all.length ? requested : 0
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
        {skip > 0 && <a href={link(by, Math.max(0, skip - rowsShown))}>Previous</a>}
        {end < all.length && <a href={link(by, end)}>Next</a>}
        <CsvButton small onClick={() => saveCsv(csv ? csv(all) : rowsCsv(all, columns), file)} />
      </p>
    </>
  )
}

/** Creates a text column, sorted from A to Z. */
export function textColumn<Row>(
  title: string,
  value: (row: Row) => string | undefined,
  cell: Column<Row>['cell'] = value,
): SortedColumn<Row> {
  return { title: capitalized(title), sort: nameOf(title), value, cell }
}

/** Creates a column of counts or microcredits, sorted largest first. */
export function numberColumn<Row>(
  title: string,
  value: (row: Row) => number | bigint | undefined,
  cell: Column<Row>['cell'],
  unit = '',
): SortedColumn<Row> {
  return {
    title: capitalized(title),
    sort: nameOf(`${title} ${unit}`),
    number: true,
    isDescending: true,
    value,
    cell,
  }
}

export function countColumn<Row>(title: string, count: (row: Row) => number): SortedColumn<Row> {
  return numberColumn(title, count, (row) => grouped(count(row)))
}

/** Creates a column of microcredits that treats negative amounts as zero and leaves zero blank. */
export function sumColumn<Row>(title: string, sum: (row: Row) => bigint): SortedColumn<Row> {
  const column = numberColumn<Row>(
    title,
    (row) => (sum(row) > 0n ? sum(row) : 0n),
    (row) => sum(row) > 0n && <Money amount={sum(row)} />,
    'credits',
  )
  return labeled(`${title} (cr)`, column)
}

/** Changes the displayed title of a column. Its name in the URL and the CSV file is unchanged. */
export function labeled<Row>(title: string, column: SortedColumn<Row>): SortedColumn<Row> {
  return { ...column, title: capitalized(title) }
}

const nameOf = (title: string): string => (title.toLowerCase().match(/\w+/g) ?? []).join('_')
