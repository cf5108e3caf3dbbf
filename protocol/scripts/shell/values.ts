// Represents what is known about a string before the job runs, and matches shell patterns. A value
// is a string in which Unicode noncharacters mark the unknown parts and the active wildcards.

/** The possible values of a word or variable. */
export type Values = readonly string[]

/** Any text. */
export const unknown = '\uFDD0'
/** A number, such as the index of an array task. */
export const digits = '\uFDD1'
/** Text that is unique to a run, so that no existing file has it in its name. */
export const unique = '\uFDD2'
export const star = '\uFDD3'
const question = '\uFDD4'
const bracket = '\uFDD5'
/** Separates the fields into which a word is split. */
export const separator = '\uFDD6'

export const valuesMax = 2000
export const valueLengthMax = 256 * 1024

const marks = /[\uFDD0-\uFDD5]/
const wildcards: Readonly<Record<string, string>> = { '*': star, '?': question, '[': bracket }

export function isFixed(value: string): boolean {
  return !marks.test(value)
}

export function hasWildcard(value: string): boolean {
  return /[\uFDD3-\uFDD5]/.test(value)
}

/** Returns the value if there is only one and it is entirely known. */
export function onlyValue(values: Values | undefined): string | undefined {
  const value = values?.length === 1 ? values[0] : undefined
  return value !== undefined && isFixed(value) ? value : undefined
}

/** Activates the wildcards of unquoted text. */
export function withWildcards(text: string): string {
  return text.replace(/[*?]|\[(?=[^\]/]{1,64}\])/g, (char) => wildcards[char] ?? char)
}

export function displayed(value: string): string {
  if (isFixed(value)) return value
  return value
    .replace(/[\uFDD0-\uFDD3]+/g, '*')
    .replaceAll(question, '?')
    .replaceAll(bracket, '[')
}

export function distinct(values: Values): Values {
  return values.length < 2 ? values : [...new Set(values)]
}

/** Returns one value that matches all of `values`: their common start and end. */
export function generalized(values: Values): string {
  const [first = ''] = values
  let start = first.length
  let end = first.length
  for (const value of values) {
    let same = 0
    while (same < start && value[same] === first[same]) same++
    start = same
    for (same = 0; same < end && value.at(-1 - same) === first.at(-1 - same);) same++
    end = Math.min(same, value.length - start)
  }
  end = Math.min(end, first.length - start)
  return first.slice(0, start) + unknown + first.slice(first.length - end)
}

/** A step of a pattern, which consumes one character or, if `isRepeated`, any number. */
interface Step {
  readonly isRepeated: boolean
  accepts(char: string): boolean
}

export type Pattern = readonly Step[]

export function compilePattern(value: string): Pattern {
  const steps: Step[] = []
  for (let at = 0; at < value.length; at++) {
    const char = value.charAt(at)
    const length = char === bracket ? bracketLength(value.slice(at, at + 70)) : 0
    if (char === star || char === unknown || char === question) {
      steps.push({ isRepeated: char !== question, accepts: () => true })
    } else if (char === digits) {
      steps.push({ isRepeated: false, accepts: isDigit }, { isRepeated: true, accepts: isDigit })
    } else if (length > 0) {
      steps.push(bracketStep(displayed(value.slice(at + 1, at + length - 1))))
      at += length - 1
    } else {
      const literal = char === bracket ? '[' : char
      steps.push({ isRepeated: false, accepts: (one) => one === literal })
    }
  }
  return steps
}

/**
 * Returns the offsets at which a match that starts at `from` can end, in ascending order. Unlike a
 * regular expression, it does not backtrack, so no pattern takes exponential time.
 */
export function matchEnds(pattern: Pattern, text: string, from = 0): readonly number[] {
  const ends: number[] = []
  let active: number[] = []
  activate(pattern, active, 0)
  for (let at = from; active.length > 0; at++) {
    if (active.at(-1) === pattern.length) ends.push(at)
    if (at >= text.length) break
    const next: number[] = []
    for (const index of active) {
      const step = pattern[index]
      if (step?.accepts(text.charAt(at))) activate(pattern, next, index + (step.isRepeated ? 0 : 1))
    }
    active = next
  }
  return ends
}

export function matches(pattern: Pattern, text: string): boolean {
  return matchEnds(pattern, text).at(-1) === text.length
}

function activate(pattern: Pattern, active: number[], first: number): void {
  if (first <= (active.at(-1) ?? -1)) return
  active.push(first)
  for (let index = first; pattern[index]?.isRepeated;) active.push(++index)
}

function isDigit(char: string): boolean {
  return char >= '0' && char <= '9'
}

function bracketLength(text: string): number {
  return /^.[!^]?(?:[[\uFDD5]:\w+:\]|[^\]])+\]/.exec(text)?.[0].length ?? 0
}

function bracketStep(body: string): Step {
  const isNegated = /^[!^]/.test(body)
  const members = body
    .slice(isNegated ? 1 : 0)
    .replace('[:digit:]', '0-9')
    .replace(/\[:(?:space|blank):\]/, ' \t')
    .replace(/\[:\w+:\]/, 'a-zA-Z0-9')
  const ranges = [...members.matchAll(/([^])(?:-([^]))?/g)]
  const has = (char: string): boolean =>
    ranges.some(([, low = '', high = low]) => char >= low && char <= high)
  return { isRepeated: false, accepts: (char) => has(char) !== isNegated }
}
