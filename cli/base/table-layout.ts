// Fits the columns of a table into the width of a terminal, which would wrap lines in mid-word.
//
// These steps are tried in order until the table fits: put headings on two lines, truncate the
// columns that allow it, wrap the last column between words, and continue in a further block that
// repeats the key columns.

export interface ColumnSize {
  readonly title: string
  readonly align?: 'right'
  /** Minimum width. Text is truncated with an ellipsis if the table is wider than the terminal. */
  readonly shrinkTo?: number
  /** Identifies a row, as the first column does, and is repeated in every block. */
  readonly isKey?: boolean
}

export interface PlacedColumn {
  /** The position in the table's columns. */
  readonly index: number
  readonly width: number
  readonly heading: readonly string[]
  readonly wraps: boolean
}

interface Measured extends ColumnSize {
  readonly index: number
  readonly cellWidth: number
  readonly wordWidth: number
}

export const columnGap = '  '
/** Narrower wrapped text is harder to read than a further block. */
const wrappedWidthMin = 16

/** Returns the blocks of a table. A block exceeds `width` only if its keys and one word do. */
export function tableBlocks(
  columns: readonly ColumnSize[],
  rows: readonly (readonly string[])[],
  width: number,
): readonly (readonly PlacedColumn[])[] {
  const all = columns.map((column, index): Measured => {
    const cells = rows.map((row) => row[index] ?? '')
    const words = cells.flatMap((cell) => cell.split(' '))
    return { ...column, index, cellWidth: widest(cells), wordWidth: widest(words) }
  })
  const whole = fitted(all, width)
  if (totalWidth(whole) <= width) return [whole]
  const keys = all.filter(({ index, isKey }) => index === 0 || isKey)
  // One long name must not push most columns into further blocks.
  const capped = (column: Measured): PlacedColumn => {
    const widthMax = Math.max(column.shrinkTo ?? Infinity, Math.floor(width / 4))
    return placed({ ...column, cellWidth: Math.min(column.cellWidth, widthMax) })
  }
  const blocks: Measured[][] = [[]]
  for (const column of all.filter((one) => !keys.includes(one))) {
    const block = blocks.at(-1)!
    const fits = totalWidth([...keys, ...block, column].map(capped)) <= width
    if (fits || block.length === 0) block.push(column)
    else blocks.push([column])
  }
  return blocks.map((block) => fitted([...keys, ...block], width))
}

/** Breaks a cell between words. A word that exceeds `width` gets a line of its own. */
export function cellLines(text: string, width: number): readonly string[] {
  return text.match(new RegExp(`\\S.{0,${width - 1}}(?= |$)|\\S+`, 'gu')) ?? ['']
}

export function displayWidth(text: string): number {
  return [...text].length
}

function fitted(columns: readonly Measured[], width: number): readonly PlacedColumn[] {
  const plain = columns.map((column) => placed(column))
  const folded = columns.map((column) => placed(column, foldedHeading(column)))
  const attempts = [plain, folded].map((start) => shrunk(columns, start, width))
  const fitting = [plain, folded, ...attempts].find((attempt) => totalWidth(attempt) <= width)
  if (fitting) return fitting
  const { align, wordWidth } = columns.at(-1)!
  const last = folded.at(-1)!
  const widthMin = Math.max(wrappedWidthMin, wordWidth, widest(last.heading))
  if (align === 'right' || widthMin >= last.width) return attempts[1]!
  const available = width - columnGap.length
  const others = shrunk(columns, folded.slice(0, -1), available - widthMin)
  const rest = Math.max(widthMin, available - totalWidth(others))
  return [...others, { ...last, width: rest, wraps: true }]
}

function placed({ index, title, cellWidth }: Measured, heading = [title]): PlacedColumn {
  return { index, heading, width: Math.max(cellWidth, widest(heading)), wraps: false }
}

function foldedHeading({ title, cellWidth }: Measured): string[] {
  const parts = /^(.+[ -])(.+)$/.exec(title)
  return parts && displayWidth(title) > cellWidth ? [parts[1]!.trim(), parts[2]!] : [title]
}

/** Narrows the widest column that may be truncated, until the columns fit or none is left. */
function shrunk(
  columns: readonly Measured[],
  start: readonly PlacedColumn[],
  width: number,
): readonly PlacedColumn[] {
  const result = start.map((column) => ({ ...column }))
  while (totalWidth(result) > width) {
    const [next] = result
      .filter((column, at) => column.width > (columns[at]!.shrinkTo ?? Infinity))
      .sort((a, b) => b.width - a.width)
    if (!next) break
    next.width -= 1
  }
  return result
}

function totalWidth(columns: readonly PlacedColumn[]): number {
  return columns.reduce((sum, { width }) => sum + width + columnGap.length, -columnGap.length)
}

function widest(texts: readonly string[]): number {
  return texts.reduce((max, text) => Math.max(max, displayWidth(text)), 0)
}
