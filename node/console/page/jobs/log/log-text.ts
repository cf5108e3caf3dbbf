// The buffer of a task's output: contiguous blocks of complete lines. Text is added at either end
// and evicted from the opposite end.
//
// Invariant: only the last block changes, so the browser lays out only new text, however long the
// log is.

import { plain } from '../../shared/format.ts'

export interface Block {
  /** Byte range in the entire output; `to` is exclusive. */
  readonly from: number
  readonly to: number
  readonly text: string
  readonly lines: number
}

export interface LogText {
  readonly blocks: readonly Block[]
  /** Bytes of the last block, whose last line may be incomplete. */
  readonly open: Uint8Array
}

export const bufferBytesMax = 5_000_000
const blockBytes = 32 * 1024
const newLine = 10

export const noText: LogText = { blocks: [], open: new Uint8Array() }

export const startOf = ({ blocks }: LogText): number => blocks[0]?.from ?? 0
export const endOf = ({ blocks }: LogText): number => blocks.at(-1)?.to ?? 0
export const linesIn = (blocks: readonly Block[]): number =>
  blocks.reduce((sum, { lines }) => sum + lines, 0)

/** Appends bytes after the last block, or starts the buffer. Evicts the oldest text. */
export function withNewer(log: LogText, from: number, bytes: Uint8Array): LogText {
  if (bytes.length === 0) return log
  const isFirst = log.blocks.length === 0
  const closed = log.open.length > 0 ? log.blocks.slice(0, -1) : log.blocks
  const [begin, all] = isFirst
    ? wholeLines(from, bytes)
    : [from - log.open.length, joined(log.open, bytes)]
  const blocks = [...closed, ...blocksOf(begin, all)]
  const last = blocks.at(-1)!
  const first = blocks.findIndex((block) => last.to - block.from <= bufferBytesMax)
  return { blocks: blocks.slice(first), open: all.subarray(last.from - begin) }
}

/** Prepends bytes before the first block. Evicts the newest text, which can be loaded again. */
export function withOlder(log: LogText, from: number, bytes: Uint8Array): LogText {
  const [begin, whole] = wholeLines(from, bytes)
  const blocks = [...blocksOf(begin, whole), ...log.blocks]
  const kept = blocks.filter((block) => block.to - begin <= bufferBytesMax)
  return kept.length === blocks.length ? { blocks, open: log.open } : { ...noText, blocks: kept }
}

/**
 * Skips the partial first line of a chunk from the middle of the output, if another line follows.
 */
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

/** Returns the end of a block: after a newline if possible, and never inside a UTF-8 character. */
function endOfBlock(bytes: Uint8Array, at: number): number {
  let end = at + blockBytes
  if (end >= bytes.length) return bytes.length
  const line = bytes.lastIndexOf(newLine, end - 1)
  if (line >= at) return line + 1
  while ((bytes[end]! & 0xc0) === 0x80 && end > at + blockBytes - 4) end--
  return end
}

/** Returns the text as a terminal would finally display it, without colors. */
function shown(text: string): string {
  const bare = text.replace(/\u001b\[[0-9;?]*[A-Za-z]/g, '')
  return plain(bare.includes('\r') ? bare.split('\n').map(lastOfLine).join('\n') : bare)
}

/** Returns the text after the last carriage return, which overwrites the rest of the line. */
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
