// Parses a Grid Engine script and the arguments of qsub, as qsub 8.1.9 does. `#$` may start any
// line, in the first column, and the directive ends at the next `#`. Each line is a separate
// argument list. Every word must belong to an option, and options cannot be abbreviated. The last
// occurrence of an option or resource wins.

import {
  addError,
  entry,
  ignore,
  lastWins,
  newReading,
  otherDash,
  unknownOption,
  writtenAs,
  type DialectInput,
  type ParsedOption,
  type Reading,
} from '../options/parser-state.ts'
import { beginsWithOtherDash } from '../options/script-lines.ts'
import { treatGridEngineOption } from './options.ts'
import { resolveGridEngine } from './resources.ts'

/** The number of arguments of each option. */
export const gridEngineArgCounts: Readonly<Record<string, number>> = Object.fromEntries([
  ...(
    '@ a A ac ar b binding c ckpt C dc display dl e h hold_jid hold_jid_ad i j js jsv jc l m ' +
    'masterq M N now o p P q r R sc shell S sync t tc u v w wd pty'
  )
    .split(' ')
    .map((name) => [name, 1] as const),
  ...'clear cwd hard help notify soft terse V verify verbose inherit nostdin noshell'
    .split(' ')
    .map((name) => [name, 0] as const),
  ['pe', 2] as const,
])

export function readGridEngine(input: DialectInput): Reading {
  const reading = newReading(input)
  const command = commandOptions(reading, input.args ?? [])
  const prefix = command.findLast(({ name }) => name === 'C')?.value ?? '#$'
  const script = scriptOptions(reading, input.script ?? '', prefix)
  const { given: defaults } = readWords(reading, input.defaults ?? [], { line: 0, prefix: '' })
  const all = cleared(reading, [...defaults, ...script, ...command])
  const { hard, soft } = bySoftness(all)
  for (const option of soft) ignore(reading, option, 'soft requests are only preferences')
  const isList = (name: string): boolean => /^(l|v|hold_jid|hold_jid_ad|ac|m|M)$/.test(name)
  const rest: ParsedOption[] = []
  for (const option of lastWins(reading, hard, isList)) {
    if (/^(l|pe|t|tc|binding)$/.test(option.name)) rest.push(option)
    else treatGridEngineOption(reading, option)
  }
  resolveGridEngine(reading, rest)
  return reading
}

function scriptOptions(reading: Reading, script: string, prefix: string): ParsedOption[] {
  if (prefix === '') return []
  return script.split('\n').flatMap((text, index) => {
    if (!text.startsWith(prefix)) return []
    const line = index + 1
    const found = lineWords(text.slice(prefix.length).split('#')[0]!)
    return readWords(reading, found, { line, prefix }).given
  })
}

function commandOptions(reading: Reading, args: readonly string[]): ParsedOption[] {
  const { given, rest } = readWords(reading, args, { line: 0, prefix: '' })
  reading.operands = rest
  return given
}

function readWords(
  reading: Reading,
  found: readonly string[],
  { line, prefix }: { line: number; prefix: string },
): { given: ParsedOption[]; rest: readonly string[] } {
  const given: ParsedOption[] = []
  for (let at = 0; at < found.length; at++) {
    const word = found[at]!
    if (line === 0 && (word === '--' || !word.startsWith('-') || word === '-')) {
      return { given, rest: found.slice(word === '--' ? at + 1 : at) }
    }
    if (beginsWithOtherDash(word)) {
      otherDash(reading, { line, written: prefix }, word)
      return { given, rest: [] }
    }
    if (!word.startsWith('-') || word === '-' || word === '--') {
      const detail = `'${word.slice(0, 60)}' is not part of any option; qsub rejects this line`
      addError(reading, { line, written: prefix }, 'stray_word', detail)
      return { given, rest: [] }
    }
    const name = word.slice(1)
    const written = writtenAs(prefix, line, word)
    const count = entry(gridEngineArgCounts, name)
    if (count === undefined) {
      const known = Object.keys(gridEngineArgCounts).map((one) => `-${one}`)
      unknownOption(reading, { line, written }, word, known)
      // Skip the following words, which may be its value.
      while (at + 1 < found.length && !found[at + 1]!.startsWith('-')) at++
      continue
    }
    const values = found.slice(at + 1, at + 1 + count)
    if (name === 'h') given.push({ name, value: 'u', line, written })
    else if (name === 'binding') at += takeBinding(given, found.slice(at + 1), { line, written })
    else if (values.length < count) {
      addError(reading, { line, written }, 'missing_value', 'missing value')
      return { given, rest: [] }
    } else {
      given.push({ name, value: values.join(' '), line, written })
      at += count
    }
  }
  return { given, rest: [] }
}

/** Parses `-binding [env|pe|set] strategy`. Returns the number of words consumed. */
function takeBinding(
  given: ParsedOption[],
  next: readonly string[],
  { line, written }: Pick<ParsedOption, 'line' | 'written'>,
): number {
  const many = /^(env|pe|set)$/.test(next[0] ?? '') ? 2 : 1
  given.push({ name: 'binding', value: next.slice(0, many).join(' '), line, written })
  return many
}

/** Drops the options that precede the last -clear. */
function cleared(reading: Reading, given: readonly ParsedOption[]): ParsedOption[] {
  const last = given.findLastIndex(({ name }) => name === 'clear')
  for (const option of given.slice(0, Math.max(0, last)))
    ignore(reading, option, 'it is reset by -clear')
  return given.slice(last + 1)
}

/** Separates hard and soft requests. -soft and -hard apply to all following -l and -q options. */
function bySoftness(given: readonly ParsedOption[]): {
  hard: ParsedOption[]
  soft: ParsedOption[]
} {
  const [hard, soft]: [ParsedOption[], ParsedOption[]] = [[], []]
  let isSoft = false
  for (const option of given) {
    if (option.name === 'soft') isSoft = true
    else if (option.name === 'hard') isSoft = false
    else if (isSoft && /^[lq]$/.test(option.name)) soft.push(option)
    else hard.push(option)
  }
  return { hard, soft }
}

/**
 * Splits a line at whitespace, as qsub does. From the first quote on, the rest of the line is one
 * word (a closing quote also opens the next string), and all quotes are removed.
 */
function lineWords(text: string): string[] {
  const quote = text.search(/["']/)
  if (quote < 0) return text.split(/\s+/).filter((word) => word !== '')
  const begin = text.slice(0, quote).search(/\S*$/)
  return [...lineWords(text.slice(0, begin)), text.slice(begin).trimEnd().replaceAll(/["']/g, '')]
}
