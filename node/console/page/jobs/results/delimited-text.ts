// Parses the beginning of a CSV or TSV file for a preview (RFC 4180, with a comma, semicolon or tab).
//
// Invariants: any input is accepted, in linear time. The result is bounded by `previewLimits`.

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
 * Parses with the delimiter that splits the most rows into as many fields as the first.
 *
 * @param isComplete false if `text` is only the beginning of the file, whose last row may be cut off
 */
export function parseDelimited(text: string, isComplete: boolean): DelimitedTable {
  const body = text.startsWith('\ufeff') ? text.slice(1) : text
  const tables = delimiters.map((delimiter) => parseWith(body, delimiter, isComplete))
  // A tie favors the rarer delimiter: `1,5;2,5` has decimal commas.
  return tables.reduce((best, table) => (regularRows(table) > regularRows(best) ? table : best))
}

function regularRows({ rows }: DelimitedTable): number {
  const width = rows[0]?.length ?? 0
  return width < 2 ? 0 : rows.filter(({ length }) => length === width).length
}

function parseWith(text: string, delimiter: Delimiter, isComplete: boolean): DelimitedTable {
  const rows: string[][] = []
  const fieldEnd = new RegExp(`[${delimiter}\\r\\n]|$`, 'g')
  let [at, columns] = [0, 0]
  for (;;) {
    while (text[at] === '\r' || text[at] === '\n') at++
    if (at >= text.length || rows.length > previewLimits.rows) break
    const row: string[] = []
    let count = 0
    do {
      const [quoted, rest] = quotedPart(text, at)
      fieldEnd.lastIndex = rest
      const end = fieldEnd.exec(text)!.index
      if (++count <= previewLimits.columns) row.push(shortened(quoted + text.slice(rest, end)))
      at = end + 1
    } while (text[at - 1] === delimiter)
    if (at > text.length && !isComplete && rows.length > 0) break
    rows.push(row)
    columns = Math.max(columns, count)
  }
  return { delimiter, rows, columns, hasMoreRows: !isComplete || at < text.length }
}

/** Returns the content of the quotes at `start`, if any, and the position after them. */
function quotedPart(text: string, start: number): readonly [content: string, end: number] {
  if (text[start] !== '"') return ['', start]
  let close = text.indexOf('"', start + 1)
  while (close >= 0 && text[close + 1] === '"') close = text.indexOf('"', close + 2)
  const content = text.slice(start + 1, close < 0 ? undefined : close).replaceAll('""', '"')
  return [content, close < 0 ? text.length : close + 1]
}

function shortened(cell: string): string {
  const max = previewLimits.cellCharacters
  return cell.length > max ? `${cell.slice(0, max - 1)}…` : cell
}
