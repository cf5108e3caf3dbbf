// Puts the rows of a table in the order that its reader has asked for, and writes them as a file.

import { csvText, type Cell } from '../../../../protocol/accounting/csv.ts'
import { credits } from './format.ts'

/** A bigint is microcredits. Undefined: not known, which stands last in either order. */
export type Value = string | number | bigint | undefined

export interface Valued<Row> {
  /** Its name in the address and in the file: snake case, with its unit. */
  readonly sort?: string
  /** The largest comes first. */
  readonly isDescending?: boolean
  value?(row: Row): Value
}

/** @param by the name of a column; with `-` before it the other way round. Equal rows stay. */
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

/** `node9` comes before `Node10`. */
function keyOf(value: Value): Value {
  return typeof value !== 'string'
    ? value
    : value.toLowerCase().replace(/\d+/g, (digits) => digits.padStart(16, '0'))
}

/** Of the columns that have a value. */
export function rowsCsv<Row>(rows: readonly Row[], columns: readonly Valued<Row>[]): string {
  const valued = columns.filter((column) => 'value' in column)
  return csvText(
    valued.map(({ sort = '' }) => sort),
    rows.map((row) => valued.map((column) => cellOf(column.value!(row)))),
  )
}

function cellOf(value: Value): Cell {
  if (value === undefined) return { decimal: '' }
  return typeof value === 'bigint' ? { decimal: credits(String(value)) } : value
}
