// Parses sh and bash scripts, and the common forms of csh and zsh. It accepts any text: a token that
// fits nowhere is skipped. The parsers on npm do not read csh, and are many times larger.

import {
  cursorIn,
  lineOf,
  nested,
  readArithmetic,
  readArray,
  readWord,
  take,
  type Cursor,
} from './read-word.ts'
import { plainText, textWord, type Redirection, type Statement, type Word } from './shell-syntax.ts'

interface ParsedShell {
  readonly body: Statement
  /** The nesting exceeds the limit, so the rest of the text was skipped. */
  readonly isTooDeep: boolean
}

const nothing: Statement = { kind: 'list', items: [] }
const keyword =
  /(?:if|then|elif|else|fi|endif|for|foreach|select|while|until|do|done|end|case|esac|function|time|[{}!]|\[\[)(?=[\s;&|<>()]|$)/y
const redirectionOperator = /(\d{0,4}|\{\w+\})(<<<|<<-?|&>>?|>>&?|>[&|]|<[&>]|[<>](?!\())/y
const cshSigns = /^#!.*csh\b|^[ \t]*(?:foreach \w+ ?\(|endif\b)/m

export function parseShell(script: string, firstLine = 1): ParsedShell {
  const nesting = { depth: 0, isTooDeep: false }
  const text = script.replaceAll('\r\n', '\n')
  const isCsh = !/^#!.*\b(?:ba|da|k|z)?sh\b/.test(text.slice(0, 200)) && cshSigns.test(text)
  const position = { at: 0, line: firstLine, countedTo: 0 }
  const body = readCommands({ text, isCsh, nesting, ...position, pending: [], readCommands }, false)
  return { body, isTooDeep: nesting.isTooDeep }
}

function readCommands(cursor: Cursor, isParenthesized: boolean): Statement {
  const body = readList(cursor, isParenthesized ? [')'] : [])
  take(cursor, /\)/y)
  return body
}

function skipBlanks(cursor: Cursor): void {
  while (take(cursor, /[ \t]+|\\\n|#[^\n]*/y));
}

function skipLines(cursor: Cursor): void {
  for (skipBlanks(cursor); take(cursor, /\n/y); skipBlanks(cursor)) readHereDocuments(cursor)
}

function nextKeyword(cursor: Cursor): string | undefined {
  keyword.lastIndex = cursor.at
  return keyword.exec(cursor.text)?.[0]
}

function takeKeyword(cursor: Cursor, ...names: readonly string[]): boolean {
  const name = nextKeyword(cursor)
  if (name === undefined || !names.includes(name)) return false
  cursor.at += name.length
  return true
}

/** Reads statements up to, but not including, one of the tokens in `ends`. */
function readList(cursor: Cursor, ends: readonly string[]): Statement {
  return nested(cursor, nothing, () => {
    const items: Statement[] = []
    for (skipLines(cursor); cursor.at < cursor.text.length; skipLines(cursor)) {
      const { text, at } = cursor
      const token = nextKeyword(cursor) ?? /^(?:;[;&]|\))/.exec(text.slice(at, at + 2))?.[0]
      if (token !== undefined && ends.includes(token)) break
      if (take(cursor, /;|&(?!>)|[|)]/y)) continue
      const body = readAndOr(cursor)
      items.push(take(cursor, /&(?!>)/y) ? { kind: 'subshell', body } : body)
      if (cursor.at === at) cursor.at++
    }
    return { kind: 'list', items }
  })
}

function readBlock(cursor: Cursor, ...ends: readonly string[]): Statement {
  const body = readList(cursor, ends)
  takeKeyword(cursor, ...ends)
  return body
}

function readAndOr(cursor: Cursor): Statement {
  const first = readPipeline(cursor)
  const rest = []
  for (let operator; (operator = take(cursor, /&&|\|\|/y));) {
    skipLines(cursor)
    rest.push({ isAnd: operator[0] === '&&', body: readPipeline(cursor) })
  }
  return rest.length === 0 ? first : { kind: 'andOr', first, rest }
}

function readPipeline(cursor: Cursor): Statement {
  const isNegated = takeKeyword(cursor, '!')
  const first = readCommand(cursor)
  const items = [first]
  while (take(cursor, /\|(?!\|)&?/y)) {
    skipLines(cursor)
    items.push(readCommand(cursor))
  }
  const body: Statement = items.length === 1 ? first : { kind: 'pipeline', items }
  return isNegated ? { kind: 'not', body } : body
}

function readCommand(cursor: Cursor): Statement {
  return nested(cursor, nothing, () => {
    skipBlanks(cursor)
    const body = readCompound(cursor)
    if (!body) return readSimple(cursor)
    const redirections: Redirection[] = []
    for (skipBlanks(cursor); readRedirection(cursor, redirections);) skipBlanks(cursor)
    return redirections.length === 0 ? body : { kind: 'redirected', body, redirections }
  })
}

function readCompound(cursor: Cursor): Statement | undefined {
  const expression = readArithmetic(cursor)
  if (expression) return { kind: 'arithmetic', expression }
  if (take(cursor, /\(/y)) return { kind: 'subshell', body: readCommands(cursor, true) }
  const definition = take(cursor, /function[ \t]+([\w:.-]+)(?:[ \t]*\(\))?|([\w:.-]+) *\( *\)/y)
  if (definition) {
    skipLines(cursor)
    const name = definition[1] ?? definition[2] ?? ''
    return { kind: 'function', name, body: readCommand(cursor) }
  }
  if (nextKeyword(cursor) === undefined) return undefined
  if (takeKeyword(cursor, '{')) return readBlock(cursor, '}')
  if (takeKeyword(cursor, 'if')) return cursor.isCsh ? readCshIf(cursor) : readIf(cursor)
  if (takeKeyword(cursor, 'for', 'foreach', 'select')) return readFor(cursor)
  if (takeKeyword(cursor, 'while')) return readWhile(cursor, false)
  if (takeKeyword(cursor, 'until')) return readWhile(cursor, true)
  if (takeKeyword(cursor, 'case')) return cursor.isCsh ? undefined : readCase(cursor)
  if (takeKeyword(cursor, '[[')) return readTest(cursor)
  if (take(cursor, /time[ \t]+(?!-)/y)) return readCommand(cursor)
  return takeKeyword(cursor, 'then', 'else', 'fi', 'do', 'done', 'esac', '}') ? nothing : undefined
}

function readIf(cursor: Cursor): Statement {
  const branches = []
  do {
    const condition = readBlock(cursor, 'then')
    branches.push({ condition, body: readList(cursor, ['elif', 'else', 'fi']) })
  } while (takeKeyword(cursor, 'elif'))
  takeKeyword(cursor, 'else')
  return { kind: 'if', branches, otherwise: readBlock(cursor, 'fi') }
}

function readCshCondition(cursor: Cursor): Statement {
  const line = lineOf(cursor)
  const words = take(cursor, /[ \t]*\(/y) ? readArray(cursor) : []
  skipBlanks(cursor)
  // The prefix prevents the evaluation of the expression by the rules of sh.
  const test = ['test', '(', '(', '('].map((text) => textWord(text))
  return { kind: 'simple', line, words: [...test, ...words], redirections: [] }
}

function readCshIf(cursor: Cursor): Statement {
  const branches = []
  do {
    const condition = readCshCondition(cursor)
    if (!takeKeyword(cursor, 'then')) {
      branches.push({ condition, body: readCommand(cursor) })
      return { kind: 'if', branches, otherwise: nothing }
    }
    branches.push({ condition, body: readList(cursor, ['else', 'endif']) })
  } while (take(cursor, /else[ \t]+if\b/y))
  takeKeyword(cursor, 'else')
  return { kind: 'if', branches, otherwise: readBlock(cursor, 'endif') }
}

function readWhile(cursor: Cursor, isUntil: boolean): Statement {
  const test = cursor.isCsh ? readCshCondition(cursor) : readBlock(cursor, 'do')
  const condition: Statement = isUntil ? { kind: 'not', body: test } : test
  return { kind: 'while', condition, body: readBlock(cursor, cursor.isCsh ? 'end' : 'done') }
}

function readFor(cursor: Cursor): Statement {
  skipBlanks(cursor)
  const line = lineOf(cursor)
  const expression = readArithmetic(cursor)
  if (expression) {
    const condition: Statement = { kind: 'arithmetic', expression }
    return { kind: 'while', condition, body: readLoopBody(cursor) }
  }
  const name = take(cursor, /\w+/y)?.[0] ?? ''
  skipLines(cursor)
  let words: readonly Word[] = [[{ kind: 'parameter', name: '@', isQuoted: true }]]
  if (take(cursor, /\(/y)) words = readArray(cursor)
  else if (take(cursor, /in\b/y)) words = readWords(cursor, [])
  return { kind: 'for', line, name, words, body: readLoopBody(cursor) }
}

function readLoopBody(cursor: Cursor): Statement {
  take(cursor, /[ \t]*;/y)
  skipLines(cursor)
  if (takeKeyword(cursor, '{')) return readBlock(cursor, '}')
  return readBlock(cursor, takeKeyword(cursor, 'do') ? 'done' : 'end')
}

function readCase(cursor: Cursor): Statement {
  skipBlanks(cursor)
  const subject = readWord(cursor)
  skipLines(cursor)
  take(cursor, /in\b/y)
  const branches = []
  let fallsThrough = false
  for (skipLines(cursor); cursor.at < cursor.text.length; skipLines(cursor)) {
    if (takeKeyword(cursor, 'esac')) break
    take(cursor, /\(/y)
    const patterns = readArray(cursor)
    branches.push({ patterns, body: readList(cursor, [';;', ';&', 'esac']) })
    if (take(cursor, /;;&|;[;&]/y)?.[0].endsWith('&')) fallsThrough = true
  }
  return { kind: 'case', subject, branches, fallsThrough }
}

/** Reads `[[ ... ]]`, in which operators are words and `=~` precedes a regular expression. */
function readTest(cursor: Cursor): Statement {
  const line = lineOf(cursor)
  const words = [textWord('[[')]
  for (skipLines(cursor); cursor.at < cursor.text.length; skipLines(cursor)) {
    if (take(cursor, /\]\]|;/y)) break
    const operator = take(cursor, /&&|\|\||[&|<>()]/y)?.[0]
    if (operator !== undefined) words.push(textWord(operator))
    else if (plainText(words.at(-1)) === '=~') words.push(readWord(cursor, ' \t\n'))
    else words.push(readWord(cursor))
  }
  return { kind: 'simple', line, words, redirections: [] }
}

function readSimple(cursor: Cursor): Statement {
  const line = lineOf(cursor)
  const redirections: Redirection[] = []
  return { kind: 'simple', line, words: readWords(cursor, redirections), redirections }
}

function readWords(cursor: Cursor, redirections: Redirection[]): readonly Word[] {
  const words: Word[] = []
  for (;;) {
    skipBlanks(cursor)
    if (readRedirection(cursor, redirections)) continue
    const { at } = cursor
    const word: Word = take(cursor, /\(/y)
      ? [{ kind: 'array', words: readArray(cursor) }]
      : readWord(cursor)
    if (cursor.at === at) return words
    words.push(word)
  }
}

function readRedirection(cursor: Cursor, redirections: Redirection[]): boolean {
  const [, descriptor = '', operator] = take(cursor, redirectionOperator) ?? []
  if (operator === undefined) return false
  take(cursor, /(?:! )?[ \t]*/y)
  skipBlanks(cursor)
  const { at } = cursor
  const redirection = { operator, descriptor, line: lineOf(cursor), target: readWord(cursor) }
  redirections.push(redirection)
  if (operator === '<<' || operator === '<<-') {
    const source = cursor.text.slice(at, cursor.at)
    const delimiter = source.replace(/['"\\]/g, '')
    redirection.target = []
    cursor.pending.push({ redirection, delimiter, isQuoted: delimiter !== source })
  }
  return true
}

function readHereDocuments(cursor: Cursor): void {
  for (const { redirection, delimiter, isQuoted } of cursor.pending.splice(0)) {
    redirection.line = lineOf(cursor)
    let body = ''
    while (cursor.at < cursor.text.length) {
      const whole = take(cursor, /([^\n]*)\n?/y)?.[1] ?? ''
      const line = redirection.operator === '<<-' ? whole.replace(/^\t+/, '') : whole
      if ((cursor.isCsh ? line.replace(/['"]/g, '') : line) === delimiter) break
      body += `${line}\n`
    }
    redirection.target = isQuoted
      ? textWord(body, true)
      : readWord(cursorIn(cursor, body, redirection.line), '', true)
  }
}
