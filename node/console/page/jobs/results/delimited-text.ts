// Parses the beginning of a CSV or TSV file for a preview (RFC 4180, with a comma, semicolon or tab).
//
// Invariants: any input is accepted. The result is bounded by `previewLimits`.

import Papa from 'papaparse'

export const previewLimits = { rows: 200, columns: 50, cellCharacters: 500 } as const

const delimiters = ['\t', ';', ','] as const
type Delimiter = (typeof delimiters)[number]

export interface DelimitedTable {
  readonly delimiter: Delimiter
  /** The first row is usually the header. Rows may differ in length. Empty lines are omitted. */
  readonly rows: readonly (readonly string[])[]
  readonly hasMoreRows: boolean
  /** The length of the longest row, including the columns beyond the limit. */
  readonly columns: number
}

/**
 * Parses with the delimiter that splits the most rows into the same number of fields.
 *
 * @param isComplete false if `text` is only the beginning of the file, whose last row may be cut off
 */
export function parseDelimited(text: string, isComplete: boolean): DelimitedTable {
  const body = text.replaceAll(/\r\n?/g, '\n')
  const tables = delimiters.map((delimiter) => parseWith(body, delimiter, isComplete))
  // A tie favors the rarer delimiter: `1,5;2,5` has decimal commas, at which Papa's guess would split.
  return tables.reduce((best, table) => (regularRows(table) > regularRows(best) ? table : best))
}

function regularRows({ rows }: DelimitedTable): number {
  const widths = rows.map(({ length }) => length).filter((width) => width > 1)
  return Math.max(0, ...widths.map((width) => widths.filter((one) => one === width).length))
}

function parseWith(text: string, delimiter: Delimiter, isComplete: boolean): DelimitedTable {
  const { data, errors } = Papa.parse<string[]>(text, { delimiter, newline: '\n' })
  // After a stray quote, the following rows would disappear into one cell.
  if (errors.some(({ code }) => code === 'InvalidQuotes')) data.length = 0
  if (!isComplete && data.length > 1) data.pop()
  const all = data.filter((row) => row.length > 1 || row[0] !== '')
  const shown = all.slice(0, previewLimits.rows + 1)
  return {
    delimiter,
    rows: shown.map((row) => row.slice(0, previewLimits.columns).map(shortened)),
    columns: Math.max(0, ...shown.map(({ length }) => length)),
    hasMoreRows: !isComplete || shown.length < all.length,
  }
}

function shortened(cell: string): string {
  const max = previewLimits.cellCharacters
  return cell.length > max ? `${cell.slice(0, max - 1)}…` : cell
}
