// Checks responses against the daemon's OpenAPI document [API-2]. The check is stricter than JSON
// Schema: a field or a reason code that the document does not list is a violation.

import type { OpenApiDocument, OpenApiOperation } from '../../../../node/http/openapi/document.ts'
import { routeRequest } from '../../../../protocol/api/route-request.ts'
import type { RawClient } from '../../../raw-client.ts'

/** The keywords that protocol/api/schemas/schema.ts produces. */
export interface ResponseSchema {
  readonly $ref?: string
  readonly type?: string
  readonly format?: string
  readonly description?: string
  readonly const?: unknown
  readonly enum?: readonly unknown[]
  readonly examples?: readonly unknown[]
  readonly pattern?: string
  readonly anyOf?: readonly ResponseSchema[]
  readonly items?: ResponseSchema
  readonly properties?: Readonly<Record<string, ResponseSchema>>
  readonly required?: readonly string[]
  readonly additionalProperties?: ResponseSchema | boolean
}

export function componentName(reference: string): string {
  return reference.replace('#/components/schemas/', '')
}

/** Returns undefined if the endpoint is not stable. */
export function operationAt(
  { paths }: OpenApiDocument,
  method: string,
  path: string,
): OpenApiOperation | undefined {
  const [route = ''] = path.split('?')
  const item =
    paths[route] ??
    paths[
      route.replace(/(?<=^\/v1\/(jobs|chunks)\/)\w+/, (_, kind) =>
        kind === 'jobs' ? '{id}' : '{hash}',
      )
    ]
  return item?.[method.toLowerCase()]
}

/** Returns the violations of a JSON body, or of one line of a stream. */
export function responseViolations(
  document: OpenApiDocument,
  { responses }: OpenApiOperation,
  status: number,
  body: unknown,
): string[] {
  const { content = {} } = responses[status] ?? responses['default']!
  const { schema } = content['application/json'] ?? content['application/x-ndjson'] ?? {}
  if (schema) return violations(document, schema, body, 'response')
  return body === undefined ? [] : [`${status} has no JSON body`]
}

function violations(
  document: OpenApiDocument,
  schema: ResponseSchema,
  value: unknown,
  path: string,
): string[] {
  const check = (inner: ResponseSchema, member = value, at = path) =>
    violations(document, inner, member, at)
  if (schema.$ref) return check(document.components.schemas[componentName(schema.$ref)]!)
  if (schema.anyOf) {
    const all = schema.anyOf.map((variant) => check(variant))
    return all.toSorted((a, b) => a.length - b.length)[0]!
  }
  const type = Array.isArray(value)
    ? 'array'
    : Number.isInteger(value)
      ? 'integer'
      : value === null
        ? 'null'
        : typeof value
  const allowed = schema.enum ?? schema.examples ?? ('const' in schema ? [schema.const] : [value])
  if (
    type !== schema.type ||
    !allowed.includes(value) ||
    !new RegExp(schema.pattern ?? '').test(type === 'string' ? (value as string) : '')
  ) {
    return [`${path}: unexpected ${JSON.stringify(value)?.slice(0, 80)}`]
  }
  if (Array.isArray(value))
    return value.flatMap((item, index) => check(schema.items!, item, `${path}[${index}]`))
  if (type !== 'object') return []
  const { properties = {}, required = [], additionalProperties } = schema
  const members = value as Record<string, unknown>
  return [
    ...required.filter((key) => !(key in members)).map((key) => `${path}.${key}: missing`),
    ...Object.entries(members).flatMap(([key, member]) => {
      const inner = properties[key] ?? additionalProperties
      if (inner === undefined) return `${path}.${key}: not in the schema`
      return typeof inner === 'boolean' ? [] : check(inner, member, `${path}.${key}`)
    }),
  ]
}

/** Fetched from the first daemon, because loading the endpoint table would slow down every test. */
let served: OpenApiDocument | undefined

/**
 * Wraps the client of a daemon of this version. Violations go to `report` and are not thrown,
 * because a polling test would retry.
 */
export function checkingResponses(
  client: RawClient,
  report: (violation: string) => void,
): RawClient {
  const checked = async <T>(method: string, path: string, body: T): Promise<T> => {
    if (!/^\/v1\/(jobs|offers|prices|account|trees|chunks)\b/.test(path)) return body
    served ??= await client.get<OpenApiDocument>('/v1/openapi.json').catch(() => undefined)
    const operation = served && operationAt(served, method, path)
    const status = body === undefined ? 204 : 200
    const found = operation ? responseViolations(served!, operation, status, body) : []
    for (const violation of found) report(`${method} ${path}: ${violation}`)
    return body
  }
  return {
    ...client,
    async call(route, ...args) {
      const { method, path } = routeRequest(route, ...args)
      return checked(method, path, await client.call(route, ...args))
    },
    get: async (path, ...rest) => checked('GET', path, await client.get<never>(path, ...rest)),
    post: async (path, ...rest) => checked('POST', path, await client.post<never>(path, ...rest)),
    async *lines(path, ...rest) {
      for await (const line of client.lines<never>(path, ...rest))
        yield await checked('GET', path, line)
    },
  }
}
