// The part of a task's output that the page keeps: blocks of whole lines, which follow one another
// without a gap. Text comes at both ends, and what is farthest from the reader goes.
//
// Invariant: a block that is followed by another one never changes, so the browser lays out only
// what is new, however long the log is.

import { plain } from '../../shared/format.ts'

export interface Block {
  /** Bytes of the whole output: its first, and the first behind it. */
  readonly from: number
  readonly to: number
  readonly text: string
  readonly lines: number
}

export interface LogText {
  readonly blocks: readonly Block[]
  /** Of the last block, whose last line may go on. */
  readonly open: Uint8Array
}

export const keptBytesMax = 5_000_000
const blockBytes = 32 * 1024
const newLine = 10

export const noText: LogText = { blocks: [], open: new Uint8Array() }

export const startOf = ({ blocks }: LogText): number => blocks[0]?.from ?? 0
export const endOf = ({ blocks }: LogText): number => blocks.at(-1)?.to ?? 0
export const linesIn = (blocks: readonly Block[]): number =>
  blocks.reduce((sum, { lines }) => sum + lines, 0)

/** What follows the last block, or is the first that is known. The oldest text makes room. */
export function withNewer(log: LogText, from: number, bytes: Uint8Array): LogText {
  if (bytes.length === 0) return log
  const isFirst = log.blocks.length === 0
  const closed = log.open.length > 0 ? log.blocks.slice(0, -1) : log.blocks
  const [begin, all] = isFirst
    ? wholeLines(from, bytes)
    : [from - log.open.length, joined(log.open, bytes)]
  const blocks = [...closed, ...blocksOf(begin, all)]
  const last = blocks.at(-1)!
  const first = blocks.findIndex((block) => last.to - block.from <= keptBytesMax)
  return { blocks: blocks.slice(first), open: all.subarray(last.from - begin) }
}

/** What comes before the first block. The newest text makes room, and can be asked for again. */
export function withOlder(log: LogText, from: number, bytes: Uint8Array): LogText {
  const [begin, whole] = wholeLines(from, bytes)
  const blocks = [...blocksOf(begin, whole), ...log.blocks]
  const kept = blocks.filter((block) => block.to - begin <= keptBytesMax)
  return kept.length === blocks.length ? { blocks, open: log.open } : { ...noText, blocks: kept }
}

/** A piece from the middle begins with the first line that is whole, if there is one. */
function wholeLines(from: number, bytes: Uint8Array): readonly [number, Uint8Array] {
  const end = from === 0 ? -1 : bytes.indexOf(newLine)
  return end < 0 || end === bytes.length - 1
    ? [from, bytes]
    : [from + end + 1, bytes.subarray(end + 1)]
}

function blocksOf(from: number, bytes: Uint8Array): Block[] {
  const blocks: Block[] = []
  for (let at = 0; at < bytes.length;) {
    const end = endOfBlock(bytes, at)
    const text = shown(new TextDecoder().decode(bytes.subarray(at, end)))
    blocks.push({ from: from + at, to: from + end, text, lines: text.split('\n').length - 1 })
    at = end
  }
  return blocks
}

/** Behind a line if it can be, and never within a character. */
function endOfBlock(bytes: Uint8Array, at: number): number {
  let end = at + blockBytes
  if (end >= bytes.length) return bytes.length
  const line = bytes.lastIndexOf(newLine, end - 1)
  if (line >= at) return line + 1
  while ((bytes[end]! & 0xc0) === 0x80 && end > at + blockBytes - 4) end--
  return end
}

/** As a terminal would have it in the end, without its colours. */
function shown(text: string): string {
  const bare = text.replace(/\u001b\[[0-9;?]*[A-Za-z]/g, '')
  return plain(bare.includes('\r') ? bare.split('\n').map(lastOfLine).join('\n') : bare)
}

/** What was written over the rest of the line. */
function lastOfLine(line: string): string {
  const whole = line.replace(/\r+$/, '')
  return whole.slice(whole.lastIndexOf('\r') + 1)
}

function joined(one: Uint8Array, other: Uint8Array): Uint8Array {
  const all = new Uint8Array(one.length + other.length)
  all.set(one)
  all.set(other, one.length)
  return all
}
