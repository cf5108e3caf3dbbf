// Defines the protocol's limits as valibot schemas: a `Shape` decodes an untrusted value into a
// typed one, or reports the path of the first mismatch.
//
// Invariants: unknown keys are rejected (except in open records), and all keys are required unless
// optional. Every string, number and list has a limit. The result shares no object with the input.
// `unshape` is the inverse: for each schema, decoding `unshape(value)` yields `value`.

import * as v from 'valibot'
import { exceedsBytes, malformed, type Malformed, type Value } from './encoding.ts'
import {
  parseContractId,
  parseHash,
  parseJobId,
  parseSiteName,
  parseTrancheId,
  type ContractId,
  type Hash,
  type JobId,
  type SiteName,
  type TrancheId,
} from './ids.ts'
import { limits } from './limits.ts'
import { ok, type Outcome } from './outcome.ts'
import { parseAmount, type Microcredits } from './units.ts'

export interface Shape<T> {
  /** Builds the schema at its first use, because a command loads many more shapes than it uses. */
  readonly schema: () => Schema<T>
  /** Description of the accepted values, for the format reference. */
  readonly takes?: string
}

type Schema<T> = v.GenericSchema<unknown, T>

export type JsonSchema = { readonly [keyword: string]: unknown }

/** The type that a schema decodes to. */
export type Shaped<S> = S extends Shape<infer T> ? T : never

/** An optional field of a record. */
export interface Optional<T> {
  readonly optional: Shape<T>
}

type Fields = { readonly [key: string]: Shape<unknown> | Optional<unknown> }
type Flat<T> = { [K in keyof T]: T[K] } & {}
type FieldsShaped<F extends Fields> = Flat<
  { readonly [K in keyof F as F[K] extends Shape<unknown> ? K : never]: Shaped<F[K]> } & {
    readonly [K in keyof F as F[K] extends Optional<unknown> ? K : never]?: F[K] extends Optional<
      infer T
    >
      ? T
      : never
  }
>

export interface RecordShape<T> extends Shape<T> {
  readonly fields: Fields
  /** Whether unknown keys are ignored. */
  readonly isOpen: boolean
}

export interface ListShape<T> extends Shape<readonly T[]> {
  readonly item: Shape<T>
}

export interface UnionShape<T> extends Shape<T> {
  /** The variants by tag value. */
  readonly variants: Variants
}

/**
 * Validates external input. Returns the value, or a refusal with the path and the expected type.
 */
export function shaped<T>(shape: Shape<T>, value: unknown): Outcome<T, Malformed> {
  const read = v.safeParse(shape.schema(), value, firstIssueOnly)
  if (read.success) return ok(read.output)
  const [{ path = [], message }] = read.issues
  const steps = path.map(({ type, key }) =>
    type === 'array' ? `[${key}]` : `.${String(key).slice(0, 64).toWellFormed()}`,
  )
  return malformed(`${steps.join('').replace(/^\./, '') || 'document'}: ${message}`)
}

const firstIssueOnly = { abortEarly: true }

/** Defines a shape. The metadata of its schema are keywords of JSON Schema. */
export function custom<T>(build: () => Schema<T>, takes?: string): Shape<T> {
  let schema: Schema<T> | undefined
  return { schema: () => (schema ??= build()), ...(takes !== undefined && { takes }) }
}

/** Returns the message for a schema or a check, which quotes the value. */
export function expected(what: string): (issue: { readonly input: unknown }) => string {
  return ({ input }) => `expected ${what}, got ${describeValue(input)}`
}

/**
 * Converts decoded data to a canonical value: bigints become decimal strings, and undefined fields
 * are omitted.
 */
export function unshape(value: unknown): Value {
  if (typeof value === 'bigint') return value.toString()
  if (Array.isArray(value)) return value.map(unshape)
  if (typeof value !== 'object' || value === null) return value as Value
  const members: Record<string, Value> = {}
  for (const [key, member] of Object.entries(value)) {
    if (member !== undefined) members[key] = unshape(member)
  }
  return members
}

const wellFormed = v.check(
  (value: string) => value.isWellFormed(),
  'expected well-formed Unicode, got an unpaired surrogate',
)

/**
 * A well-formed Unicode string of at most `bytesMax` UTF-8 bytes (default: limits.jsonStringBytes)
 * that matches `pattern`, if given. Non-canonical JSON can contain unpaired surrogates.
 */
export function text(
  options: { readonly bytesMax?: number; readonly pattern?: RegExp } = {},
): Shape<string> {
  const { bytesMax = limits.jsonStringBytes, pattern } = options
  return custom(
    () =>
      v.pipe(
        v.string(expected('a string')),
        v.check(
          (value) => !exceedsBytes(value, bytesMax),
          ({ input }) =>
            `expected at most ${bytesMax} bytes, got ${Buffer.byteLength(input)} bytes`,
        ),
        wellFormed,
        v.check((value) => !pattern || value.search(pattern) >= 0, expected(`${pattern}`)),
        v.metadata({ maxLength: bytesMax, ...(pattern && { pattern: pattern.source }) }),
      ),
    `a string of at most ${bytesMax} bytes${pattern ? `, \`${pattern.source}\`` : ''}`,
  )
}

export function integer(bounds: { readonly min: number; readonly max: number }): Shape<number> {
  const { min, max } = bounds
  return custom(() => {
    const message = expected(`an integer from ${min} to ${max}`)
    return v.pipe(
      v.number(message),
      v.check((n) => Number.isSafeInteger(n) && !Object.is(n, -0) && n >= min && n <= max, message),
      v.metadata({ type: 'integer', minimum: min, maximum: max }),
    )
  }, `${min} to ${max}`)
}

export const boolean = (): Shape<boolean> => custom(() => v.boolean(expected('true or false')))

/** Microcredits as a decimal string, from 0 to below 2^63. */
export const amount = (): Shape<Microcredits> =>
  parsed('an amount: a decimal string of microcredits', parseAmount)
export const siteName = (): Shape<SiteName> => parsed('a site name', parseSiteName)
export const hash = (): Shape<Hash> => parsed('64 hexadecimal digits', parseHash)
export const jobId = (): Shape<JobId> => parsed('a job id: 12 hexadecimal digits', parseJobId)
export const contractId = (): Shape<ContractId> =>
  parsed('a contract id: 16 hexadecimal digits', parseContractId)
export const trancheId = (): Shape<TrancheId> =>
  parsed('a tranche id: 16 hexadecimal digits', parseTrancheId)

/** Exactly `bytes` bytes in lower-case hexadecimal. */
export function hex(size: { readonly bytes: number }): Shape<string> {
  const pattern = new RegExp(`^[0-9a-f]{${size.bytes * 2}}$`)
  return parsed(`${size.bytes} bytes in hexadecimal`, (value) =>
    pattern.test(value) ? value : undefined,
  )
}

export function oneOf<const T extends string>(...values: readonly T[]): Shape<T> {
  const known: ReadonlySet<string> = new Set(values)
  return parsed(`one of ${values.join(', ')}`, (value) =>
    known.has(value) ? (value as T) : undefined,
  )
}

/** A list of enum values. Unknown values, which a later version may add, are ignored. */
export function knownOf<const T extends string>(
  values: readonly T[],
  limit: { readonly max: number },
): Shape<readonly T[]> {
  const known: ReadonlySet<string> = new Set(values)
  const strings = list(text({ bytesMax: 64 }), limit)
  return {
    ...mapped(strings, (words) => words.filter((word): word is T => known.has(word))),
    takes: `a list of at most ${limit.max}: ${values.join(', ')}; other values are ignored`,
  }
}

export function literal<const T extends string | number>(value: T): Shape<T> {
  // -0 equals 0, but cannot be encoded.
  const build = (): Schema<T> =>
    v.pipe(
      v.literal(value, expected(JSON.stringify(value))),
      v.transform(() => value),
    )
  return custom(build, `\`${value}\``)
}

export function list<T>(
  item: Shape<T>,
  limit: { readonly max: number; readonly min?: number },
): ListShape<T> {
  const { max, min = 0 } = limit
  // The length is checked before any item.
  const build = (): Schema<readonly T[]> =>
    v.pipe(
      v.custom<unknown[]>(Array.isArray, expected('a list')),
      v.maxLength(max, ({ received }) => `expected at most ${max} items, got ${received} items`),
      v.minLength(min, ({ received }) => `expected at least ${min} items, got ${received} items`),
      v.array(item.schema()),
      v.metadata({ minItems: min, maxItems: max }),
    )
  const takes = `a list of ${min === 0 ? 'at most' : `${min} to`} ${max}: ${item.takes ?? 'records'}`
  return { ...custom(build, takes), item }
}

/** An object with arbitrary keys. Unlike `v.record`, it keeps keys such as `constructor`. */
export function mapOf<T>(
  key: Shape<string>,
  value: Shape<T>,
  what = 'a record',
): Shape<ReadonlyMap<string, T>> {
  return custom(() =>
    v.pipe(
      v.custom<Members>(isRecord, expected(what)),
      v.transform((members): unknown => new Map(Object.entries(members))),
      v.map(key.schema(), value.schema()),
    ),
  )
}

/** Marks a field of a `record` as optional. An absent key is also absent from the result. */
export function optional<T>(shape: Shape<T>): Optional<T> {
  return { optional: shape }
}

export function record<const F extends Fields>(fields: F): RecordShape<FieldsShaped<F>> {
  return recordShape(fields, false)
}

/** A record that ignores unknown keys, so that a later version can add fields. */
export function openRecord<const F extends Fields>(fields: F): RecordShape<FieldsShaped<F>> {
  return recordShape(fields, true)
}

/** Returns a copy of a record schema that ignores unknown keys. */
export function opened<T>({ fields }: RecordShape<T>): RecordShape<T> {
  return recordShape(fields, true) as RecordShape<unknown> as RecordShape<T>
}

function recordShape<F extends Fields>(fields: F, isOpen: boolean): RecordShape<FieldsShaped<F>> {
  const build = (): Schema<unknown> => {
    const all = Object.entries(fields)
    const entries = Object.fromEntries([
      ...all.flatMap(([key, field]) => ('optional' in field ? [] : [[key, field.schema()]])),
      ...all.flatMap(([key, field]) =>
        'optional' in field ? [[key, v.exactOptional(field.optional.schema())]] : [],
      ),
    ]) as v.ObjectEntries
    // valibot takes a list for an object, and inherited properties for members.
    const isShadowing = all.some(([key]) => key in Object.prototype)
    return v.pipe(
      anyRecord,
      v.transform((members) =>
        !isShadowing && Object.getPrototypeOf(members) === Object.prototype
          ? members
          : (Object.assign(Object.create(null), members) as Members),
      ),
      isOpen ? v.object(entries, keyMessage) : v.strictObject(entries, keyMessage),
      v.metadata({ additionalProperties: isOpen }),
    )
  }
  return { ...custom(build as () => Schema<FieldsShaped<F>>), fields, isOpen }
}

type Members = { [key: string]: unknown }

const anyRecord = v.custom<Members>(isRecord, expected('a record'))

function keyMessage(issue: { readonly expected: string }): string {
  return issue.expected === 'never' ? 'unknown key' : 'expected a value, got nothing'
}

type Variants = { readonly [kind: string]: RecordShape<unknown> }
type UnionShaped<Tag extends string, V extends Variants> = {
  [K in keyof V & string]: Flat<{ readonly [T in Tag]: K } & Shaped<V[K]>>
}[keyof V & string]

/** A tagged union of records. The variants need not declare the `tag` field. */
export function union<const Tag extends string, const V extends Variants>(
  tag: Tag,
  variants: V,
): UnionShape<UnionShaped<Tag, V>> {
  // `v.variant` would try the variants in turn.
  const build = (): Schema<unknown> => {
    const shapes = new Map<unknown, Shape<unknown>>()
    for (const [kind, { fields, isOpen }] of Object.entries(variants)) {
      shapes.set(kind, recordShape({ [tag]: literal(kind), ...fields }, isOpen))
    }
    const kindOf = (value: unknown): unknown =>
      isRecord(value) && Object.hasOwn(value, tag) ? value[tag] : undefined
    const message = expected(`one of ${Object.keys(variants).join(', ')}`)
    const unknownKind = v.pipe(
      anyRecord,
      v.transform((members) => ({ [tag]: kindOf(members) ?? 'nothing' })),
      v.object({ [tag]: v.never(message) }),
    )
    return v.lazy((value) => shapes.get(kindOf(value))?.schema() ?? unknownKind)
  }
  return { ...custom(build as () => Schema<UnionShaped<Tag, V>>), variants }
}

/** Converts a valid value. */
export function mapped<T, U>(shape: Shape<T>, convert: (value: T) => U): Shape<U> {
  return custom(() => v.pipe(shape.schema(), v.transform(convert)), shape.takes)
}

/** Decodes a value with the shape that `select` returns for it. */
export function selected<T>(select: (value: unknown) => Shape<T>): Shape<T> {
  return custom(() => v.lazy((value) => select(value).schema()))
}

/** Adds a description to the JSON Schema of a shape. */
export function described<T>(description: string, shape: Shape<T>): Shape<T> {
  return { ...shape, ...custom(() => v.pipe(shape.schema(), v.description(description))) }
}

/** A string that `parse` converts. It returns undefined for an invalid one. */
export function parsed<T>(what: string, parse: (value: string) => T | undefined): Shape<T> {
  return custom(() => {
    const message = expected(what)
    return v.pipe(
      v.string(message),
      v.rawTransform(({ dataset, addIssue, NEVER }) => {
        const result = parse(dataset.value)
        if (result === undefined) addIssue({ message })
        return result ?? NEVER
      }),
      v.description(what),
    )
  }, what)
}

function describeValue(actual: unknown): string {
  // Truncation or the input itself may leave an unpaired surrogate, which cannot be encoded.
  if (typeof actual === 'string') {
    return actual.length > 64 ? `${actual.slice(0, 64).toWellFormed()}…` : actual.toWellFormed()
  }
  if (typeof actual === 'number') return String(actual)
  if (Array.isArray(actual)) return 'a list'
  return typeof actual === 'object' && actual !== null ? 'a record' : String(actual)
}

function isRecord(value: unknown): value is Members {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
