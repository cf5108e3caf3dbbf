// Sorts table rows by a column and exports them as CSV.

import { csvText, type Cell } from '../../../../protocol/accounting/csv.ts'
import { credits } from './format.ts'

/** A bigint is in microcredits. Undefined means unknown and sorts last in either direction. */
export type Value = string | number | bigint | undefined

export interface Valued<Row> {
  /** Column name in the URL and the CSV file: snake case, including the unit. */
  readonly sort?: string
  /** The column sorts in descending order by default. */
  readonly isDescending?: boolean
  value?(row: Row): Value
}

/** @param by a column name, prefixed with `-` for the reverse order. The sort is stable. */
export function sortedRows<Row>(
  rows: readonly Row[],
  columns: readonly Valued<Row>[],
  by: string,
): readonly Row[] {
  const column = columns.find(({ sort }) => sort === by.replace(/^-/, ''))
  if (!column?.value) return rows
  const sign = by.startsWith('-') === (column.isDescending ?? false) ? 1 : -1
  const keyed = rows.map((row) => ({ row, key: keyOf(column.value!(row)) }))
  return keyed
    .sort(({ key: a }, { key: b }) =>
      a === undefined || b === undefined
        ? Number(a === undefined) - Number(b === undefined)
        : sign * (a < b ? -1 : Number(a > b)),
    )
    .map(({ row }) => row)
}

/** Returns a natural sort key: `node9` sorts before `Node10`. */
function keyOf(value: Value): Value {
  return typeof value !== 'string'
    ? value
    : value.toLowerCase().replace(/\d+/g, (digits) => digits.padStart(16, '0'))
}

/** Exports the columns that have a `value` function as CSV. */
export function rowsCsv<Row>(rows: readonly Row[], columns: readonly Valued<Row>[]): string {
  const valued = columns.filter((column) => 'value' in column)
  return csvText(
    valued.map(({ sort = '' }) => sort),
    rows.map((row) => valued.map((column) => cellOf(column.value!(row)))),
  )
}

function cellOf(value: Value): Cell {
  if (value === undefined) return { decimal: '' }
  return typeof value === 'bigint' ? { decimal: credits(value) } : value
}
