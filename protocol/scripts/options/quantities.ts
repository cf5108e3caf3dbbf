// Parses times, sizes and lists in the schedulers' formats, using only integer arithmetic.

import { limits } from '../../base/limits.ts'
import { ok, type Outcome } from '../../base/outcome.ts'
import { divUp } from '../../base/units.ts'
import {
  badValue,
  integerIn,
  memoryMibMax,
  readArray,
  readEnvironment,
  readQueue,
  secondsMax,
  wholeNodeUnknown,
  type BadValue,
  type EnvironmentOption,
  type JobOptions,
  type Read,
} from './job-options.ts'

export function walltime(seconds: number, text: string): Read {
  if (seconds === 0) return unlimited(text)
  if (seconds > secondsMax) {
    return badValue(
      'at most 366 days (or override it with #GRID --walltime)',
      text,
      'walltimeSeconds',
    )
  }
  return ok({ walltimeSeconds: seconds })
}

export function unlimited(text: string): Outcome<never, BadValue> {
  const form =
    'a finite time limit, which sites need for scheduling (or override it with #GRID --walltime)'
  return badValue(form, text, 'walltimeSeconds')
}

/**
 * Parses Slurm's M, M:S, H:M:S, D-, D-H, D-H:M or D-H:M:S, rounding up to a minute. Fields may
 * exceed 59.
 */
export function readSlurmTime(text: string): Read {
  if (/^(infinite|unlimited|-1)$/i.test(text)) return unlimited(text)
  const match = /^(?:([0-9]{1,6})-)?([0-9]{1,9})(?::([0-9]{1,9}))?(?::([0-9]{1,9}))?$/.exec(
    text.replace(/(?<=^\d+-)$/, '0'),
  )
  if (!match) {
    return badValue('a time such as 30 (minutes), 1:30:00 or 2-12:00 (days-hours:minutes)', text)
  }
  const [, days, a = '0', b, c] = match
  const [x, y, z] = [Number(a), Number(b ?? '0'), Number(c ?? '0')]
  let seconds: number
  if (days !== undefined) seconds = Number(days) * 86_400 + x * 3_600 + y * 60 + z
  else if (c !== undefined) seconds = x * 3_600 + y * 60 + z
  else seconds = x * 60 + y
  return walltime(divUp(seconds, 60) * 60, text)
}

/** Parses the PBS forms S, M:S or H:M:S, rounding any fraction. Torque also accepts D:H:M:S. */
export function readPbsTime(text: string, days: boolean): Read {
  const form = `seconds, M:S${days ? ', H:M:S or D:H:M:S' : ' or H:M:S'} such as 24:00:00`
  const match = /^((?:[0-9]{1,9}:){0,3}[0-9]{1,9})(?:\.([0-9]{0,9}))?$/.exec(text)
  const fields = match?.[1]!.split(':').map(Number) ?? []
  if (!match || fields.length > (days ? 4 : 3)) return badValue(form, text)
  const factors = [1, 60, 3_600, 86_400]
  let seconds = (match[2] ?? '').padEnd(3, '0').slice(0, 3) >= '500' ? 1 : 0
  fields.toReversed().forEach((field, i) => {
    seconds += field * factors[i]!
  })
  return walltime(seconds, text)
}

/** Parses LSF's minutes or H:M. A `/host` suffix for CPU normalization is ignored. */
export function readLsfTime(text: string): Read {
  const match = /^([0-9]{1,7})(?::([0-9]{1,7}))?(?:\/.*)?$/.exec(text.trim())
  if (!match) return badValue('minutes or hours:minutes such as 90 or 1:30', text)
  const minutes =
    match[2] === undefined ? Number(match[1]) : Number(match[1]) * 60 + Number(match[2])
  return walltime(minutes * 60, text)
}

/**
 * Parses Grid Engine's S or H:M:S, in which a field may be empty. As a plain number, 0x10 is
 * hexadecimal and 010 is octal.
 */
export function readGridEngineTime(text: string): Read {
  if (/^infinity$/i.test(text)) return unlimited(text)
  if (/^0(x[0-9a-f]{1,7}|[0-7]{1,9})$/i.test(text)) {
    return walltime(Number.parseInt(text, /x/i.test(text) ? 16 : 8), text)
  }
  if (!/^(0|[1-9][0-9]{0,8}|[0-9]{0,9}:[0-9]{0,9}:[0-9]{0,9})$/.test(text)) {
    return badValue('seconds or H:M:S such as 24:00:00', text)
  }
  const seconds = text.split(':').reduce((sum, field) => sum * 60 + Number(field), 0)
  return walltime(seconds, text)
}

const slurmUnits: Readonly<Record<string, number>> = { M: 1, G: 2 ** 10, T: 2 ** 20 }

/**
 * Parses a Slurm size: an integer, in MiB by default, with K rounded up. 0 means all memory of a
 * node.
 */
export function slurmMib(text: string): Outcome<number, BadValue> {
  const match = /^([0-9]{1,12})([KMGT]?)B?$/i.exec(text)
  const unit = (match?.[2] || 'M').toUpperCase()
  const count = Number(match?.[1] ?? '0')
  const mib = unit === 'K' ? divUp(count, 1024) : count * slurmUnits[unit]!
  if (match && mib >= 1 && mib <= memoryMibMax) return ok(mib)
  if (match && count === 0) {
    const form = `a size such as 4G, because ${wholeNodeUnknown} (or override it with #GRID --memory)`
    return badValue(form, text, 'memoryMib')
  }
  return badValue('an integer with K, M (the default), G or T, such as 4G', text)
}

const binary: Readonly<Record<string, number>> = {
  '': 1,
  k: 2 ** 10,
  m: 2 ** 20,
  g: 2 ** 30,
  t: 2 ** 40,
  p: 2 ** 50,
}

function mibOf(bytes: number, text: string, form: string): Outcome<number, BadValue> {
  const mib = Number.isSafeInteger(bytes) ? divUp(bytes, 2 ** 20) : 0
  return mib >= 1 && mib <= memoryMibMax ? ok(mib) : badValue(form, text)
}

/**
 * Parses a PBS size: an integer with the binary units b, kb, mb, gb or tb, or w for 8-byte words.
 */
export function pbsMib(text: string): Outcome<number, BadValue> {
  const form = 'an integer with b, kb, mb, gb or tb such as 4gb'
  const match = /^([0-9]{1,15})([kmgtp]?)([bw]?)$/i.exec(text)
  if (!match) return badValue(form, text)
  const unit = binary[match[2]!.toLowerCase()]! * (match[3]!.toLowerCase() === 'w' ? 8 : 1)
  return mibOf(Number(match[1]) * unit, text, form)
}

/**
 * Parses an LSF size, rounding up. The default unit depends on the option: KB for -M, MB for
 * rusage.
 */
export function lsfMib(text: string, unitBytes: number): Outcome<number, BadValue> {
  const form = 'a number with K, M, G or T such as 4G or 4000MB'
  const match = /^([0-9]{1,12})(?:\.([0-9]{1,6}))?\s*([kmgt]?)b?$/i.exec(text.trim())
  if (!match) return badValue(form, text)
  const letter = match[3]!.toLowerCase()
  return mibOf(scaled(match, letter === '' ? unitBytes : binary[letter]!), text, form)
}

/**
 * Parses a Grid Engine size: k, m and g are decimal, K, M and G are binary, and the default is
 * bytes.
 */
export function gridEngineMib(text: string): Outcome<number, BadValue> {
  const form = 'a size such as 4G or 500M'
  const match = /^([0-9]{1,15})(?:\.([0-9]{0,6}))?([kKmMgGtT]?)$/.exec(text)
  if (!match) return badValue(form, text)
  const letter = match[3]!
  const power = 'kmgt'.indexOf(letter.toLowerCase()) + 1
  const unit = letter === '' ? 1 : (letter === letter.toLowerCase() ? 1_000 : 1_024) ** power
  return mibOf(scaled(match, unit), text, form)
}

/** Multiplies a decimal such as `12.5` by a unit in integer arithmetic, rounding up. */
function scaled(match: readonly string[], unit: number): number {
  const fraction = match[2] ?? ''
  const parts = fraction === '' ? 0 : Number(fraction)
  const whole = Number(match[1]) * unit
  return parts === 0 ? whole : whole + Math.ceil((parts * unit) / 10 ** fraction.length)
}

/** Parses a comma-separated list of `A` or `A=1`. A value may contain quoted or escaped commas. */
export function readVariables(text: string): Read {
  const environment: EnvironmentOption[] = []
  for (const part of splitList(text)) {
    if (part === '') continue
    const read = readEnvironment(part)
    if (!read.ok) return read
    for (const variable of read.value.environment!) environment.push(variable)
  }
  return ok(environment.length === 0 ? {} : { environment })
}

/** Splits at commas that are not quoted or escaped, and removes the quotes and backslashes. */
function splitList(text: string): string[] {
  const parts: string[] = []
  let part = ''
  let quote = ''
  for (let at = 0; at < text.length; at++) {
    const character = text[at]!
    if (character === '\\' && at + 1 < text.length) {
      part += text[++at]!
    } else if (quote !== '') {
      if (character === quote) quote = ''
      else part += character
    } else if (character === '"' || character === "'") {
      quote = character
    } else if (character === ',') {
      parts.push(part)
      part = ''
    } else {
      part += character
    }
  }
  parts.push(part)
  return parts
}

/** Uses the first queue in a list, since any of them is acceptable. */
export function readFirstQueue(text: string): Read {
  return readQueue(text.trim().split(/[\s,]/)[0]!)
}

type PathKey = 'workDirectory' | 'stdoutPath' | 'stderrPath' | 'image'

/** @param others the options that the directive also sets */
export function readPath(key: PathKey, text: string, others?: JobOptions): Read {
  if (text !== '' && text.length <= limits.pathBytes && !/[\u0000-\u001f]/.test(text)) {
    return ok({ [key]: text, ...others })
  }
  return badValue(`a path of at most ${limits.pathBytes} characters`, text)
}

/** Parses a PBS or Grid Engine priority, in which 0 is the middle of the job priority range. */
export function readPriority(text: string): Read {
  const value = /^[+-]?[0-9]{1,4}$/.test(text) ? Number(text) : 9_999
  if (value < -1_024 || value > 1_024) return badValue('a priority from -1024 to 1023', text)
  return ok({ priority: Math.min(2_047, 1_024 + value) })
}

/** Makes the task's preface signal the script `seconds` before the walltime expires. */
export function signalBefore(signal: string, seconds: number): JobOptions {
  return { warningSignal: { name: signal, seconds, to_script: 1 } }
}

/** Parses a single range `n[-m[:s]]`, as in PBS Pro and Grid Engine. */
export function readTaskRange(text: string, atOnce: number): Read {
  if (!/^[0-9]+(-[0-9]+(:[0-9]+)?)?$/.test(text)) {
    return badValue('task numbers such as 1-100 or 1-99:2', text)
  }
  const read = readArray(text)
  if (!read.ok) return read
  return ok({ array: { tasks: read.value.array!.tasks, atOnce } })
}

export function countIn(text: string, max: number): number | undefined {
  return integerIn(text, { min: 1, max })
}
