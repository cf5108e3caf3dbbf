// Splits a saved output of `sacct` into rows: with any delimiter or in fixed columns, as the command
// prints it or as an editor or a spreadsheet saves it.
//
// Invariant: a row below the header is never dropped or misaligned without an error.

import { gunzipSync } from 'node:zlib'
import { InputError, quoted } from './input-error.ts'

export interface Row {
  readonly line: number
  readonly cells: readonly string[]
}

export interface Table {
  /** In lower case, and with letters only. */
  readonly columns: readonly string[]
  readonly rows: Iterable<Row>
}

const bytesMax = 500 * 2 ** 20
/** Titles, prompts and warnings may precede the header. */
const preambleLinesMax = 100

/** Accepts UTF-8 and UTF-16, also compressed with gzip. */
export function decodeExport(file: Buffer): string {
  const bytes = file[0] === 0x1f && file[1] === 0x8b ? decompress(file) : file
  if (bytes.length > bytesMax) throw new InputError('it exceeds 500 MiB; export a shorter period')
  if (bytes.toString('latin1', 0, 4) === 'PK\x03\x04') {
    throw new InputError('it is a ZIP archive or a spreadsheet; extract it, or save it as CSV')
  }
  const isLittle = bytes[1] === 0 || bytes[0] === 0xff
  const isBig = bytes[0] === 0 || bytes[0] === 0xfe
  return new TextDecoder(isLittle ? 'utf-16le' : isBig ? 'utf-16be' : 'utf-8').decode(bytes)
}

function decompress(file: Buffer): Buffer {
  try {
    return gunzipSync(file, { maxOutputLength: bytesMax })
  } catch (cause) {
    throw new InputError(`cannot decompress it to at most 500 MiB: ${String(cause)}`, { cause })
  }
}

export function splitExport(text: string): Table {
  const lines = text.replaceAll('\ufeff', '').split(/\r\n|\r|\n/)
  for (const [at, line] of lines.slice(0, preambleLinesMax).entries()) {
    if (!/job[ _-]?id/i.test(line) || /\bsacct\s|--format/.test(line)) continue
    const split = splitterOf(line, lines[at + 1] ?? '')
    const columns = split?.(line)?.map(columnName)
    if (split && columns?.some(isId)) return { columns, rows: rowsOf(lines, at, columns, split) }
  }
  const first = lines.find((line) => line.trim() !== '')
  throw new InputError(
    first === undefined
      ? 'it is empty; check that sacct succeeded'
      : `expected a header with the column JobID, but the file begins with ${quoted(first)}; ` +
          'export with --parsable2, and without --noheader',
  )
}

/** Returns undefined if the line ends inside quotes. */
type Splitter = (line: string) => string[] | undefined

function splitterOf(header: string, next: string): Splitter | undefined {
  if (/^-+( -+)+ *$/.test(next)) {
    const spans = [...next.matchAll(/-+/g)].map(({ index, 0: { length } }) => [
      index,
      index + length,
    ])
    return (line) => spans.map(([from, to]) => line.slice(from, to).trim())
  }
  const delimiter = /[|\t;,]/.exec(header.trim())?.[0] ?? otherDelimiter(header)
  if (delimiter === undefined) return undefined
  // sacct itself quotes nothing, so a quotation mark in its output is part of a name.
  if (delimiter !== '|' || header.includes('"')) return (line) => splitQuoted(line, delimiter)
  return (line) => line.split('|').map((cell) => cell.trim())
}

/** That of `--delimiter`. */
function otherDelimiter(header: string): string | undefined {
  return /[^\w\s"#-]{1,8}/.exec(header)?.[0]
}

function splitQuoted(line: string, delimiter: string): string[] | undefined {
  const cells: string[] = []
  for (let at = 0; at <= line.length;) {
    while (line[at] === ' ') at++
    let close = at
    if (line[at] === '"') {
      close = line.indexOf('"', at + 1)
      while (close >= 0 && line[close + 1] === '"') close = line.indexOf('"', close + 2)
      if (close < 0) return undefined
    }
    const next = line.indexOf(delimiter, close)
    const end = next < 0 ? line.length : next
    cells.push((close > at ? line.slice(at + 1, close) : line.slice(at, end)).trim())
    at = end + delimiter.length
  }
  return cells
}

function* rowsOf(
  lines: readonly string[],
  headerAt: number,
  columns: readonly string[],
  split: Splitter,
): Generator<Row> {
  const named = columns.findLastIndex((name) => name !== '') + 1
  const idAt = columns.findIndex(isId)
  // With several such columns, it is unknown which of them contains the delimiter.
  const textAt = columns.filter(isFreeText).length === 1 ? columns.findIndex(isFreeText) : -1
  for (let at = headerAt + 1; at < lines.length; at++) {
    const line = at + 1
    let text = lines[at]!
    if (/^\s*(#|$|sacct: )/.test(text) || !/[^-=\s|:+]/.test(text)) continue
    let cells = split(text)
    while (!cells && at + 1 < Math.min(lines.length, line + 20))
      cells = split((text += lines[++at]))
    if (!cells) throw new InputError(`line ${line}: a quotation mark is not closed`)
    // Joined exports repeat the header.
    if (cells.every((cell) => cell === '') || isId(columnName(cells[idAt] ?? ''))) continue
    const excess = cells.length - columns.length
    if (excess > 0 && textAt >= 0 && (named < columns.length || cells.at(-1) !== '')) {
      cells.splice(textAt, excess)
    }
    if (cells.length < named || cells.slice(columns.length).some((cell) => cell !== '')) {
      const cause =
        excess < 0
          ? 'the line may be cut off'
          : 'a value may contain the delimiter, so export fewer columns'
      throw new InputError(
        `line ${line}: expected ${named} values, got ${cells.length} in ${quoted(text)}; ${cause}`,
      )
    }
    yield { line, cells }
  }
}

function columnName(cell: string): string {
  return cell.toLowerCase().replace(/[^a-z]/g, '')
}

function isFreeText(column: string): boolean {
  return /^(jobname|constraints|submitline|workdir|extra|std(in|out|err)|[a-z]*comment)$/.test(
    column,
  )
}

function isId(column: string): boolean {
  return column === 'jobid' || column === 'jobidraw'
}
