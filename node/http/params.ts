// Parses the parameters of a local API request from its query string or body. Invalid input is
// rejected as `malformed`, with a message that states what was expected.

import { limits } from '../../protocol/base/limits.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import { shaped, type Shape } from '../../protocol/base/shape.ts'
import { refused, type ApiRefusal } from './refusal.ts'

export interface ParamsParser<Parsed extends object> {
  readonly parameters: readonly string[]
  /** Keys of a JSON body, for the reference. */
  readonly bodyKeys?: readonly string[]
  readonly bodyBytesMax: number
  read(query: URLSearchParams, body: Uint8Array): Outcome<Parsed, ApiRefusal>
}

/** Parses one parameter. The input is undefined if the parameter is absent. */
type Parameter<T> = (input: string | undefined, name: string) => Outcome<T, ApiRefusal>

type Parsed<Parameters> = {
  readonly [Name in keyof Parameters]: Parameters[Name] extends Parameter<infer T> ? T : never
}

export function query<const Parameters extends Readonly<Record<string, Parameter<unknown>>>>(
  parameters: Parameters,
): ParamsParser<Parsed<Parameters>> {
  return {
    parameters: Object.keys(parameters),
    bodyBytesMax: 0,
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
): ParamsParser<T> {
  return {
    parameters: [],
    bodyKeys: 'fields' in shape ? Object.keys(shape.fields as object) : [],
    bodyBytesMax,
    read(_, body) {
      const read = readText(body)
      if (!read.ok) return read
      let value: unknown
      try {
        value = JSON.parse(read.value)
      } catch (error) {
        const why = error instanceof Error ? error.message : ''
        return refused('malformed', `expected JSON: ${why.slice(0, 200)}`)
      }
      const decoded = shaped(shape, value)
      return decoded.ok ? decoded : refused('malformed', decoded.refusal.detail)
    },
  }
}

/** A body that is a signed note. */
export function note(bodyBytesMax: number): ParamsParser<{ readonly note: string }> {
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
export function bytes(bodyBytesMax: number): ParamsParser<{ readonly bytes: Uint8Array }> {
  return { parameters: [], bodyBytesMax, read: (_, body) => ok({ bytes: body }) }
}

function readText(body: Uint8Array): Outcome<string, ApiRefusal> {
  try {
    return ok(new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(body))
  } catch {
    return refused('malformed', 'the body is not valid UTF-8')
  }
}

/** Any string, or undefined if absent. */
export const stringParam: Parameter<string | undefined> = ok

/** A required parameter. `expected` follows its name in the error message. */
export function required<T>(
  expected: string,
  parse: (input: string) => T | undefined,
): Parameter<T> {
  return (input, name) => {
    const value = input === undefined ? undefined : parse(input)
    return value === undefined ? refused('malformed', `expected ?${name}= ${expected}`) : ok(value)
  }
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
  return (input, name) => {
    if (input === undefined) return ok(otherwise)
    const found = known.find((candidate) => candidate === input)
    if (found !== undefined) return ok(found)
    return refused(
      'malformed',
      `expected ${name} to be ${known.join(' or ')}, got ${quoted(input)}`,
    )
  }
}

export const booleanParam: Parameter<boolean> = (input, name) => {
  const read = oneOf(['0', '1'], '0')(input, name)
  return read.ok ? ok(read.value === '1') : read
}

export function count<Otherwise extends number | undefined>(range: {
  readonly min: number
  readonly max: number
  readonly otherwise: Otherwise
}): Parameter<number | Otherwise> {
  return (input, name) => {
    if (input === undefined) return ok(range.otherwise)
    const value = /^(0|[1-9][0-9]{0,15})$/.test(input) ? Number(input) : -1
    if (value >= range.min && value <= range.max) return ok(value)
    const expected = `an integer from ${range.min} to ${range.max}`
    return refused('malformed', `expected ${name} to be ${expected}, got ${quoted(input)}`)
  }
}

function quoted(text: string): string {
  return JSON.stringify(text.slice(0, 64))
}
