// The structured log: JSON lines on stderr, or readable lines when stderr is a terminal.
//
// Invariants: each event is one line of at most `lineBytesMax`. Possible secrets are redacted,
// whether recognized by field name or by value. A line is dropped and counted if it
// exceeds the rate limit or stderr is not being read. Logging never blocks or throws.

import { isoTime } from '../../protocol/base/months.ts'
import { controlCharacters } from '../../protocol/base/printable.ts'
import { clock } from './clock.ts'

export type Level = 'debug' | 'info' | 'warn' | 'error'
export type Fields = Readonly<Record<string, unknown>>

export interface Logger {
  log(level: Level, text: string, fields?: Fields): void
  debug(text: string, fields?: Fields): void
  info(text: string, fields?: Fields): void
  warn(text: string, fields?: Fields): void
  error(text: string, fields?: Fields): void
  /** Returns a logger that adds these fields to every line, such as `{ part: 'net' }`. */
  with(fields: Fields): Logger
  /** Returns the number of lines by level, and of dropped lines as `left_out`. */
  counters(): Readonly<Record<string, number>>
  /** Returns the lines that the sink has rejected since it last accepted one. */
  outage(): LogOutage | undefined
}

export interface LogOutage {
  readonly lines: number
  readonly cause: string
}

/** The destination of a logger: `process.stderr`, or an array in a test. */
export interface Sink {
  write(line: string, done: (error?: Error | null) => void): unknown
  /** Number of buffered bytes not yet written. */
  readonly writableLength?: number
}

export interface LoggerOptions {
  readonly sink: Sink
  readonly level: Level
  /** Writes human-readable lines instead of JSON. */
  readonly readable: boolean
  readonly linesPerSecondMax: number
  /** Returns epoch milliseconds. The default is the system clock. */
  readonly now?: () => number
}

const order: Readonly<Record<Level, number>> = { debug: 0, info: 1, warn: 2, error: 3 }
const lineBytesMax = 16 * 1024
const textBytesMax = 2 * 1024
const depthMax = 4
const membersMax = 64
/**
 * If the sink buffers more than this, it is not being read, and lines are dropped to bound memory.
 */
const waitingBytesMax = 4 * 1024 * 1024
const secretName = /secret|seed|private|password|passphrase|token|credential|authorization/i
const joinToken = /gridnode-join-v1\.[A-Za-z0-9_-]+/g

export function createLogger(options: LoggerOptions): Logger {
  const now = options.now ?? (() => clock.systemNow())
  const counts = { debug: 0, info: 0, warn: 0, error: 0, left_out: 0 }
  const bucket = { tokens: options.linesPerSecondMax, filledEpochMs: now(), leftOut: 0 }

  const refill = (epochMs: number): void => {
    const elapsedMs = Math.max(0, Math.min(1_000, epochMs - bucket.filledEpochMs))
    bucket.filledEpochMs = epochMs
    const earned = (elapsedMs * options.linesPerSecondMax) / 1_000
    bucket.tokens = Math.min(options.linesPerSecondMax, bucket.tokens + earned)
  }
  let outage: LogOutage | undefined
  const onWritten = (error?: Error | null): void => {
    if (error) counts.left_out += 1
    else bucket.leftOut += outage?.lines ?? 0
    outage = error ? { lines: (outage?.lines ?? 0) + 1, cause: error.message } : undefined
  }
  const write = (epochMs: number, level: Level, text: string, fields: Fields): void => {
    const shown = plain(fields, 0) as Fields
    const format = options.readable ? readableLine : jsonLine
    const line = format(epochMs, level, hide(cut(text)), shown)
    try {
      options.sink.write(line, onWritten)
    } catch (error) {
      onWritten(error as Error)
    }
  }
  const log = (level: Level, text: string, fields: Fields): void => {
    if (order[level] < order[options.level]) return
    counts[level] += 1
    const epochMs = now()
    refill(epochMs)
    if (bucket.tokens < 1 || (options.sink.writableLength ?? 0) > waitingBytesMax) {
      bucket.leftOut += 1
      counts.left_out += 1
      return
    }
    if (bucket.leftOut > 0) {
      write(epochMs, 'warn', 'log lines were dropped', { lines: bucket.leftOut })
      bucket.leftOut = 0
    }
    bucket.tokens -= 1
    write(epochMs, level, text, fields)
  }
  const wrap = (own: Fields): Logger => ({
    log: (level, text, fields = {}) => log(level, text, { ...own, ...fields }),
    debug: (text, fields = {}) => log('debug', text, { ...own, ...fields }),
    info: (text, fields = {}) => log('info', text, { ...own, ...fields }),
    warn: (text, fields = {}) => log('warn', text, { ...own, ...fields }),
    error: (text, fields = {}) => log('error', text, { ...own, ...fields }),
    with: (fields) => wrap({ ...own, ...fields }),
    counters: () => ({ ...counts }),
    outage: () => outage,
  })
  return wrap({})
}

/** Creates the daemon's logger. */
export function stderrLogger(options: {
  readonly level: Level
  readonly linesPerSecondMax: number
}): Logger {
  return createLogger({
    ...options,
    sink: process.stderr,
    readable: process.stderr.isTTY,
  })
}

function jsonLine(epochMs: number, level: Level, text: string, fields: Fields): string {
  const at = isoTime(epochMs)
  const line = JSON.stringify({ at, level, text, ...renamed(fields) })
  if (Buffer.byteLength(line) <= lineBytesMax) return `${line}\n`
  return `${JSON.stringify({ at, level, text, fields: 'too long' })}\n`
}

/** Renames fields that collide with the line's own keys. */
function renamed(fields: Fields): Fields {
  const own = ['at', 'level', 'text']
  return Object.fromEntries(
    Object.entries(fields).map(([key, value]) => [own.includes(key) ? `${key}_` : key, value]),
  )
}

function readableLine(epochMs: number, level: Level, text: string, fields: Fields): string {
  const parts = Object.entries(fields).map(([key, value]) => {
    const shown = typeof value === 'string' ? value : (JSON.stringify(value) ?? '')
    return `${key}=${/^[^\s"=]+$/.test(shown) ? shown : JSON.stringify(shown)}`
  })
  const mark = level === 'info' ? '' : `${level}: `
  const line = [isoTime(epochMs).slice(11, 23), mark + text, ...parts].join(' ')
  const safe = line.replace(controlCharacters, ' ')
  return `${safe.length > lineBytesMax ? `${safe.slice(0, lineBytesMax)}...` : safe}\n`
}

/**
 * Converts a value for logging: bounded in size, with secrets redacted, and bigints and bytes as
 * strings.
 */
function plain(value: unknown, depth: number): unknown {
  if (value === null || typeof value === 'boolean' || value === undefined) return value
  if (typeof value === 'string') return hide(cut(value))
  if (typeof value === 'number') return Number.isFinite(value) ? value : String(value)
  if (typeof value === 'bigint') return value.toString()
  if (typeof value !== 'object') return `[${typeof value}]`
  if (value instanceof Uint8Array) return `[${value.length} bytes]`
  if (depth >= depthMax) return '[...]'
  const inner = (one: unknown): unknown => plain(one, depth + 1)
  if (value instanceof Error) return plainError(value, inner)
  if (Array.isArray(value)) return value.slice(0, membersMax).map(inner)
  if (value instanceof Set) return [...value].slice(0, membersMax).map(inner)
  const entries =
    value instanceof Map
      ? [...value].map(([key, one]) => [String(key), one] as const)
      : Object.entries(value)
  return Object.fromEntries(
    entries
      .slice(0, membersMax)
      .map(([key, one]) => [key, secretName.test(key) ? '[secret]' : inner(one)]),
  )
}

function plainError(error: Error, inner: (value: unknown) => unknown): Fields {
  const code = (error as { code?: unknown }).code
  return {
    message: inner(error.message),
    ...(code === undefined ? {} : { code: inner(code) }),
    ...(error.cause === undefined ? {} : { cause: inner(error.cause) }),
    // The top stack frames, without the message.
    at: inner(
      error.stack
        ?.split('\n')
        .slice(1, 6)
        .map((line) => line.trim())
        .join(' < ') ?? '',
    ),
  }
}

function cut(text: string): string {
  return text.length <= textBytesMax ? text : `${text.slice(0, textBytesMax)}...`
}

function hide(text: string): string {
  return text.replace(joinToken, '[secret]')
}
