// Parses the parameters of a local API request from its query string or body. Invalid input is
// rejected as `malformed`, with a message that states what was expected.

import { fromUtf8 } from '../../protocol/base/encoding.ts'
import { schemaOf } from '../../protocol/base/json-schema.ts'
import { limits } from '../../protocol/base/limits.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import { shaped, type JsonSchema, type Shape } from '../../protocol/base/shape.ts'
import { messageOf } from '../system/failure.ts'
import { refused, type ApiRefusal } from './refusal.ts'

export interface ParamsParser<Parsed extends object, Sent = unknown> {
  /** Carries the type of the query or body, for comparison with the contract. It is never set. */
  readonly sent?: Sent
  readonly parameters: readonly string[]
  /** Keys of a JSON body, for the reference. */
  readonly bodyKeys?: readonly string[]
  readonly bodyBytesMax: number
  /** Describes the request for the OpenAPI document. */
  readonly schema?: () => RequestSchema
  read(query: URLSearchParams, body: Uint8Array): Outcome<Parsed, ApiRefusal>
}

interface RequestSchema {
  readonly query?: Readonly<Record<string, Pick<Parameter<unknown>, 'schema' | 'isRequired'>>>
  readonly body?: JsonSchema | 'bytes'
}

interface Parameter<T> {
  /** The input is undefined if the parameter is absent. */
  (input: string | undefined, name: string): Outcome<T, ApiRefusal>
  /** Defaults to any string. */
  readonly schema?: JsonSchema
  readonly isRequired?: true
}

type Parsed<Parameters> = {
  readonly [Name in keyof Parameters]: Parameters[Name] extends Parameter<infer T> ? T : never
}

/** A decoded value as it is sent in JSON. */
export type Encoded<T> = T extends bigint | Uint8Array
  ? string
  : T extends string | number | boolean | undefined
    ? T
    : { [Key in keyof T]: Encoded<T[Key]> }

/** A parsed query as it is sent. A value that is parsed into an object has no known form. */
type EncodedQuery<T> = {
  [Name in keyof T]: T[Name] extends boolean ? 0 | 1 : Extract<T[Name], string | number>
}

export function query<const Parameters extends Readonly<Record<string, Parameter<unknown>>>>(
  parameters: Parameters,
): ParamsParser<Parsed<Parameters>, { query: EncodedQuery<Parsed<Parameters>> }> {
  return {
    parameters: Object.keys(parameters),
    bodyBytesMax: 0,
    schema: () => ({ query: parameters }),
    read(input) {
      const params: Record<string, unknown> = {}
      for (const [name, parameter] of Object.entries(parameters)) {
        const read = parameter(input.get(name) ?? undefined, name)
        if (!read.ok) return read
        params[name] = read.value
      }
      return ok(params as Parsed<Parameters>)
    },
  }
}

export const noParams = query({})

export function json<T extends object>(
  shape: Shape<T>,
  bodyBytesMax: number = limits.statementBytes,
): ParamsParser<T, { body: Encoded<T> }> {
  return {
    parameters: [],
    bodyKeys: 'fields' in shape ? Object.keys(shape.fields as object) : [],
    bodyBytesMax,
    schema: () => ({ body: schemaOf(shape) }),
    read(_, body) {
      const value = readJson(body)
      if (!value.ok) return value
      const decoded = shaped(shape, value.value)
      return decoded.ok ? decoded : refused('malformed', decoded.refusal.detail)
    },
  }
}

/** A body that is a signed note. */
export function note(
  bodyBytesMax: number,
): ParamsParser<{ readonly note: string }, { body: string }> {
  return {
    parameters: [],
    bodyBytesMax,
    read(_, body) {
      const read = readText(body)
      return read.ok ? ok({ note: read.value }) : read
    },
  }
}

/** The bytes are valid until the handler has responded. */
export function bytes(
  bodyBytesMax: number,
): ParamsParser<{ readonly bytes: Uint8Array }, { body: Uint8Array }> {
  return {
    parameters: [],
    bodyBytesMax,
    schema: () => ({ body: 'bytes' }),
    read: (_, body) => ok({ bytes: body }),
  }
}

function readJson(body: Uint8Array): Outcome<unknown, ApiRefusal> {
  const read = readText(body)
  if (!read.ok) return read
  try {
    return ok(JSON.parse(read.value))
  } catch (error) {
    return refused('malformed', `expected JSON: ${messageOf(error).slice(0, 200)}`)
  }
}

/** A body that is either a signed note or JSON. The OpenAPI document describes only the latter. */
export function noteOr<T extends object, Body>(
  noteBytesMax: number,
  other: ParamsParser<T, { body: Body }>,
): ParamsParser<T | { readonly note: string }, { body: Body | string }> {
  return {
    ...other,
    bodyBytesMax: Math.max(noteBytesMax, other.bodyBytesMax),
    read(parameters, body) {
      if (body.length === 0) return refused('malformed', 'expected a JSON object as the body')
      // A note starts with its kind.
      const isNote = /[a-z]/i.test(String.fromCharCode(body[0]!))
      return (isNote ? note(noteBytesMax) : other).read(parameters, body)
    },
  }
}

function readText(body: Uint8Array): Outcome<string, ApiRefusal> {
  const text = fromUtf8(body)
  return text === undefined ? refused('malformed', 'the body is not valid UTF-8') : ok(text)
}

/** Any string, or undefined if absent. */
export const stringParam: Parameter<string | undefined> = ok

/** A required parameter. `expected` follows its name in the error message. */
export function required<T>(
  expected: string,
  parse: (input: string) => T | undefined,
): Parameter<T> {
  const read: Parameter<T> = (input, name) => {
    const value = input === undefined ? undefined : parse(input)
    return value === undefined ? refused('malformed', `expected ?${name}= ${expected}`) : ok(value)
  }
  return Object.assign(read, { isRequired: true })
}

export function optional<T>(
  expected: string,
  parse: (input: string) => T | undefined,
): Parameter<T | undefined> {
  const read = required(expected, parse)
  return (input, name) => (input === undefined ? ok(input) : read(input, name))
}

/** Accepts a non-empty string of at most `bytesMax` bytes. */
export function atMost(bytesMax: number): (input: string) => string | undefined {
  return (input) => (input !== '' && Buffer.byteLength(input) <= bytesMax ? input : undefined)
}

/** One of `known`, or `otherwise` if absent. */
export function oneOf<const Value extends string, Otherwise extends Value | undefined>(
  known: readonly Value[],
  otherwise: Otherwise,
): Parameter<Value | Otherwise> {
  const read: Parameter<Value | Otherwise> = (input, name) => {
    if (input === undefined) return ok(otherwise)
    const found = known.find((candidate) => candidate === input)
    if (found !== undefined) return ok(found)
    return refused(
      'malformed',
      `expected ${name} to be ${known.join(' or ')}, got ${quoted(input)}`,
    )
  }
  return Object.assign(read, { schema: { type: 'string', enum: known, default: otherwise } })
}

const zeroOrOne = oneOf(['0', '1'], '0')

export const booleanParam: Parameter<boolean> = Object.assign(
  (input: string | undefined, name: string) => {
    const read = zeroOrOne(input, name)
    return read.ok ? ok(read.value === '1') : read
  },
  { schema: { type: 'integer', enum: [0, 1], default: 0 } },
)

export function count<Otherwise extends number | undefined>(range: {
  readonly min: number
  readonly max: number
  readonly otherwise: Otherwise
}): Parameter<number | Otherwise> {
  const read: Parameter<number | Otherwise> = (input, name) => {
    if (input === undefined) return ok(range.otherwise)
    const value = /^(0|[1-9][0-9]{0,15})$/.test(input) ? Number(input) : -1
    if (value >= range.min && value <= range.max) return ok(value)
    const expected = `an integer from ${range.min} to ${range.max}`
    return refused('malformed', `expected ${name} to be ${expected}, got ${quoted(input)}`)
  }
  const { min: minimum, max: maximum, otherwise } = range
  return Object.assign(read, { schema: { type: 'integer', minimum, maximum, default: otherwise } })
}

function quoted(text: string): string {
  return JSON.stringify(text.slice(0, 64))
}
