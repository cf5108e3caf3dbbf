// Reads one shell word: its quotes, escapes, parameters and substitutions. A construct that is not
// closed ends with the text.

import {
  textWord,
  type Parameter,
  type Redirection,
  type Statement,
  type Word,
  type WordPart,
} from './shell-syntax.ts'

export interface Cursor {
  readonly text: string
  readonly isCsh: boolean
  /** Shared with the cursors of backquotes and here-documents. */
  readonly nesting: { depth: number; isTooDeep: boolean }
  at: number
  /** The line number at offset `countedTo`. */
  line: number
  countedTo: number
  /** The here-documents whose bodies start on the next line. */
  pending: { redirection: Redirection; delimiter: string; isQuoted: boolean }[]
  /** Reads commands up to and including `)`, or to the end of the text. */
  readCommands(cursor: Cursor, isParenthesized: boolean): Statement
}

const nestingMax = 64
const expressionLengthMax = 1024
const wordEnds = ' \t\n;&|<>()'
const ordinary = /[^\s;&|<>()\\'"`$/}\]]+/y
const parameterName = /[A-Za-z_]\w*|[\d@*#?$!-]/y
const bracedName = /([#!](?=[\w@*]))?([A-Za-z_]\w*|\d+|[@*#?$!-])?/y
const parameterOperator = /:?[-=+?]|##?|%%?|\/[/#%]?|\^\^?|,,?|[:@]/y
const cshModifiers: Readonly<Record<string, readonly [operator: string, pattern: string]>> = {
  ':r': ['%', '.*'],
  ':e': ['##', '*.'],
  ':h': ['%', '/*'],
  ':t': ['##', '*/'],
}

/** Consumes and returns the match of a sticky expression. */
export function take(cursor: Cursor, expression: RegExp): RegExpExecArray | undefined {
  expression.lastIndex = cursor.at
  const match = expression.exec(cursor.text) ?? undefined
  if (match) cursor.at += match[0].length
  return match
}

export function lineOf(cursor: Cursor): number {
  const end = Math.min(cursor.at, cursor.text.length)
  for (; cursor.countedTo < end; cursor.countedTo++) {
    if (cursor.text[cursor.countedTo] === '\n') cursor.line++
  }
  return cursor.line
}

/** Calls `read` one level deeper. At the limit, skips the rest of the text instead. */
export function nested<T>(cursor: Cursor, fallback: T, read: () => T): T {
  if (cursor.nesting.depth >= nestingMax) {
    cursor.nesting.isTooDeep = true
    cursor.at = cursor.text.length
    return fallback
  }
  cursor.nesting.depth++
  const result = read()
  cursor.nesting.depth--
  return result
}

export function cursorIn(outer: Cursor, text: string, line: number): Cursor {
  return { ...outer, text, at: 0, line, countedTo: 0, pending: [] }
}

/** Reads up to an unquoted character of `ends`. With `isQuoted`, reads as within double quotes. */
export function readWord(cursor: Cursor, ends = wordEnds, isQuoted = false): Word {
  const parts: WordPart[] = []
  const { text } = cursor
  while (cursor.at < text.length) {
    const char = text.charAt(cursor.at)
    if (ends === wordEnds && readParenthesized(cursor, parts)) continue
    if (ends.includes(char)) break
    const run = take(cursor, ordinary)?.[0]
    if (run !== undefined) {
      append(parts, run, isQuoted)
      continue
    }
    cursor.at++
    if (char === '\\') readEscape(cursor, parts, isQuoted ? `$\`\\${ends}` : undefined)
    else if (char === "'" && !isQuoted) append(parts, readUntil(cursor, "'"), true)
    else if (char === '"' && ends !== '') readDoubleQuoted(cursor, parts)
    else if (char === '`') parts.push(readBackquoted(cursor, isQuoted))
    else if (char === '$') nested(cursor, undefined, () => readDollar(cursor, parts, isQuoted))
    else append(parts, char, isQuoted)
  }
  return parts
}

/** Reads the words of an array, after its opening parenthesis. */
export function readArray(cursor: Cursor): readonly Word[] {
  return nested(cursor, [], () => {
    const words: Word[] = []
    for (let depth = 1; depth > 0 && cursor.at < cursor.text.length;) {
      if (take(cursor, /[\s;&|<>]+|\\\n|#.*/y)) continue
      if (take(cursor, /\(/y)) depth++
      else if (take(cursor, /\)/y)) depth--
      else words.push(readWord(cursor))
    }
    return words
  })
}

/** Reads `((...))`, unless the parentheses at the cursor are those of nested subshells. */
export function readArithmetic(cursor: Cursor): Word | undefined {
  const { text, at } = cursor
  if (!text.startsWith('((', at)) return undefined
  let end = at + 2
  for (let depth = 1; end < Math.min(text.length, at + expressionLengthMax); end++) {
    if (text[end] === '(') depth++
    else if (text[end] === ')' && --depth === 0) break
  }
  if (!text.startsWith('))', end)) return undefined
  const inner = cursorIn(cursor, text.slice(at + 2, end), lineOf(cursor))
  cursor.at = end + 2
  return readWord(inner, '', true)
}

function append(parts: WordPart[], text: string, isQuoted: boolean): void {
  const last = parts.at(-1)
  if (last?.kind === 'text' && last.isQuoted === isQuoted) {
    parts[parts.length - 1] = { kind: 'text', text: last.text + text, isQuoted }
  } else parts.push({ kind: 'text', text, isQuoted })
}

function readUntil(cursor: Cursor, end: string): string {
  const found = cursor.text.indexOf(end, cursor.at)
  const text = cursor.text.slice(cursor.at, found < 0 ? undefined : found)
  cursor.at += text.length + 1
  return text
}

/** Reads a process substitution, the array of an assignment, or an extended pattern. */
function readParenthesized(cursor: Cursor, parts: WordPart[]): boolean {
  const { text, at } = cursor
  if (text[at + 1] === '(' && take(cursor, /[<>]\(/y)) {
    parts.push({ kind: 'process', body: cursor.readCommands(cursor, true) })
    return true
  }
  const before = text.charAt(at - 1)
  if (text[at] !== '(' || parts.length === 0 || !'=?*+@!'.includes(before)) return false
  cursor.at++
  const words = readArray(cursor)
  const last = parts.at(-1)
  if (before === '=') parts.push({ kind: 'array', words })
  else if (last?.kind === 'text') {
    // `*` matches everything that the extended pattern does.
    parts[parts.length - 1] = { ...last, text: `${last.text.slice(0, -1)}*` }
  }
  return true
}

function readEscape(cursor: Cursor, parts: WordPart[], escapable: string | undefined): void {
  const char = cursor.text.charAt(cursor.at++)
  if (char === '\n') return
  append(parts, escapable === undefined || escapable.includes(char) ? char : `\\${char}`, true)
}

function readDoubleQuoted(cursor: Cursor, parts: WordPart[]): void {
  const inner = readWord(cursor, '"', true)
  cursor.at++
  if (inner.length === 0) append(parts, '', true)
  for (const part of inner) parts.push(part)
}

function readBackquoted(cursor: Cursor, isQuoted: boolean): WordPart {
  const line = lineOf(cursor)
  const start = cursor.at
  while (cursor.at < cursor.text.length && cursor.text[cursor.at] !== '`') {
    cursor.at += cursor.text[cursor.at] === '\\' ? 2 : 1
  }
  const escape = isQuoted ? /\\([$`\\"])/g : /\\([$`\\])/g
  const text = cursor.text.slice(start, cursor.at++).replace(escape, '$1')
  const body = cursor.readCommands(cursorIn(cursor, text, line), false)
  return { kind: 'substitution', body, isQuoted }
}

function readDollar(cursor: Cursor, parts: WordPart[], isQuoted: boolean): undefined {
  const expression = readArithmetic(cursor)
  if (expression) parts.push({ kind: 'arithmetic', expression })
  else if (take(cursor, /\(/y)) {
    parts.push({ kind: 'substitution', body: cursor.readCommands(cursor, true), isQuoted })
  } else if (take(cursor, /\{/y)) parts.push(readBraced(cursor, isQuoted))
  else if (take(cursor, /\[/y)) parts.push({ kind: 'arithmetic', expression: readIndex(cursor) })
  else if (!isQuoted && take(cursor, /'/y)) append(parts, readAnsiQuoted(cursor), true)
  else if (isQuoted || cursor.text[cursor.at] !== '"') {
    const name = take(cursor, parameterName)?.[0]
    if (name === undefined) append(parts, '$', isQuoted)
    else parts.push({ kind: 'parameter', name, isQuoted, ...readCshSuffix(cursor) })
  }
}

function readAnsiQuoted(cursor: Cursor): string {
  let text = ''
  while (cursor.at < cursor.text.length && !take(cursor, /'/y)) {
    const [run = '', escaped] = take(cursor, /[^\\']+|\\([^]?)/y) ?? []
    text += escaped === undefined ? run : ({ n: '\n', t: '\t', r: '\r' }[escaped] ?? escaped)
  }
  return text
}

function readIndex(cursor: Cursor): Word {
  const index = readWord(cursor, ']\n')
  cursor.at++
  return index
}

function readCshSuffix(cursor: Cursor): Partial<Parameter> {
  if (!cursor.isCsh) return {}
  // Indexes start at 1 in csh.
  const index = take(cursor, /\[/y) && { index: [...readIndex(cursor), ...textWord('-1')] }
  const modifier = cshModifiers[take(cursor, /:[reht]/y)?.[0] ?? '']
  return { ...index, ...(modifier && { operator: modifier[0], operand: textWord(modifier[1]) }) }
}

function readBraced(cursor: Cursor, isQuoted: boolean): Parameter {
  const [, prefix = '', name = ''] = take(cursor, bracedName) ?? []
  const suffix = readCshSuffix(cursor)
  const index = take(cursor, /\[/y) && { index: readIndex(cursor) }
  const operator = take(cursor, parameterOperator)?.[0] ?? ''
  const isDefault = /[-=+?]/.test(operator)
  const operand = readWord(cursor, operator.startsWith('/') ? '/}' : '}', isQuoted && isDefault)
  const replacement = take(cursor, /\//y) ? readWord(cursor, '}') : []
  cursor.at++
  const parameter = { name, prefix, operator, operand, replacement, isQuoted }
  return { kind: 'parameter', ...parameter, ...index, ...suffix }
}
