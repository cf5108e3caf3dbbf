// Finds the endpoint for a request's method and path, and checks the names of its query parameters.

import { nearestFew } from '../../protocol/base/nearest.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import type { Endpoint } from './endpoint.ts'
import { refused, type ApiRefusal } from './refusal.ts'

export function findEndpoint<Node>(
  endpoints: readonly Endpoint<Node>[],
  method: string,
  path: string,
): Outcome<{ readonly endpoint: Endpoint<Node>; readonly place: string }, ApiRefusal> {
  const methods: string[] = []
  const segments = path.split('/')
  for (const endpoint of endpoints) {
    const pathParam = match(endpoint.path, segments)
    if (pathParam === undefined) continue
    if (endpoint.method === method) return ok({ endpoint, place: pathParam })
    methods.push(endpoint.method)
  }
  if (methods.length > 0) {
    const detail = `expected ${methods.join(' or ')} for ${shorten(path)}, got ${shorten(method)}`
    return refused('method_not_allowed', detail)
  }
  const known = [...new Set(endpoints.map((endpoint) => endpoint.path))]
  const near = nearestFew(path, known, 3)
  const hint = near.length > 0 ? `; did you mean ${near.join(' or ')}?` : '; see /v1/info'
  return refused('not_found', `unknown path ${shorten(path)}${hint}`)
}

/** Cache of the segments of each endpoint path. */
const partsOf = new Map<string, readonly string[]>()

/**
 * Matches path segments against `pattern`. Returns the path parameter ('' if there is none), or
 * undefined if they do not match.
 */
function match(pattern: string, segments: readonly string[]): string | undefined {
  let expected = partsOf.get(pattern)
  if (!expected) partsOf.set(pattern, (expected = pattern.split('/')))
  if (expected.length !== segments.length) return undefined
  let pathParam = ''
  for (const [index, part] of expected.entries()) {
    const other = segments[index] ?? ''
    if (part.startsWith(':') && other !== '') pathParam = other
    else if (part !== other) return undefined
  }
  return pathParam
}

export function checkQuery(
  query: URLSearchParams,
  known: readonly string[],
): ApiRefusal | undefined {
  for (const key of query.keys()) {
    if (!known.includes(key)) {
      const expected = known.length === 0 ? 'no parameters' : known.join(', ')
      return { reason: 'malformed', detail: `expected ${expected}, got ${shorten(key)}` }
    }
    if (query.getAll(key).length > 1) {
      return { reason: 'malformed', detail: `parameter ${key} is specified more than once` }
    }
  }
  return undefined
}

export function split(text: string, mark: string): [string, string] {
  const at = text.indexOf(mark)
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)]
}

export function shorten(text: string): string {
  return text.length > 100 ? `${text.slice(0, 97)}...` : text
}
