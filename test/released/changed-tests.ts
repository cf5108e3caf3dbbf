// Finds the tests of a released file that no current test repeats. It compares what a test sends and
// expects: its literals, comparisons and property names, in their order. A test is therefore unchanged
// if it has only been moved, renamed, reformatted, extended or given other sites.

import { codeOf, pieces } from '../source-text.ts'

interface Span {
  readonly start: number
  readonly end: number
}

const testCall = /(?<![\w.])t(\.slow)?(?=\()/g
const setUpCall = /\b(open[A-Z]\w*|ctx\.\w+)(?=\()/g
const significant =
  /(?<=[^.]\.)[a-z]\w*|\b(\d[\w.]*|true|false|undefined)\b|[!=]==|(?<= )[<>]=?(?= )|!(?=[\w(])/g

/** Returns the significant tokens of each test in a file. */
export function testsIn(source: string): string[][] {
  const code = codeOf(source)
  const setUp = callsIn(code, setUpCall)
  const words = [...code.matchAll(significant)].map(({ 0: text, index }) => ({
    start: index,
    end: index + text.length,
  }))
  const tokens = [...pieces(source).filter(({ kind }) => kind !== 'comment'), ...words]
    .filter((token) => !setUp.some((call) => contains(call, token)))
    .toSorted((a, b) => a.start - b.start)
  return callsIn(code, testCall).map(({ start, end }) => {
    const body = { start: code.indexOf(',', start), end }
    return tokens
      .filter((token) => contains(body, token))
      .map((token) => source.slice(token.start, token.end))
  })
}

/** Returns the positions, among the tests of `source`, of those that none of `current` includes. */
export function changedTests(source: string, current: readonly (readonly string[])[]): number[] {
  return testsIn(source).flatMap((test, at) =>
    current.some((other) => isSubsequence(test, other)) ? [] : [at],
  )
}

/** Returns a source that registers only the tests for whose position `keeps` is true. */
export function withTests(source: string, keeps: (at: number) => boolean): string {
  return callsIn(codeOf(source), testCall).reduceRight(
    (text, { start, end }, at) =>
      keeps(at) ? text : `${text.slice(0, start)}void 0${text.slice(end)}`,
    source,
  )
}

function callsIn(code: string, callee: RegExp): Span[] {
  return [...code.matchAll(callee)].map(({ 0: name, index: start }) => {
    let end = start + name.length + 1
    for (let depth = 1; depth > 0 && end < code.length; end++) {
      if (code[end] === '(') depth++
      else if (code[end] === ')') depth--
    }
    return { start, end }
  })
}

function contains(outer: Span, inner: Span): boolean {
  return outer.start <= inner.start && inner.end <= outer.end
}

function isSubsequence(part: readonly string[], whole: readonly string[]): boolean {
  let found = 0
  for (const token of whole) if (token === part[found]) found++
  return found === part.length
}
