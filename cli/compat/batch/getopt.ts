// Parses batch command options in two styles: getopt (`-j ID`, `-jID`, `-nP`, `--jobs=ID`, and
// unambiguous abbreviations of long options), and the single-dash long options of Grid Engine and
// LSF (`-terse`, `-o F`).

import { failure, type CommandFailure } from '../../base/failure.ts'

export interface Given {
  readonly name: string
  readonly value: string
  /** The option as separate arguments. Absent if it comes from a variable. */
  readonly words?: readonly string[]
}

export interface Parsed {
  readonly given: readonly Given[]
  readonly operands: readonly string[]
  has(name: string): boolean
  /** Returns the last value given for the option. */
  value(name: string): string | undefined
  values(name: string): readonly string[]
}

interface GetoptRules {
  readonly command: string
  /** `jobs j =`, `noheader h`, `long l ?`: name, letter or `-`, and whether it takes a value. */
  readonly options: readonly string[]
  /** Options are single-dash long options. */
  readonly words?: boolean
  /** With `words`, a value may be attached to its option, as in `-ualice`. */
  readonly joined?: boolean
}

interface Spec {
  readonly name: string
  readonly letter: string
  readonly takes: '=' | '?' | ''
}

/** Creates a usage error with the exit code that the batch commands use. */
export function badUsage(command: string, message: string): CommandFailure {
  return failure('usage', `${command}: error: ${message}`)
}

export function getopt(args: readonly string[], rules: GetoptRules): Parsed {
  const specs = rules.options.map((line): Spec => {
    const [name = '', letter = '-', takes = ''] = line.split(' ')
    return { name, letter, takes: takes as Spec['takes'] }
  })
  const given: Given[] = []
  const operands: string[] = []
  let at = 0
  const valueAfter = (shown: string): string => {
    const value = args[++at]
    if (value === undefined) throw badUsage(rules.command, `option '${shown}' requires an argument`)
    return value
  }
  for (; at < args.length; at++) {
    const [word, start] = [args[at]!, at]
    if (word === '--') {
      operands.push(...args.slice(at + 1))
      break
    }
    const isOption = /^-./.test(word)
    if (!isOption) {
      operands.push(word)
      continue
    }
    if (rules.words) {
      const named = word.slice(1)
      const spec = specs.find(({ name }) => name === named)
      const begins =
        spec || !rules.joined
          ? undefined
          : specs.find(({ name, takes }) => takes === '=' && named.startsWith(name))
      if (begins)
        given.push({ name: begins.name, value: named.slice(begins.name.length), words: [word] })
      else if (spec) {
        const value = spec.takes === '=' ? valueAfter(word) : ''
        given.push({ name: spec.name, value, words: args.slice(start, at + 1) })
      } else throw unknown(rules, word)
    } else if (word.startsWith('--')) {
      const equals = word.indexOf('=')
      const spec = longOption(specs, word.slice(2, equals < 0 ? undefined : equals), rules)
      const joined = equals < 0 ? undefined : word.slice(equals + 1)
      const value = joined ?? (spec.takes === '=' ? valueAfter(word) : '')
      given.push({ name: spec.name, value, words: args.slice(start, at + 1) })
    } else {
      for (let letter = 1; letter < word.length; letter++) {
        const spec = specs.find((one) => one.letter === word[letter])
        if (!spec) throw unknown(rules, `-${word[letter]}`)
        const rest = word.slice(letter + 1)
        if (spec.takes === '') {
          given.push({ name: spec.name, value: '', words: [`-${spec.letter}`] })
          continue
        }
        const value = rest !== '' || spec.takes === '?' ? rest : valueAfter(`-${word[letter]}`)
        const words = [`-${spec.letter}${rest}`, ...args.slice(start + 1, at + 1)]
        given.push({ name: spec.name, value, words })
        break
      }
    }
  }
  return parsedOf(given, operands)
}

function longOption(specs: readonly Spec[], word: string, rules: GetoptRules): Spec {
  const exact = specs.find(({ name }) => name === word)
  if (exact) return exact
  const [only, ...others] = specs.filter(({ name }) => name.startsWith(word))
  if (!only || others.length > 0) throw unknown(rules, `--${word}`)
  return only
}

function unknown(rules: GetoptRules, shown: string): CommandFailure {
  return badUsage(rules.command, `unsupported option '${shown}'; see 'gridnode help compat'`)
}

/** Uses environment variables as defaults for options that were not given. */
export function withVariables(
  parsed: Parsed,
  env: Readonly<Record<string, string | undefined>>,
  variables: Readonly<Record<string, string>>,
): Parsed {
  const more = Object.entries(variables).flatMap(([variable, name]): Given[] => {
    const value = env[variable]
    return value === undefined || name === '' || parsed.has(name) ? [] : [{ name, value }]
  })
  return parsedOf([...more, ...parsed.given], parsed.operands)
}

function parsedOf(given: readonly Given[], operands: readonly string[]): Parsed {
  return {
    given,
    operands,
    has: (name) => given.some((one) => one.name === name),
    value: (name) => given.findLast((one) => one.name === name)?.value,
    values: (name) => given.flatMap((one) => (one.name === name ? [one.value] : [])),
  }
}
