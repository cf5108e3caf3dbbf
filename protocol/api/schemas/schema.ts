// Builds the JSON Schemas of the stable API's responses. The TypeScript type of a response follows
// from its schema, so a handler that deviates from the OpenAPI document does not compile [API-2].
//
// Objects are open, because later versions add fields. Requests are described by their `Shape`.

import type { JsonSchema } from '../../base/shape.ts'

export interface Schema<T> {
  readonly json: JsonSchema
  /** Carries the type. It is never set. */
  readonly type?: { readonly is: T }
}

/** The type of the values that a schema describes. */
export type Described<S> = S extends Schema<infer T> ? T : never

interface Optional<T> {
  readonly optional: Schema<T>
}

type Fields = { readonly [key: string]: Schema<unknown> | Optional<unknown> }
type Flat<T> = { [K in keyof T]: T[K] } & {}
type FieldsDescribed<F extends Fields> = Flat<
  { readonly [K in keyof F as F[K] extends Optional<unknown> ? never : K]: Described<F[K]> } & {
    readonly [K in keyof F as F[K] extends Optional<unknown> ? K : never]?: F[K] extends Optional<
      infer T
    >
      ? T
      : never
  }
>

function of<T>(json: JsonSchema, description: string | undefined): Schema<T> {
  return { json: description === undefined ? json : { ...json, description } }
}

export const string = (description?: string) => of<string>({ type: 'string' }, description)
export const integer = (description?: string) =>
  of<number>({ type: 'integer', format: 'int64' }, description)
export const boolean = (description?: string) => of<boolean>({ type: 'boolean' }, description)

/** Microcredits as a decimal string. */
export const amount = (description?: string) =>
  of<string>({ type: 'string', format: 'microcredits', pattern: '^-?[0-9]+$' }, description)

/** A field that is either true or absent. */
export const flag = (description: string) =>
  optional(of<true>({ type: 'boolean', const: true }, description))

/** A closed list of values. */
export const oneOf = <const T extends string>(values: readonly T[], description?: string) =>
  of<T>({ type: 'string', enum: values }, description)

/** A list of values that later versions may extend. A generated client must accept any string. */
export const code = <const T extends string>(values: readonly T[], description?: string) =>
  of<T>({ type: 'string', examples: values }, description)

export const list = <T>(item: Schema<T>, description?: string) =>
  of<readonly T[]>({ type: 'array', items: item.json }, description)

/** An object with arbitrary keys. */
export const map = <T>(value: Schema<T>, description?: string) =>
  of<Readonly<Record<string, T>>>({ type: 'object', additionalProperties: value.json }, description)

export const anyOf = <const S extends readonly Schema<unknown>[]>(...variants: S) =>
  of<Described<S[number]>>({ anyOf: variants.map(({ json }) => json) }, undefined)

export function optional<T>(schema: Schema<T>): Optional<T> {
  return { optional: schema }
}

export function object<const F extends Fields>(
  fields: F,
  description?: string,
): Schema<FieldsDescribed<F>> {
  const entries = Object.entries(fields)
  const properties = Object.fromEntries(
    entries.map(([key, field]) => [key, ('optional' in field ? field.optional : field).json]),
  )
  const required = entries.flatMap(([key, field]) => ('optional' in field ? [] : [key]))
  return of({ type: 'object', properties, required }, description)
}

/** Makes a schema a component of the OpenAPI document. Generated clients use its name. */
export function named<T>(title: string, { json }: Schema<T>): Schema<T> {
  return { json: { title, ...json } }
}

/** Makes every field required at every depth, so that a comparison notices optional ones. */
type Complete<T> = T extends object ? { readonly [K in keyof T]-?: Complete<T[K]> } : T
type Same<A, B> = [A, Complete<A>, B, Complete<B>] extends [B, Complete<B>, A, Complete<A>]
  ? unknown
  : never

/** Checks at compile time that a schema describes exactly a type that is declared elsewhere. */
export function matching<T>() {
  return <U>(schema: Schema<U> & Same<T, U>): Schema<T> => ({ json: schema.json })
}
