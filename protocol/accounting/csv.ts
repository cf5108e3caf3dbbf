// Formats tables as CSV (RFC 4180) that is safe to open in a spreadsheet: user-supplied text is
// never interpreted as a formula, and numbers, including negative ones, remain numbers. A cell's
// type, not its content, determines how it is written.

import { controlCharacters } from '../base/printable.ts'

/** Numbers and bigints are written as is; strings are quoted. */
export type Cell = string | number | bigint | { readonly decimal: string }

/**
 * Matches text that a spreadsheet could evaluate, also after whitespace or invisible characters.
 */
const formula = /^[\s\p{Cf}]*['=+\-@＝＋－＠]|^[\s\p{Cf}]*\n/u

export interface CsvForm {
  /** Starts with a byte order mark, so that spreadsheets detect UTF-8. */
  readonly hasMark?: boolean
  /** Uses `;` separators and decimal commas (`1,5`), for locales that read 1.5 as a date. */
  readonly hasCommas?: boolean
}

export function csvText(
  header: readonly string[],
  rows: Iterable<readonly Cell[]>,
  form: CsvForm = {},
): string {
  const head = header.join(form.hasCommas ? ';' : ',')
  return `${form.hasMark ? '\ufeff' : ''}${head}\r\n${csvRows(rows, form)}`
}

/** Formats rows without a header, to continue a table. */
export function csvRows(
  rows: Iterable<readonly Cell[]>,
  { hasCommas = false }: CsvForm = {},
): string {
  const between = hasCommas ? ';' : ','
  let text = ''
  for (const row of rows) text += `${row.map((one) => cellText(one, hasCommas)).join(between)}\r\n`
  return text
}

function cellText(cell: Cell, hasCommas: boolean): string {
  if (typeof cell === 'object') return hasCommas ? cell.decimal.replace('.', ',') : cell.decimal
  if (typeof cell !== 'string') return String(cell)
  // A control character must not hide a formula that its removal uncovers.
  const text = cell.replace(controlCharacters, (one) => (one === '\n' ? one : ''))
  return `"${formula.test(text) ? "'" : ''}${text.replaceAll('"', '""')}"`
}
