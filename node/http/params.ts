// Reads the question of a request to the local API, from its query parameters or its body. Input
// that does not fit is refused as `malformed`, with what was expected.

import { limits } from '../../protocol/base/limits.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import { shaped, type Shape } from '../../protocol/base/shape.ts'
import { refused, type ApiRefusal } from './refusal.ts'

export interface ParamsParser<Asked extends object> {
  readonly parameters: readonly string[]
  /** Keys of a JSON body, for the reference. */
  readonly bodyKeys?: readonly string[]
  readonly bodyBytesMax: number
  read(query: URLSearchParams, body: Uint8Array): Outcome<Asked, ApiRefusal>
}

/** Reads one parameter; undefined when it is absent. */
type Parameter<T> = (came: string | undefined, name: string) => Outcome<T, ApiRefusal>

type Asked<Parameters> = {
  readonly [Name in keyof Parameters]: Parameters[Name] extends Parameter<infer T> ? T : never
}

export function query<const Parameters extends Readonly<Record<string, Parameter<unknown>>>>(
  parameters: Parameters,
): ParamsParser<Asked<Parameters>> {
  return {
    parameters: Object.keys(parameters),
    bodyBytesMax: 0,
    read(came) {
      const asked: Record<string, unknown> = {}
      for (const [name, parameter] of Object.entries(parameters)) {
        const read = parameter(came.get(name) ?? undefined, name)
        if (!read.ok) return read
        asked[name] = read.value
      }
      return ok(asked as Asked<Parameters>)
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

/** A signed text. */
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

export function bytes(bodyBytesMax: number): ParamsParser<{ readonly bytes: Uint8Array }> {
  return { parameters: [], bodyBytesMax, read: (_, body) => ok({ bytes: body }) }
}

function readText(body: Uint8Array): Outcome<string, ApiRefusal> {
  try {
    return ok(new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(body))
  } catch {
    return refused('malformed', 'expected UTF-8 text, got other bytes')
  }
}

/** Any text; undefined when it is absent. */
export const stringParam: Parameter<string | undefined> = ok

/** A required parameter. `expected` follows its name in the refusal. */
export function required<T>(
  expected: string,
  parse: (came: string) => T | undefined,
): Parameter<T> {
  return (came, name) => {
    const value = came === undefined ? undefined : parse(came)
    return value === undefined ? refused('malformed', `expected ?${name}= ${expected}`) : ok(value)
  }
}

export function optional<T>(
  expected: string,
  parse: (came: string) => T | undefined,
): Parameter<T | undefined> {
  const read = required(expected, parse)
  return (came, name) => (came === undefined ? ok(came) : read(came, name))
}

/** A text that is not empty and has at most so many bytes. */
export function atMost(bytesMax: number): (came: string) => string | undefined {
  return (came) => (came !== '' && Buffer.byteLength(came) <= bytesMax ? came : undefined)
}

/** One of `known`, or `otherwise` when it is absent. */
export function oneOf<const Word extends string, Otherwise extends Word | undefined>(
  known: readonly Word[],
  otherwise: Otherwise,
): Parameter<Word | Otherwise> {
  return (came, name) => {
    if (came === undefined) return ok(otherwise)
    const found = known.find((word) => word === came)
    if (found !== undefined) return ok(found)
    return refused('malformed', `expected ${name} to be ${known.join(' or ')}, got ${quoted(came)}`)
  }
}

export const booleanParam: Parameter<boolean> = (came, name) => {
  const read = oneOf(['0', '1'], '0')(came, name)
  return read.ok ? ok(read.value === '1') : read
}

export function count<Otherwise extends number | undefined>(range: {
  readonly min: number
  readonly max: number
  readonly otherwise: Otherwise
}): Parameter<number | Otherwise> {
  return (came, name) => {
    if (came === undefined) return ok(range.otherwise)
    const value = /^(0|[1-9][0-9]{0,15})$/.test(came) ? Number(came) : -1
    if (value >= range.min && value <= range.max) return ok(value)
    const expected = `a whole number from ${range.min} to ${range.max}`
    return refused('malformed', `expected ${name} to be ${expected}, got ${quoted(came)}`)
  }
}

function quoted(text: string): string {
  return JSON.stringify(text.slice(0, 64))
}
