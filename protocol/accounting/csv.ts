// Writes tables as CSV (RFC 4180) that a spreadsheet reads as what they are: what a person has
// written stays text and is never a formula, and numbers stay numbers, negative ones too. What a
// cell is depends on its type, not on its look.

/** A bigint or a number is written as it is; texts are put in quotes. */
export type Cell = string | number | bigint | { readonly decimal: string }

/** After blanks and marks that cannot be seen, a spreadsheet would calculate from here on. */
const formula = /^[\s\p{Cf}]*['=+\-@＝＋－＠]|^[\s\p{Cf}]*[\t\r\n]/u
const controls = /[\u0000-\u0009\u000b-\u001f\u007f]/g

export interface CsvForm {
  /** Begins with a byte order mark, by which spreadsheets know UTF-8. */
  readonly hasMark?: boolean
  /** For spreadsheets that read 1.5 as the first of May: `;` between cells, decimals as `1,5`. */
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

/** Without a header: more of a table whose beginning was written before. */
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
  const guarded = formula.test(cell) ? `'${cell}` : cell
  return `"${guarded.replace(controls, '').replaceAll('"', '""')}"`
}
