// Parses the values that several commands accept as arguments. Invalid values are usage failures.

import { parseSiteName, type SiteName } from '../../protocol/base/ids.ts'
import { formatDuration, parseCredits, parseDurationSeconds } from '../../protocol/base/units.ts'
import type { Arguments } from './arguments.ts'
import { usageFailure } from './failure.ts'

/** Parses a site name. Throws a usage failure, which starts with `label`, if it is invalid. */
export function siteArgument(arg: string | undefined, label?: string): SiteName {
  const site = parseSiteName(arg ?? '')
  if (site) return site
  const got = arg === undefined ? 'nothing' : `'${arg}'`
  const message = `expected a site name such as b.example, got ${got}`
  throw usageFailure(label === undefined ? message : `${label}: ${message}`)
}

/** Returns the amount in the wire format, a decimal string of microcredits. */
export function creditsArgument(text: string | undefined): string {
  const amount = text === undefined ? undefined : parseCredits(text)
  if (amount !== undefined) return String(amount)
  throw usageFailure(`expected credits such as 100 or 0.5, got '${text}'`)
}

/** Returns the positional arguments. The first `min` of `names` are required. */
export function expectArguments(
  positionals: readonly string[],
  names: readonly string[],
  min = names.length,
): readonly string[] {
  if (positionals.length >= min && positionals.length <= names.length) return positionals
  const expected = names.length === 0 ? 'no arguments' : names.join(' and ')
  const got = positionals.length === 0 ? 'nothing' : positionals.join(' ')
  throw usageFailure(`expected ${expected}, got ${got}`)
}

export function taskIndex(text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  if (/^[0-9]{1,9}$/.test(text)) return Number(text)
  throw usageFailure(`--task: expected a task index, got '${text}'`)
}

/** Returns the seconds of a duration option of at least one minute. */
export function durationOption(
  args: Arguments,
  option: string,
  secondsMax: number,
): number | undefined {
  const time = args.value(option)
  if (time === undefined) return undefined
  const seconds = parseDurationSeconds(time)
  if (seconds !== undefined && seconds >= 60 && seconds <= secondsMax) return seconds
  throw usageFailure(`--${option}: expected 1m to ${formatDuration(secondsMax)}, got '${time}'`)
}
