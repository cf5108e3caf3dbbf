// Output formatting shared by all commands: tables that fit the terminal, colors, credits, times
// and durations. These functions return text and do not print.

import { printable } from '../../protocol/base/printable.ts'
import { formatCredits, formatDuration } from '../../protocol/base/units.ts'
import {
  cellLines,
  columnGap,
  displayWidth,
  tableBlocks,
  type ColumnSize,
  type PlacedColumn,
} from './table-layout.ts'
import type { Terminal } from './terminal.ts'

export { printable } from '../../protocol/base/printable.ts'

export interface Style {
  bold(text: string): string
  dim(text: string): string
  green(text: string): string
  yellow(text: string): string
  red(text: string): string
  cyan(text: string): string
}

export function styleFor(colors: boolean): Style {
  // An import would evaluate every export of the module. The caller has checked the stream.
  const paint = (format: keyof Style) => (text: string) =>
    colors
      ? process.getBuiltinModule('node:util').styleText(format, text, { validateStream: false })
      : text
  return {
    bold: paint('bold'),
    dim: paint('dim'),
    green: paint('green'),
    yellow: paint('yellow'),
    red: paint('red'),
    cyan: paint('cyan'),
  }
}

export function paintState(state: string, style: Style): string {
  switch (state) {
    case 'done':
    case 'up':
      return style.green(state)
    case 'failed':
    case 'expired':
    case 'down':
      return style.red(state)
    case 'cancelled':
    case 'cannot run':
    case 'held':
    case 'suspended':
      return style.yellow(state)
    case 'running':
    case 'returning':
      return style.cyan(state)
    default:
      return state
  }
}

export interface Column extends ColumnSize {
  /** Applied after the column widths have been computed. */
  readonly paint?: (text: string, row: number) => string
}

/**
 * Formats a table with a header row. Every line ends in a newline. Cells must not contain newlines.
 */
export function table(
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
  layout: { readonly width: number; readonly style: Style; readonly indent?: number },
): string {
  const clean = rows.map((row) => row.map(printable))
  const indent = ' '.repeat(layout.indent ?? 0)
  const line = (block: readonly PlacedColumn[], cells: readonly string[], row?: number): string => {
    const parts = block.map(({ index, width }, at) => {
      const { align, paint } = columns[index]!
      const text = cut(cells[at] ?? '', width)
      const pad = ' '.repeat(Math.max(0, width - displayWidth(text)))
      const painted = row === undefined || !paint ? text : paint(text, row)
      return align === 'right' ? pad + painted : painted + pad
    })
    return `${indent}${parts.join(columnGap).trimEnd()}`
  }
  const blockText = (block: readonly PlacedColumn[]): string => {
    // Headings are aligned at the bottom, and cells at the top.
    const headings = transposed(block.map(({ heading }) => heading.toReversed())).toReversed()
    const body = clean.flatMap((row, at) => {
      const cells = block.map(({ index, width, wraps }) =>
        wraps ? cellLines(row[index] ?? '', width) : [row[index] ?? ''],
      )
      return transposed(cells).map((parts) => line(block, parts, at))
    })
    return [...headings.map((parts) => layout.style.bold(line(block, parts))), ...body, ''].join(
      '\n',
    )
  }
  return tableBlocks(columns, clean, layout.width - indent.length)
    .map(blockText)
    .join('\n')
}

/** Turns the lines of each cell into the cells of each line. */
function transposed(cells: readonly (readonly string[])[]): string[][] {
  const length = Math.max(...cells.map((lines) => lines.length))
  return Array.from({ length }, (_, at) => cells.map((lines) => lines[at] ?? ''))
}

/** A column with the function that formats its cell. */
export interface ItemColumn<Item> extends Column {
  readonly cell: (item: Item) => string
}

/** Formats a table for stdout, with one row per item. Columns that are `false` are omitted. */
export function itemTable<Item>(
  { terminal, style }: { readonly terminal: Terminal; readonly style: Style },
  items: readonly Item[],
  columns: readonly (ItemColumn<Item> | false)[],
): string {
  const shown = columns.filter((column) => column !== false)
  const rows = items.map((item) => shown.map(({ cell }) => cell(item)))
  return table(shown, rows, { width: terminal.out.columns(), style })
}

export function cut(text: string, width: number): string {
  if (displayWidth(text) <= width) return text
  return `${[...text].slice(0, Math.max(0, width - 1)).join('')}…`
}

/** Omits the middle of each word that would not fit on a line, such as a long path. */
export function shortWords(text: string, width: number): string {
  const half = Math.max(1, Math.floor((width - 1) / 2))
  return text.replace(/\S+/g, (word) => {
    const letters = [...word]
    return letters.length > width
      ? letters.toSpliced(half, letters.length - 2 * half, '…').join('')
      : word
  })
}

/** Formats microcredits exactly, for ledgers, invoices and rates. See also `amountText`. */
export function credits(amount: string | bigint): string {
  return formatCredits(BigInt(amount)).replace(' cr', '')
}

/** Formats the elapsed time, such as `2m` or `3h10m`. It is never negative. */
export function age(sinceEpochMs: number, nowEpochMs: number): string {
  return formatDuration(Math.max(0, Math.floor((nowEpochMs - sinceEpochMs) / 1000)))
}

/** Formats a UTC timestamp, such as `2026-11-20 11:51:43Z`. */
export function instant(epochMs: number): string {
  return `${new Date(epochMs).toISOString().slice(0, 19).replace('T', ' ')}Z`
}

/** Like `instant`, in the time zone of `clockText`: `2026-11-20 12:51:43+01:00`. */
export function localInstant(epochMs: number): string {
  const minutes = -new Date(epochMs).getTimezoneOffset()
  const size = Math.abs(minutes)
  const offset = `${minutes < 0 ? '-' : '+'}${two(Math.floor(size / 60))}:${two(size % 60)}`
  return instant(epochMs + minutes * 60_000).replace('Z', minutes === 0 ? 'Z' : offset)
}

/**
 * Formats a local time: `18:00` for today, `fri 18:00` for the next few days, otherwise with the
 * date.
 */
export function clockText(epochMs: number, nowEpochMs: number): string {
  const [at, now] = [new Date(epochMs), new Date(nowEpochMs)]

  const clock = `${two(at.getHours())}:${two(at.getMinutes())}`
  if (at.toDateString() === now.toDateString()) return clock
  const isNear = epochMs > nowEpochMs && epochMs - nowEpochMs < 6 * 86_400_000
  if (isNear) return `${weekdays[at.getDay()]} ${clock}`
  return `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())} ${clock}`
}

const weekdays = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat']

/** Converts the UTC timestamps in a message from the daemon to local time. */
export function inLocalTime(text: string, nowEpochMs: number): string {
  return text.replace(/\b\d{4}-\d{2}-\d{2} \d{2}:\d{2}:\d{2}Z/g, (time) =>
    clockText(Date.parse(time.replace(' ', 'T')), nowEpochMs),
  )
}

/** Formats a UTC date, such as `2026-11-20`. */
export function day(epochMs: number): string {
  return instant(epochMs).slice(0, 10)
}

/** Formats one document for --json. Amounts become decimal strings. */
export function jsonText(value: unknown): string {
  const plain = (_: string, one: unknown): unknown => (typeof one === 'bigint' ? String(one) : one)
  return `${JSON.stringify(value, plain, 2)}\n`
}

/** Pads a part of a date or time to two digits. */
export function two(number: number): string {
  return String(number).padStart(2, '0')
}
