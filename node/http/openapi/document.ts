// Generates the OpenAPI 3.1 document from the stable entries of the endpoint table [API-2].

import type { ApiError } from '../../../protocol/api/jobs.ts'
import { code, matching, named, object, string } from '../../../protocol/api/schemas/schema.ts'
import { assert, unreachable } from '../../../protocol/base/assert.ts'
import type { JsonSchema } from '../../../protocol/base/shape.ts'
import { scopesFor } from '../caller.ts'
import { pathParamText, type Endpoint, type ResponseFormat } from '../endpoint.ts'
import { apiStatus } from '../refusal.ts'
import { operations } from './operations.ts'

type Content = Readonly<Record<string, { readonly schema?: JsonSchema }>>
type Responses = Readonly<
  Record<string, { readonly description: string; readonly content?: Content }>
>

export interface OpenApiOperation {
  readonly operationId: string
  readonly summary: string
  readonly description?: string
  /** Empty for a public endpoint. Otherwise, each entry names a token scope that suffices. */
  readonly security: readonly { readonly token: readonly string[] }[]
  readonly parameters: readonly {
    readonly name: string
    readonly in: 'path' | 'query'
    readonly required: boolean
    readonly description: string
    readonly schema: JsonSchema
  }[]
  readonly requestBody?: { readonly required: true; readonly content: Content }
  readonly responses: Responses
}

export interface OpenApiDocument {
  readonly [key: string]: unknown
  readonly servers: readonly { readonly url: string }[]
  readonly paths: Readonly<Record<string, Readonly<Record<string, OpenApiOperation>>>>
  readonly components: {
    readonly schemas: Readonly<Record<string, JsonSchema>>
    readonly securitySchemes: object
  }
}

const conventions =
  'Amounts are decimal strings of microcredits, times are milliseconds since the Unix epoch, and ' +
  'sizes are bytes. Within /v1, responses only gain fields and reason codes, which clients must ' +
  'tolerate. Unknown keys and parameters in a request are errors.'

const error = named(
  'Error',
  matching<ApiError>()(
    object({
      error: object({
        code: code(Object.keys(apiStatus), 'Programs branch on the code.'),
        message: string('States the problem and, where possible, the fix. It may change.'),
      }),
    }),
  ),
)

/** The document is public, so it has the version of the API and not that of the program. */
export function openApiDocument<Node>(endpoints: readonly Endpoint<Node>[]): OpenApiDocument {
  const paths: Record<string, Record<string, OpenApiOperation>> = {}
  for (const endpoint of endpoints) {
    if (!endpoint.stable) continue
    const path = endpoint.path.replace(/:(\w+)/, '{$1}')
    paths[path] = { ...paths[path], [endpoint.method.toLowerCase()]: operationOf(endpoint) }
  }
  const schemas: Record<string, JsonSchema> = {}
  return {
    openapi: '3.1.0',
    info: { title: 'gridnode', version: '1', description: conventions },
    // Relative to /v1/openapi.json, so that it includes the path prefix of a web server.
    servers: [{ url: '..' }],
    paths: withReferences(paths, schemas) as typeof paths,
    components: {
      schemas,
      securitySchemes: {
        token: {
          type: 'http',
          scheme: 'bearer',
          description: 'From `gridnode account token add`.',
        },
      },
    },
  }
}

/** Lists the site's addresses first, because generators of clients take the first absolute URL. */
export function withServers(
  document: OpenApiDocument,
  addresses: readonly string[],
): OpenApiDocument {
  const urls = addresses.map((one) =>
    one.startsWith('https://') ? one.replace(/\/$/, '') : `https://${one}`,
  )
  return { ...document, servers: [...urls.map((url) => ({ url })), ...document.servers] }
}

function operationOf<Node>(endpoint: Endpoint<Node>): OpenApiOperation {
  const { path, access, stable, requestSchema } = endpoint
  const [operationId] = Object.entries(operations).find(([, one]) => one === stable) ?? []
  const allowed = scopesFor[access.remote]
  assert(stable && operationId && requestSchema, `${path} has an operation and a request schema`)
  assert(allowed, `${path} is available to tokens`)
  const { query = {}, body } = requestSchema()
  const inPath = [...path.matchAll(/:(\w+)/g)].map(([, name = '']) => ({
    name,
    in: 'path' as const,
    required: true,
    description: `Expects ${pathParamText(name)}.`,
    schema: { type: 'string' },
  }))
  const inQuery = Object.entries(query).map(([name, { schema, isRequired }]) => ({
    name,
    in: 'query' as const,
    required: isRequired === true,
    description: stable.parameters?.[name] ?? '',
    schema: schema ?? { type: 'string' },
  }))
  return {
    operationId,
    summary: stable.summary,
    ...(stable.description !== undefined && { description: stable.description }),
    security: allowed.map((scope) => ({ token: [scope] })),
    parameters: [...inPath, ...inQuery],
    ...(body && {
      requestBody: { required: true, content: body === 'bytes' ? bytes : jsonContent(body) },
    }),
    responses: {
      ...responsesOf(stable.response),
      default: { description: 'An error.', content: jsonContent(error.json) },
    },
  }
}

const bytes: Content = {
  'application/octet-stream': { schema: { type: 'string', format: 'binary' } },
}

function jsonContent(schema: JsonSchema): Content {
  return { 'application/json': { schema } }
}

function responsesOf(response: ResponseFormat<unknown>): Responses {
  switch (response.kind) {
    case 'json':
      return { 200: { description: 'Success.', content: jsonContent(response.schema.json) } }
    case 'lines': {
      const content = { 'application/x-ndjson': { schema: response.schema.json } }
      return { 200: { description: 'JSON Lines. The schema describes one line.', content } }
    }
    case 'bytes':
      return {
        200: { description: 'The content.', content: bytes },
        ...(response.isResumable && {
          206: { description: 'The part that the header `Range` selects.', content: bytes },
          412: { description: 'The content has changed.' },
          416: { description: 'The range is outside the content.' },
        }),
      }
    case 'empty':
      return { 204: { description: 'Success.' } }
    default:
      return unreachable(response)
  }
}

/** Moves every schema with a title to `schemas`, and replaces it with a reference. */
function withReferences(value: unknown, schemas: Record<string, JsonSchema>): unknown {
  if (Array.isArray(value)) return value.map((item) => withReferences(item, schemas))
  if (typeof value !== 'object' || value === null) return value
  const copy = Object.fromEntries(
    Object.entries(value)
      .filter(([, member]) => member !== undefined)
      .map(([key, member]) => [key, withReferences(member, schemas)]),
  )
  const { title } = copy
  if (typeof title !== 'string') return copy
  schemas[title] = copy
  return { $ref: `#/components/schemas/${title}` }
}
