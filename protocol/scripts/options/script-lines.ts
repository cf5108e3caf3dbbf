// Splits a script into lines and words as the schedulers do: finds the first command, joins
// continuation lines, and tokenizes directives.

/**
 * Typographic dashes that word processors and web pages substitute for `-`. No scheduler accepts
 * them.
 */
export const otherDashes = '\u2010-\u2015\u2212'

export function beginsWithOtherDash(word: string): boolean {
  return new RegExp(`^[${otherDashes}]`).test(word)
}

/** Returns the number of the first line that is neither blank nor a comment; 0 if there is none. */
export function firstCommandLine(script: string): number {
  return script.split('\n').findIndex((text) => /^\s*[^\s#]/.test(text)) + 1
}

const gridStart = new RegExp(
  `^\\s*#GRID(-ASK(?=\\s)|(?=\\s*(--[a-z]|[${otherDashes}]-?[a-z])))`,
  'i',
)

/**
 * [SCRIPT-2] Returns a `#GRID` or `#GRID-ASK` line with the standard prefix, or undefined for any
 * other line. An indented or lowercase prefix must be followed by an option, as it may be prose.
 */
export function gridDirective(text: string): string | undefined {
  const standard = text.replace(gridStart, (start) => start.trimStart().toUpperCase())
  // `#GRID` must be a complete word: `#GRIDLOCK` is a comment.
  return /^#GRID(?!\w)/.test(standard) ? standard : undefined
}

/** Like `firstCommandLine`, but also skips lines that start with a colon, as PBS does. */
export function firstPbsCommandLine(script: string): number {
  return script.split('\n').findIndex(isPbsCommand) + 1
}

export function isPbsCommand(text: string): boolean {
  return /^\s*[^\s#]/.test(text) && !text.startsWith(':')
}

/**
 * Splits words as sbatch does, which drops empty ones. A backslash outside quotes escapes whitespace
 * in Slurm 24.11, but not in 22.05. Each rejects the line that the other reads, so it escapes unless
 * it precedes an option or its value. Returns undefined for an unterminated quote.
 */
export function sbatchWords(text: string): string[] | undefined {
  return splitWords(text, { blankEnds: true })?.filter((word) => word !== '')
}

/**
 * Splits at whitespace, honoring quotes and backslashes. Returns undefined for an unterminated
 * quote.
 */
export function splitWords(
  text: string,
  { blankEnds = false, comments = true } = {},
): string[] | undefined {
  const words: string[] = []
  let word: string | undefined
  let quote = ''
  for (let at = 0; at < text.length; at++) {
    const character = text[at]!
    if (character === '\\') {
      const mayEnd = blankEnds && quote === '' && /\s/.test(text[at + 1] ?? '')
      if (mayEnd && (word === undefined || isOptionEnd(word, text.slice(at + 1, at + 64)))) continue
      word = (word ?? '') + (text[++at] ?? '')
    } else if (quote !== '') {
      if (character === quote) quote = ''
      else word += character
    } else if (character === '"' || character === "'") {
      quote = character
      word ??= ''
    } else if (comments && character === '#') {
      break
    } else if (/\s/.test(character)) {
      if (word !== undefined) words.push(word)
      word = undefined
    } else {
      word = (word ?? '') + character
    }
  }
  if (quote !== '') return undefined
  if (word !== undefined) words.push(word)
  return words
}

function isOptionEnd(word: string, rest: string): boolean {
  return /^(-\w|--[\w-]{1,64})$/.test(word) || /^\s+(-|#|$)/.test(rest)
}

/** Joins a line with its backslash continuations, and returns the number of extra lines. */
export function continued(
  lines: readonly string[],
  index: number,
): { readonly text: string; readonly more: number } {
  const parts = [lines[index]!]
  while (parts.at(-1)!.endsWith('\\') && index + parts.length < lines.length) {
    parts.push(lines[index + parts.length]!)
  }
  const more = parts.length - 1
  return { text: parts.map((part, i) => (i < more ? part.slice(0, -1) : part)).join(''), more }
}
