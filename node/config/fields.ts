// The value types of the config, as schemas that convert TOML values (with integers as bigint) to
// what the daemon uses. Errors state the expected and the actual value. Amounts and sizes require a
// unit. `key` attaches a description, which appears in the reference.

import { isIPv4, isIPv6 } from 'node:net'
import * as v from 'valibot'
import { parseSiteName, type SiteName } from '../../protocol/base/ids.ts'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import {
  formatBytes,
  formatCredits,
  formatDuration,
  microcredits,
  parseBytes,
  parseCredits,
  parseDurationSeconds,
  zeroMicrocredits,
  type Microcredits,
} from '../../protocol/base/units.ts'
import { isRecord } from '../system/decoding.ts'

export type Field<T> = v.GenericSchema<unknown, T>

/** Errors that the schema of a single key cannot detect. */
export type Issues = Iterable<readonly [path: readonly string[], message: string]>

/** Documentation of a key, for the reference. */
export interface KeyNotes {
  readonly means: string
  /** The accepted values; only the range, if the type has one. */
  readonly takes: string
  /** Set if the administrator chooses the keys of this table. */
  readonly table?: true
  /** Description of the default, where its literal value would not explain it. */
  readonly otherwise?: string
  /** Example in TOML for a key without a default. For a table it is an entire line. */
  readonly example?: string
  /** Set if few sites need the key, so that only `help config --all` describes it. */
  readonly advanced?: true
}

type MoreNotes = Pick<KeyNotes, 'otherwise' | 'example' | 'advanced'>

/** Defines a required key, or a section whose keys the administrator chooses. */
export function requiredKey<T>(
  description: string,
  value: Field<T>,
  notes: MoreNotes = {},
): Field<T> {
  return v.pipe(value, v.metadata({ means: description, ...notes })) as Field<T>
}

/** Defines a key with a default, which is given as it would be written in the file. */
export function key<T>(
  description: string,
  value: Field<T>,
  defaultValue: NonNullable<unknown>,
  notes: MoreNotes = {},
): Field<T> {
  return v.optional(requiredKey(description, value, notes), defaultValue) as Field<T>
}

/** Defines an optional key without a default. */
export function optionalKey<T>(
  description: string,
  value: Field<T>,
  notes: Required<Omit<MoreNotes, 'advanced'>>,
): Field<T | undefined> {
  return v.optional(requiredKey(description, value, notes)) as Field<T | undefined>
}

/** Defines a value type. `parse` returns undefined if `input` does not match `expected`. */
function field<T>(
  expected: string,
  parse: (input: unknown) => T | undefined,
  takes = expected,
): Field<T> {
  return checked(takes, (input) => {
    const value = parse(input)
    return value === undefined ? refuse(expecting(expected)({ input })) : ok(value)
  })
}

/** Defines a value type whose `check` returns its own error message. */
function checked<T>(takes: string, check: (input: unknown) => Outcome<T, string>): Field<T> {
  return v.pipe(
    v.unknown(),
    v.rawTransform(({ dataset, addIssue, NEVER }) => {
      const result = check(dataset.value)
      if (result.ok) return result.value
      addIssue({ message: result.refusal })
      return NEVER
    }),
    v.metadata({ takes }),
  )
}

/** Returns the message for a schema or a check, which quotes the value. */
function expecting(expected: string): (issue: { readonly input: unknown }) => string {
  return ({ input }) => `expected ${expected}, got ${describe(input)}`
}

/** The machine resources from which the embedded executor's defaults are derived. */
export interface Machine {
  readonly cores: number
  readonly memoryBytes: number
}

/** Formats a TOML value for an error message, truncating long strings. */
export function describe(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(shorten(value))
  if (typeof value === 'bigint' || typeof value === 'boolean') return String(value)
  if (typeof value === 'number') return Number.isInteger(value) ? `${value}.0` : String(value)
  if (Array.isArray(value)) return value.length === 0 ? 'an empty list' : 'a list'
  if (value === undefined) return 'nothing'
  // Dates are the only other objects in TOML, and no key accepts one.
  return isTable(value) ? 'a table' : 'a date'
}

function shorten(text: string): string {
  return text.length > 60 ? `${text.slice(0, 57)}...` : text
}

export function isTable(value: unknown): value is Record<string, unknown> {
  if (!isRecord(value)) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null
}

function inRange<T extends number | bigint>(value: T, min: T, max: T): T | undefined {
  return value >= min && value <= max ? value : undefined
}

/** A string with a unit, whose value must be in `range`. */
function quantity<T extends number | bigint>(
  parse: (text: string) => T | undefined,
  range: { readonly min: T; readonly max: T },
  { expected, takes }: { readonly expected: string; readonly takes: string },
): Field<T> {
  const read = (input: unknown): T | undefined => {
    const value = typeof input === 'string' ? parse(input) : undefined
    return value === undefined ? undefined : inRange(value, range.min, range.max)
  }
  return field(expected, read, takes)
}

export function siteName(): Field<SiteName> {
  return textAs(
    'a name of lower-case letters, digits, - and ., such as "site-a.example"',
    parseSiteName,
  )
}

/** A site name, or '' for none. */
export function siteNameOrNone(): Field<SiteName | ''> {
  return textAs('a site name such as "c.example", or "" for none', (input) =>
    input === '' ? '' : parseSiteName(input),
  )
}

export function text(expected: string, pattern: RegExp): Field<string> {
  return textAs(expected, (input) => (pattern.test(input) ? input : undefined))
}

/** A value that is written as a string and converted by `parse`. */
export function textAs<T>(expected: string, parse: (text: string) => T | undefined): Field<T> {
  return field(expected, (input) => (typeof input === 'string' ? parse(input) : undefined))
}

export function word<const Word extends string>(...words: readonly Word[]): Field<Word> {
  const takes = words.map((one) => JSON.stringify(one)).join(' or ')
  return v.pipe(v.picklist(words, expecting(takes)), v.metadata({ takes }))
}

export function integer(range: { readonly min: number; readonly max: number }): Field<number> {
  return field(
    `an integer from ${range.min} to ${range.max}`,
    (input) => {
      if (typeof input === 'number' && !Number.isInteger(input)) return undefined
      if (typeof input !== 'number' && typeof input !== 'bigint') return undefined
      return inRange(Number(input), range.min, range.max)
    },
    `${range.min} to ${range.max}`,
  )
}

/** A decimal number such as `1.25`, converted to thousandths. */
export function permille(range: { readonly min: number; readonly max: number }): Field<number> {
  const [min, max] = [range.min / 1_000, range.max / 1_000]
  return field(
    `a number from ${min} to ${max} with at most 3 decimals`,
    (input) => {
      if (typeof input !== 'number' && typeof input !== 'bigint') return undefined
      const scaled = Number(input) * 1_000
      const rounded = Math.round(scaled)
      if (!(Math.abs(scaled - rounded) < 1e-6)) return undefined
      return inRange(rounded, range.min, range.max)
    },
    `${min} to ${max}`,
  )
}

export function seconds(range: { readonly min: number; readonly max: number }): Field<number> {
  const takes = `${formatDuration(range.min)} to ${formatDuration(range.max)}`
  const expected = `a duration with a unit, such as "10m" or "1h30m", from ${takes}`
  return quantity(parseDurationSeconds, range, { expected, takes })
}

export function milliseconds(range: { readonly min: number; readonly max: number }): Field<number> {
  const takes = `${formatMilliseconds(range.min)} to ${formatMilliseconds(range.max)}`
  const expected = `a duration with a unit, such as "500ms" or "2s", from ${takes}`
  return quantity(parseMilliseconds, range, { expected, takes })
}

function parseMilliseconds(text: string): number | undefined {
  const short = /^([0-9]{1,9})\s*ms$/.exec(text.trim())
  const whole = parseDurationSeconds(text)
  return short ? Number(short[1]) : whole === undefined ? undefined : whole * 1_000
}

function formatMilliseconds(value: number): string {
  return value % 1_000 === 0 ? formatDuration(value / 1_000) : `${value}ms`
}

export function bytes(range: { readonly min: number; readonly max: number }): Field<number> {
  const takes = `${formatBytes(range.min)} to ${formatBytes(range.max)}`
  const expected = `a size with a unit, such as "4GiB", from ${takes}`
  return quantity(parseBytes, range, { expected, takes })
}

/** [SPACE-1] A size, or "auto" for a limit that follows the free space. */
export function diskLimit(min: number): Field<number | 'auto'> {
  const max = 2 ** 50
  const takes = `${formatBytes(min)} to ${formatBytes(max)}, or "auto"`
  const read = (input: unknown) =>
    input === 'auto'
      ? input
      : typeof input === 'string'
        ? inRange(parseBytes(input) ?? 0, min, max)
        : undefined
  return field<number | 'auto'>(`a size with a unit, such as "4GiB", from ${takes}`, read, takes)
}

/**
 * An amount of credits. The unit is required, so that credits are not confused with microcredits.
 */
export function credits(max: bigint): Field<Microcredits> {
  const parse = (text: string) => (/cr(edits?)?\s*$/.test(text) ? parseCredits(text) : undefined)
  const expected = `an amount such as "12.5 cr", at most ${formatCredits(max)}`
  const range = { min: zeroMicrocredits, max: microcredits(max) }
  return quantity(parse, range, { expected, takes: 'an amount' })
}

/** A socket's file mode: access for the owner and optionally the group, never for others. */
export function socketMode(): Field<number> {
  return field('"0600" (owner only) or "0660" (owner and group)', (input) =>
    input === '0600' ? 0o600 : input === '0660' ? 0o660 : undefined,
  )
}

const absolutePathPattern = /^\/[^\u0000]{0,4000}$/

export function absolutePath(): Field<string> {
  return text('an absolute path', absolutePathPattern)
}

export function absolutePaths(): Field<readonly string[]> {
  return words('absolute paths', absolutePathPattern)
}

export interface ListenAddress {
  /** An IP address. */
  readonly host: string
  readonly port: number
}

/** The listen address of a plain TCP service, or "off". */
export function listenAddress(): Field<ListenAddress | 'off'> {
  const expected = 'an IP address and a port such as "127.0.0.1:7780" or "[::1]:7780", or "off"'
  return field(expected, (input) => {
    if (input === 'off') return input
    const text = typeof input === 'string' ? input : ''
    const [, six, four = '', digits] = /^(?:\[(.+)\]|([^[\]:]+)):([0-9]{1,5})$/.exec(text) ?? []
    const [host, port] = [six ?? four, Number(digits)]
    const isAddress = six === undefined ? isIPv4(host) : isIPv6(host)
    return isAddress && port <= 65_535 ? { host, port } : undefined
  })
}

export function flag(): Field<boolean> {
  const takes = 'true or false'
  return v.pipe(v.boolean(expecting(takes)), v.metadata({ takes }))
}

/** Command options. Each is passed as one argument. */
export function argumentList(): Field<readonly string[]> {
  return words('options such as ["--account=grid"]', /^--?[^\u0000\n]{1,1000}$/)
}

/** A list of single-line strings. */
export function words(
  what: string,
  pattern = /^[^\u0000\n]{1,1000}$/,
  countMax = 64,
): Field<readonly string[]> {
  const list = v.pipe(v.array(v.pipe(v.string(), v.regex(pattern))), v.maxLength(countMax))
  return field(`a list of ${what}`, (input) => (v.is(list, input) ? input : undefined))
}

/** TCP multiaddrs. Listen addresses must be IP addresses; announced ones may also be DNS names. */
export function addresses(use: 'listen' | 'announce'): Field<readonly string[]> {
  const examples =
    use === 'listen'
      ? '"/ip4/0.0.0.0/tcp/7700" or "/ip6/::/tcp/7700"'
      : '"/dns/site-a.example/tcp/7700" or "/ip4/192.0.2.7/tcp/7700"'
  return checked(`a list of addresses such as ${examples}`, (input) => {
    const expected = `expected a list of at most 16 addresses such as ${examples}`
    if (!Array.isArray(input) || input.length > 16) {
      return refuse(`${expected}, got ${describe(input)}`)
    }
    const list: readonly unknown[] = input
    const invalid = list.find((one) => typeof one !== 'string' || !isAddress(one, use))
    if (invalid === undefined) return ok(input as string[])
    return refuse(`${expected}, got ${describe(invalid)} in the list`)
  })
}

function isAddress(text: string, use: 'listen' | 'announce'): boolean {
  const match = /^\/(ip4|ip6|dns|dns4|dns6)\/([^/\s]{1,253})\/tcp\/([0-9]{1,5})$/.exec(text)
  if (!match) return false
  const [, kind, host = '', port] = match
  if (Number(port) > 65_535 || (use === 'announce' && Number(port) === 0)) return false
  if (kind === 'ip4') return isIPv4(host)
  if (kind === 'ip6') return isIPv6(host)
  return use === 'announce' && /^[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?$/.test(host)
}

const linesMax = 10_000

/** A list of strings, each converted by `parse`. */
export function lines<T>(
  what: string,
  parse: (line: string) => Outcome<T, { readonly detail: string }>,
): Field<readonly T[]> {
  return checked(`a list of ${what}`, (input) => {
    if (!Array.isArray(input)) {
      return refuse(`expected a list of ${what}, got ${describe(input)}`)
    }
    if (input.length > linesMax) {
      return refuse(`expected at most ${linesMax} ${what}, got ${input.length}`)
    }
    const parsed: T[] = []
    for (const line of input as readonly unknown[]) {
      const read = typeof line === 'string' ? parse(line) : undefined
      if (!read?.ok) {
        const why = read ? read.refusal.detail : `expected ${what}, got ${describe(line)}`
        return refuse(why)
      }
      parsed.push(read.value)
    }
    return ok(parsed)
  })
}

export function siteNames(): Field<readonly SiteName[]> {
  return lines('site names', (name) => {
    const site = parseSiteName(name)
    return site ? ok(site) : refuse({ detail: `expected a site name, got ${JSON.stringify(name)}` })
  })
}

/** TOML parses an unquoted `b.example` as the key `example` of the table `b`. */
export const quotingHint = '; a name that contains a dot must be quoted, as in "a.b"'

/** A named section such as `[queue.NAME]`. */
export function section<const Entries extends v.ObjectEntries>(
  title: string,
  { entries }: v.StrictObjectSchema<Entries, undefined>,
): Field<v.InferOutput<v.StrictObjectSchema<Entries, undefined>>> {
  const unknownKey = `unknown key; expected one of ${Object.keys(entries).join(', ')}`
  const schema = v.strictObject(entries, ({ expected, path }) =>
    expected === 'never'
      ? unknownKey + (isTable(path?.[0].value) ? quotingHint : '')
      : 'missing; this key is required',
  )
  return v.pipe(
    v.custom<v.InferInput<typeof schema>>(isTable, expecting(`a section [${title}]`)),
    schema,
  ) as Field<v.InferOutput<typeof schema>>
}

/** A table with user-defined keys whose values all have the same type. */
export function tableOf<T>(
  what: string,
  key: {
    readonly expected: string
    readonly ok: (key: string) => boolean
    readonly max: number
    /** The limit to report, if a later check enforces a lower one than `max`. */
    readonly limit?: number
  },
  value: Field<T>,
): Field<readonly (readonly [string, T])[]> {
  const limit = key.limit ?? key.max
  const name = v.pipe(v.string(), v.check(key.ok, `expected ${key.expected} as the key`))
  return v.pipe(
    v.custom<Record<string, unknown>>(isTable, expecting(`a table of ${what}`)),
    v.maxEntries(key.max, ({ received }) => `expected at most ${limit} ${what}, got ${received}`),
    // `v.record` would drop keys such as `constructor`.
    v.transform((table): unknown => new Map(Object.entries(table))),
    v.map(name, value),
    v.transform((entries) => [...entries]),
    v.metadata({ takes: `a table of ${what}`, table: true }),
  )
}

export function attributeValue(): Field<string | number> {
  return field('a string of at most 256 bytes or a non-negative integer', (input) => {
    if (typeof input === 'string') return Buffer.byteLength(input) <= 256 ? input : undefined
    if (typeof input !== 'bigint') return undefined
    return inRange(Number(input), 0, Number.MAX_SAFE_INTEGER)
  })
}
