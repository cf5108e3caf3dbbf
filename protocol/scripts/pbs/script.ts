// Parses a PBS script and the arguments of qsub, as qsub does. `#PBS` may be indented and must
// precede the first command. A backslash continues a line, and each line is a separate argument
// list.
//
// PBS Pro (OpenPBS) and Torque differ in their options, in whether stray words are an error, and in
// which duplicate resource wins: the first in PBS Pro, the last in Torque. For other duplicate
// options, the last wins.

import {
  addError,
  ignore,
  lastWins,
  newReading,
  otherDash,
  unknownOption,
  writtenAs,
  type DialectInput,
  type ParsedOption,
  type PbsFlavor,
  type Reading,
} from '../options/parser-state.ts'
import {
  beginsWithOtherDash,
  continued,
  firstPbsCommandLine,
  isPbsCommand,
} from '../options/script-lines.ts'
import { treatPbsOption } from './options.ts'
import { resolvePbsResources, splitPbsResources } from './resources.ts'

/** Option letters in getopt notation: a colon marks those that take a value. */
export const pbsLetters: Readonly<Record<PbsFlavor, string>> = {
  pbs: 'a:A:c:C:e:fhIj:J:k:l:m:M:N:o:p:q:r:R:S:u:v:VW:XzP:G',
  torque: 'a:A:b:c:C:d:D:e:EfF:hi:Ij:J:k:K:l:L:m:M:nN:o:p:P:q:r:S:t:T:u:v:Vw:W:Xxz',
}

/** Matches chunks, arrays and projects, which only PBS Pro has. */
const onlyPro = /(^|[\s,l])(select|place)=|(^|\s)-[JP]/
/** Syntax that only Torque accepts. The last pattern is a comment after options. */
const onlyTorque: readonly RegExp[] = [
  /(^|\s)-[tdwFnTxKLbiED](\s|$|[0-9./"'])/,
  /(^|[\s,])(procs|gres|naccesspolicy|gpus|feature|qos|advres|tpn|trl)=/,
  /nodes=[^\s,]*:gpus=/,
  /walltime=[0-9]+(:[0-9]+){3}/,
  /^-.*\s#/,
]

/**
 * Detects the PBS variant of a script: Torque if it uses Torque-only syntax. Otherwise PBS Pro is
 * assumed; the two then differ only for duplicate resources.
 */
export function pbsFlavor(script: string): PbsFlavor {
  const stop = firstPbsCommandLine(script)
  const lines = script
    .split('\n')
    .slice(0, stop === 0 ? undefined : stop - 1)
    .flatMap((text) => /^\s*#PBS\s*(.*)$/.exec(text)?.[1] ?? [])
  if (lines.some((words) => onlyPro.test(words))) return 'pbs'
  return lines.some((words) => onlyTorque.some((one) => one.test(words))) ? 'torque' : 'pbs'
}

export function readPbs(input: DialectInput, flavor: PbsFlavor): Reading {
  const reading = newReading(input)
  const command = commandOptions(
    reading,
    [...(input.variables ?? []), ...(input.args ?? [])],
    flavor,
  )
  const script = scriptOptions(reading, input.script ?? '', {
    flavor,
    prefix: prefixOf(command),
  })
  const all = [...script, ...command]
  const isList = (name: string): boolean => name === 'l' || name === 'W'
  const resources = splitPbsResources(
    reading,
    all.filter(({ name }) => name === 'l'),
    flavor,
  )
  for (const option of lastWins(
    reading,
    all.filter(({ name }) => name !== 'l'),
    isList,
  )) {
    treatPbsOption(reading, option, flavor)
  }
  resolvePbsResources(reading, resources, flavor)
  return reading
}

/**
 * Returns the directive prefix. -C on the command line changes it; an empty prefix disables
 * directives.
 */
function prefixOf(command: readonly ParsedOption[]): string {
  return command.findLast(({ name }) => name === 'C')?.value ?? '#PBS'
}

function scriptOptions(
  reading: Reading,
  script: string,
  { flavor, prefix }: { flavor: PbsFlavor; prefix: string },
): ParsedOption[] {
  const given: ParsedOption[] = []
  let stop = 0
  const lines = script.split('\n')
  for (let index = 0; index < lines.length; index++) {
    const line = index + 1
    const trimmed = lines[index]!.trimStart()
    if (prefix === '' || !trimmed.startsWith(prefix)) {
      // Continuation lines of a directive never reach this branch.
      if (stop === 0 && isPbsCommand(lines[index]!)) stop = line
      continue
    }
    if (stop > 0 && line > stop) {
      if (!/^#PBS\s*-/.test(trimmed)) continue
      const why = `it follows the first command (line ${stop}), where directives end`
      reading.ignored.push({ line, option: prefix, why })
      continue
    }
    const whole = continued(lines, index)
    index += whole.more
    const words = pbsWords(whole.text.trimStart().slice(prefix.length))
    const option = { line, written: prefix }
    if (words === undefined) {
      addError(reading, option, 'quote', 'unterminated quote')
      continue
    }
    const { rest } = readOptions(reading, words, { line, flavor, prefix, given })
    strayWords(reading, rest, { line, flavor, prefix })
  }
  return given
}

/** Reports words that are not part of an option. PBS Pro rejects the line; Torque ignores them. */
function strayWords(
  reading: Reading,
  rest: readonly string[],
  { line, flavor, prefix }: { line: number; flavor: PbsFlavor; prefix: string },
): void {
  const [first] = rest
  if (first === undefined) return
  const option = { name: '', value: '', line, written: prefix }
  const shown = rest.join(' ').slice(0, 60)
  const dashed = rest.find(beginsWithOtherDash)
  if (dashed !== undefined) otherDash(reading, option, dashed)
  else if (flavor === 'torque') ignore(reading, option, `'${shown}' is not part of any option`)
  else if (first.startsWith('#')) {
    const detail = `qsub rejects a comment after options: '${shown}'; remove it`
    addError(reading, option, 'stray_word', detail)
  } else {
    addError(reading, option, 'stray_word', `expected an option such as -l, got '${shown}'`)
  }
}

function commandOptions(
  reading: Reading,
  args: readonly string[],
  flavor: PbsFlavor,
): ParsedOption[] {
  const given: ParsedOption[] = []
  const { rest, command } = readOptions(reading, args, {
    line: 0,
    flavor,
    prefix: '',
    given,
  })
  reading.operands = rest
  if (command) reading.switches.command = true
  return given
}

interface Into {
  readonly line: number
  readonly flavor: PbsFlavor
  readonly prefix: string
  readonly given: ParsedOption[]
}

/** Parses options as GNU getopt does: flags may be combined, and operands are moved to the end. */
function readOptions(
  reading: Reading,
  words: readonly string[],
  { line, flavor, prefix, given }: Into,
): { rest: string[]; command: boolean } {
  const rest: string[] = []
  const known = pbsLetters[flavor]
  for (let at = 0; at < words.length; at++) {
    const word = words[at]!
    if (word === '--') return { rest: [...rest, ...words.slice(at + 1)], command: line === 0 }
    if (!/^-./.test(word)) {
      rest.push(word)
      continue
    }
    for (let i = 1; i < word.length; i++) {
      const letter = word[i]!
      const written = writtenAs(prefix, line, `-${letter}`)
      const found = /[A-Za-z]/.test(letter) ? known.indexOf(letter) : -1
      if (found < 0) {
        const others = known
          .replaceAll(':', '')
          .split('')
          .map((one) => `-${one}`)
        unknownOption(reading, { line, written }, `-${letter}`, word.length > 2 ? [] : others)
        break
      }
      if (known[found + 1] !== ':') {
        given.push({ name: letter, value: '', line, written })
        continue
      }
      const joined = word.slice(i + 1)
      const value = joined === '' ? words[++at] : joined
      if (value !== undefined) given.push({ name: letter, value, line, written })
      else addError(reading, { line, written }, 'missing_value', 'missing value')
      break
    }
  }
  return { rest, command: false }
}

/**
 * Splits a line into words, honoring quotes and backslashes. Returns undefined for an unterminated
 * quote.
 */
function pbsWords(text: string): string[] | undefined {
  const words: string[] = []
  let word: string | undefined
  for (let at = 0; at < text.length; at++) {
    const character = text[at]!
    if (character === '"' || character === "'") {
      const end = text.indexOf(character, at + 1)
      if (end < 0) return undefined
      word = (word ?? '') + text.slice(at + 1, end)
      at = end
    } else if (character === '\\' && at + 1 < text.length) {
      word = (word ?? '') + text[++at]!
    } else if (/\s/.test(character)) {
      if (word !== undefined) words.push(word)
      word = undefined
    } else {
      word = (word ?? '') + character
    }
  }
  if (word !== undefined) words.push(word)
  return words
}
