// Performs the brace expansion of a shell word, as in `{a,b}.txt` and `part{01..20}`.

import { textWord, type Word, type WordPart } from './syntax/shell-syntax.ts'
import { digits, unknown } from './values.ts'

/** The unquoted braces and commas of a word, and the parts between them. */
type Token = string | WordPart

const wordsMax = 1024
const tokensMax = 1024

export function expandBraces(word: Word): readonly Word[] {
  if (!word.some((part) => isBare(part) && part.text.includes('{'))) return [word]
  const tokens = word.flatMap((part): readonly Token[] =>
    isBare(part) ? part.text.split(/([{},])/).filter((text) => text !== '') : [part],
  )
  if (tokens.length > tokensMax) return [word]
  const words: Word[] = []
  const pending = [tokens]
  for (let next; (next = pending.pop());) {
    const group = firstGroup(next)
    if (!group) {
      words.push(wordOf(next))
      continue
    }
    const { start, end, choices } = group
    const fits = words.length + pending.length + choices.length <= wordsMax
    for (const choice of fits ? choices.toReversed() : [[unknown]]) {
      pending.push([...next.slice(0, start), ...choice, ...next.slice(end + 1)])
    }
  }
  return words
}

/** Returns the numbers from `first` to `last`, or a pattern for them if there are many. */
export function numberRange(range: {
  first: number
  last: number
  step: number
  width: number
}): readonly string[] {
  const { first, last, width } = range
  const step = (Math.abs(range.step) || 1) * (last < first ? -1 : 1)
  const length = Math.floor((last - first) / step) + 1
  if (!(length <= 256)) return [digits]
  return Array.from({ length }, (_, at) => String(first + at * step).padStart(width, '0'))
}

function isBare(part: WordPart): part is WordPart & { kind: 'text' } {
  return part.kind === 'text' && !part.isQuoted
}

function wordOf(tokens: readonly Token[]): Word {
  const merged: Token[] = []
  for (const token of tokens) {
    const last = merged.at(-1)
    if (typeof token === 'string' && typeof last === 'string') merged.splice(-1, 1, last + token)
    else merged.push(token)
  }
  return merged.flatMap((token) => (typeof token === 'string' ? textWord(token) : token))
}

interface Group {
  readonly start: number
  readonly end: number
  readonly choices: readonly (readonly Token[])[]
}

function firstGroup(tokens: readonly Token[]): Group | undefined {
  const open: number[][] = []
  let first: Group | undefined
  for (const [end, token] of tokens.entries()) {
    if (token === '{') open.push([end])
    else if (token === ',') open.at(-1)?.push(end)
    else if (token === '}') {
      const marks = open.pop() ?? []
      const [start] = marks
      if (start === undefined || (first && first.start < start)) continue
      const listed = marks.map((mark, at) => tokens.slice(mark + 1, marks[at + 1] ?? end))
      const choices = listed.length > 1 ? listed : sequenceOf(listed[0] ?? [])
      if (choices) first = { start, end, choices }
    }
  }
  return first
}

function sequenceOf([text, ...rest]: readonly Token[]): readonly (readonly Token[])[] | undefined {
  if (typeof text !== 'string' || rest.length > 0) return undefined
  const [, from, to = '', step = '1'] =
    /^(-?\d+|[a-zA-Z])\.\.(-?\d+|[a-zA-Z])(?:\.\.(-?\d+))?$/.exec(text) ?? []
  if (from === undefined || /\d/.test(from) !== /\d/.test(to)) return undefined
  if (!/\d/.test(from)) {
    const range = {
      first: from.charCodeAt(0),
      last: to.charCodeAt(0),
      step: Number(step),
      width: 0,
    }
    return numberRange(range).map((code) => [String.fromCharCode(Number(code))])
  }
  const width = /^0\d/.test(from) || /^0\d/.test(to) ? Math.max(from.length, to.length) : 0
  const range = { first: Number(from), last: Number(to), step: Number(step), width }
  return numberRange(range).map((number) => [number])
}
