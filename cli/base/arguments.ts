// Parses command-line arguments according to an option table. Abbreviations are not accepted.
// Errors suggest the closest known option, or show the correct form if a value is missing or
// unexpected.

import { parseArgs } from 'node:util'
import { nearest } from '../../protocol/base/nearest.ts'
import type { OptionAlias } from '../../protocol/scripts/options/table/entry.ts'
import { usageFailure } from './failure.ts'

export interface OptionSpec {
  readonly kind: 'flag' | 'value' | 'list'
  readonly short?: string
  /** Placeholder for the value in the help. */
  readonly value?: string
  readonly help: string
  /** The heading under which the help lists the option. */
  readonly heading?: string
  /** Only `help COMMAND --all`, the manual pages and the reference list the option. */
  readonly isAdvanced?: boolean
  /** The standard name, if the key in the table is an alias. */
  readonly shownAs?: string
  readonly aliases?: readonly OptionAlias[]
}

export type OptionTable = Readonly<Record<string, OptionSpec>>

export interface Arguments {
  flag(name: string): boolean
  value(name: string): string | undefined
  list(name: string): readonly string[]
  /** All options in command-line order. `value` is undefined for a flag. */
  readonly given: readonly { readonly name: string; readonly value: string | undefined }[]
  readonly words: readonly string[]
  /** The arguments after `--`; undefined when there was no `--`. */
  readonly rest: readonly string[] | undefined
}

interface ParseRules {
  readonly options: OptionTable
  /** Stops parsing at the first positional argument, as in `submit job.sh --script-option`, or at the second. */
  readonly stopAtWord: boolean | 2
  /** The command name used in error messages. */
  readonly command: string
  /** Error messages for options of a similar command, by name. */
  readonly rejected?: Readonly<Record<string, string>> | undefined
}

/** Returns the spellings of an option other than its standard name. */
export function aliasesOf(key: string, spec: OptionSpec): readonly OptionAlias[] {
  return [...(spec.shownAs === undefined ? [] : [{ name: key }]), ...(spec.aliases ?? [])]
}

interface Spelling extends OptionAlias {
  /** The key in the option table, by which commands read the option. */
  readonly key: string
  readonly spec: OptionSpec
}

/** Returns every long name that the parser accepts. */
export function spellingsOf(options: OptionTable): ReadonlyMap<string, Spelling> {
  return new Map(
    Object.entries(options).flatMap(([key, spec]) =>
      [{ name: spec.shownAs ?? key }, ...aliasesOf(key, spec)].map(
        (alias) => [alias.name, { ...alias, key, spec }] as const,
      ),
    ),
  )
}

/**
 * Returns the value of an integer option. Throws a usage failure if it is invalid or out of range.
 */
export function numberOption(
  args: Arguments,
  name: string,
  { min = 1, max }: { readonly min?: number; readonly max?: number },
): number | undefined {
  const text = args.value(name)
  if (text === undefined) return undefined
  const value = Number(text)
  if (/^[0-9]{1,12}$/.test(text) && value >= min && value <= (max ?? value)) return value
  const range = `from ${min}${max === undefined ? '' : ` to ${max}`}`
  throw usageFailure(`--${name}: expected a number ${range}, got '${text}'`)
}

/** Throws a usage failure if the command line has positional arguments. */
export function rejectWords({ words }: Arguments): void {
  if (words.length > 0) throw usageFailure(`unexpected argument '${words.join(' ')}'`)
}

/** Parses a command line. Throws a usage failure if it is invalid. */
export function parseArguments(args: readonly string[], rules: ParseRules): Arguments {
  const found = new Map<string, string[]>()
  const given: Arguments['given'][number][] = []
  const words: string[] = []
  let rest: string[] | undefined
  const spellings = spellingsOf(rules.options)
  for (const token of tokensOf(args, spellings)) {
    if (token.kind === 'option-terminator') {
      rest = args.slice(token.index + 1)
      break
    }
    if (token.kind === 'positional') {
      words.push(token.value)
      if (words.length !== Number(rules.stopAtWord)) continue
      words.push(...args.slice(token.index + 1))
      break
    }
    const spelling = spellings.get(token.name)
    if (!spelling) throw unknownOption(token.rawName, rules)
    const { key, spec, convert } = spelling
    if (spec.kind === 'flag' && token.value !== undefined) {
      throw usageFailure(`${token.rawName} does not take a value, got '${token.value}'`)
    }
    if (spec.kind !== 'flag') checkValue(token, spec)
    const converted = convert?.(token.value ?? '')
    if (converted && !converted.ok) {
      throw usageFailure(`${token.rawName}: ${converted.refusal.detail}`)
    }
    const value = converted?.value ?? token.value
    const values = found.get(key) ?? []
    if (spec.kind === 'value' && values.length > 0 && values[0] !== value) {
      throw usageFailure(
        `--${spec.shownAs ?? key} was specified twice with different values: '${values[0]}' ` +
          `and '${value}'`,
      )
    }
    found.set(key, [...values, value ?? ''])
    given.push({ name: key, value })
  }
  return {
    flag: (name) => found.has(name),
    value: (name) => found.get(name)?.[0],
    list: (name) => found.get(name) ?? [],
    given,
    words,
    rest,
  }
}

interface OptionToken {
  readonly rawName: string
  readonly name: string
  readonly value?: string | undefined
  readonly inlineValue?: boolean | undefined
}

function tokensOf(args: readonly string[], spellings: ReadonlyMap<string, Spelling>) {
  const options: Record<string, { type: 'string' | 'boolean'; short?: string; multiple: true }> = {}
  for (const [name, { key, spec }] of spellings) {
    options[name] = {
      type: spec.kind === 'flag' ? 'boolean' : 'string',
      multiple: true,
      ...(spec.short === undefined || name !== key ? {} : { short: spec.short }),
    }
  }
  return parseArgs({
    args: [...args],
    options,
    strict: false,
    allowPositionals: true,
    tokens: true,
  }).tokens
}

function checkValue(token: OptionToken, spec: OptionSpec): void {
  const joint = token.rawName.startsWith('--') ? '=' : ' '
  const form = `${token.rawName}${joint}${spec.value ?? 'VALUE'}`
  if (token.value === undefined) throw usageFailure(`${token.rawName} requires a value: ${form}`)
  if (!token.inlineValue && /^-./.test(token.value)) {
    throw usageFailure(
      `${token.rawName} requires a value, but '${token.value}' looks like an option; to use it ` +
        `as the value, write ${token.rawName}=${token.value}`,
    )
  }
}

/** Maps options of other schedulers to the option that is suggested instead. */
const equivalentOptions = new Map([
  ['job-name', 'name'],
  ['cpus-per-task', 'cores'],
  ['ntasks', 'cores'],
  ['ncpus', 'cores'],
  ['cpu', 'cores'],
  ['mail-type', 'notify'],
  ['mail-user', 'notify-to'],
  ['gres', 'gpus'],
  ['export', 'env'],
  ['partition', 'queue'],
  ['account', 'project'],
  ['dependency', 'after'],
])

function unknownOption(rawName: string, rules: ParseRules): Error {
  if (/^-[0-9.]+$/.test(rawName)) {
    return usageFailure(`negative numbers are not allowed, got ${rawName}`)
  }
  const word = rawName.replace(/^-+/, '')
  const { rejected = {} } = rules
  if (Object.hasOwn(rejected, word)) return usageFailure(rejected[word]!)
  const names = [...spellingsOf(rules.options).keys()]
  const candidate = equivalentOptions.get(word) ?? word
  const near = names.includes(candidate) ? candidate : nearest(candidate, names)
  const hint = near === undefined ? '' : ` Did you mean --${near}?`
  return usageFailure(`unknown option ${rawName}.${hint} See 'gridnode help ${rules.command}'.`)
}
