// Output formatting shared by all commands: tables that fit the terminal, colors, credits, times
// and durations. These functions return text and do not print.

import { printable } from '../../protocol/base/printable.ts'
import { formatCredits, formatDuration } from '../../protocol/base/units.ts'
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
  const paint = (open: number, close: number) => (text: string) =>
    colors ? `\u001b[${open}m${text}\u001b[${close}m` : text
  return {
    bold: paint(1, 22),
    dim: paint(2, 22),
    green: paint(32, 39),
    yellow: paint(33, 39),
    red: paint(31, 39),
    cyan: paint(36, 39),
  }
}

export interface Column {
  readonly title: string
  readonly align?: 'right'
  /** Minimum width. Text is truncated with an ellipsis if the table is wider than the terminal. */
  readonly shrinkTo?: number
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
  const widths = columns.map((column, i) =>
    Math.max(displayWidth(column.title), ...clean.map((row) => displayWidth(row[i] ?? ''))),
  )
  shrink(columns, widths, layout.width - indent.length)
  const line = (cells: readonly string[], paint?: number): string => {
    const parts = columns.map((column, i) => {
      const text = cut(cells[i] ?? '', widths[i]!)
      const pad = ' '.repeat(Math.max(0, widths[i]! - displayWidth(text)))
      const painted = paint === undefined || !column.paint ? text : column.paint(text, paint)
      const last = i === columns.length - 1
      return column.align === 'right' ? pad + painted : last ? painted : painted + pad
    })
    return `${indent}${parts.join('  ').trimEnd()}\n`
  }
  const heading = layout.style.bold(line(columns.map((column) => column.title)).trimEnd())
  return `${heading}\n${clean.map((row, i) => line(row, i)).join('')}`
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

function shrink(columns: readonly Column[], widths: number[], width: number): void {
  const total = (): number => widths.reduce((sum, one) => sum + one, 0) + 2 * (widths.length - 1)
  while (total() > width) {
    let widest = -1
    columns.forEach((column, i) => {
      const slack = widths[i]! - (column.shrinkTo ?? widths[i]!)
      if (slack > 0 && (widest < 0 || widths[i]! > widths[widest]!)) widest = i
    })
    if (widest < 0) return
    widths[widest]! -= 1
  }
}

export function cut(text: string, width: number): string {
  if (displayWidth(text) <= width) return text
  return `${[...text].slice(0, Math.max(0, width - 1)).join('')}…`
}

function displayWidth(text: string): number {
  return [...text].length
}

/** Formats microcredits, which may be negative or a decimal string, as credits. */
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
