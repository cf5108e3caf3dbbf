// Generates docs/reference/http-api.md from the OpenAPI document and http-api-examples.md.
// test/e2e/remote/http-api.test.ts runs the commands of the page.

import { endpoints } from '../../../node/api/endpoints/table.ts'
import { openApiDocument, type OpenApiOperation } from '../../../node/http/openapi/document.ts'
import { supportedOptions, unsupportedOptions } from '../../../node/http/openapi/script-options.ts'
import { componentName, type ResponseSchema } from '../../node/http/openapi/conformance.ts'
import { read } from '../pages.ts'
import { code, page, table } from './markdown.ts'

export function httpApiPage(): string {
  const { paths, components } = openApiDocument(endpoints)
  const names = (all: Iterable<string>): string => [...all].toSorted().map(code).join(', ')
  return page([
    '# HTTP API for programs',
    'Portals and workflow systems use this API with a [token](../user/remote.md#tokens). ' +
      '`GET /v1/openapi.json` returns its OpenAPI 3.1 document without one. `npm run docs` ' +
      'generates this page from that document, and a test runs its examples. ' +
      '[Local API](api.md) lists all other routes.',
    [
      '- Within `/v1`, a response only gains fields and reason codes. Clients must tolerate both.',
      '- Unknown keys, parameters and options in a request are errors.',
      '- Amounts are decimal strings of microcredits, times are milliseconds since the Unix ' +
        'epoch, and sizes are bytes.',
      '- An [error](#error) has a `code` that [determines its status](api.md#errors). After ' +
        '502, 503, 504 or a lost connection, repeat the request; give a submission a `nonce`.',
    ].join('\n'),
    read('test/docs/reference/http-api-examples.md').trimEnd(),
    '## Job options',
    '`options` accepts these options of [`gridnode submit`](commands/submit.md), and their aliases: ' +
      `${names(supportedOptions)}.`,
    `It rejects ${names(unsupportedOptions.keys())}. Images and remote data are also rejected ` +
      'in directives, because the client resolves them with its own credentials; use ' +
      '`gridnode submit` with `GRIDNODE_TOKEN` for such jobs. Without `out`, a job returns all ' +
      'new and changed files.',
    '## Endpoints',
    ...Object.entries(paths).flatMap(([path, item]) =>
      Object.entries(item).flatMap(([method, one]) => operationParts(`${method.toUpperCase()} ${path}`, one))),
    '## Schemas',
    'A field that is marked with `?` may be absent.',
    ...Object.keys(components.schemas).toSorted().flatMap((name) => {
      const schema: ResponseSchema = components.schemas[name]!
      return [`### ${name}`, ...(schema.description === undefined ? [] : [schema.description]), ...(schema.anyOf ?? [schema]).map(fieldTable)]
    }),
  ])
}

function operationParts(route: string, operation: OpenApiOperation): string[] {
  const { summary, description, security, parameters, requestBody, responses } = operation
  const scopes = security.flatMap(({ token }) => token).map(code).join(', ')
  const query = parameters.filter((one) => one.in === 'query')
  const body: ResponseSchema | undefined = requestBody?.content['application/json']?.schema
  const hasKeys = Object.keys(body?.properties ?? {}).length > 0
  return [
    `### ${route}`,
    [summary, description].filter(Boolean).join(' '),
    [
      scopes === '' ? 'No token is required.' : `Token scopes: ${scopes}.`,
      requestBody && !hasKeys && `Body: ${body ? '`{}`' : 'bytes'}.`,
      `Response: ${responseText(responses)}.`,
    ].filter(Boolean).join(' '),
    query.length > 0 && table(['query parameter', 'type', 'description'], query.map((one) => [
      code(one.required ? one.name : `${one.name}?`),
      typeText(one.schema),
      one.description + ('default' in one.schema ? ` Default: ${JSON.stringify(one.schema['default'])}.` : ''),
    ])),
    hasKeys && fieldTable(body!),
  ].filter((part) => part !== false)
}

function responseText(responses: OpenApiOperation['responses']): string {
  const content = responses[200]?.content
  if (!content) return 'empty (204)'
  const [json, line] = [content['application/json']?.schema, content['application/x-ndjson']?.schema]
  if (json) return typeText(json)
  if (line) return `one ${typeText(line)} per line`
  return 206 in responses ? 'bytes; supports `Range`' : 'bytes'
}

function fieldTable(schema: ResponseSchema): string {
  return table(['field', 'type', 'description'], fieldRows(schema, ''))
}

/** Objects without a name are listed inside their parent. */
function fieldRows(schema: ResponseSchema, path: string): string[][] {
  const { properties = {}, required = [], items, anyOf = [] } = schema
  return [
    ...Object.entries(properties).flatMap(([key, field]) => {
      const name = path === '' ? key : `${path}.${key}`
      const row = [code(required.includes(key) ? name : `${name}?`), typeText(field), field.description ?? '']
      // The section on job options lists them.
      return name === 'options' ? [row] : [row, ...fieldRows(field, name)]
    }),
    ...(items ? fieldRows(items, `${path}[]`) : []),
    ...anyOf.flatMap((variant) => fieldRows(variant, path)),
  ]
}

function typeText(schema: ResponseSchema): string {
  const { $ref, anyOf, items, examples, format, type = '' } = schema
  const values = (all: readonly unknown[]): string => all.map((one) => code(String(one))).join(', ')
  if ($ref) return `[${componentName($ref)}](#${componentName($ref).toLowerCase()})`
  if (anyOf) return anyOf.map(typeText).join(' or ')
  if (items) return `list of ${typeText(items)}`
  if (schema.enum) return values(schema.enum)
  if (examples) return `code: ${values(examples)}`
  if (schema.const === true) return '`true`'
  return format === 'microcredits' ? 'amount' : type
}
