// Builds the request for a route of the contract (routes.ts). The command line, the web console and
// the federation driver all use it, so a wrong route, parameter or response type does not compile.

import type { Routes, WebSocketResponse } from './routes.ts'

export type Route = keyof Routes
export type ResponseOf<R extends Route> = Routes[R]['response']
export type QueryOf<R extends Route> = Field<Routes[R], 'query'>
type BodyOf<R extends Route> = Field<Routes[R], 'body'>

/** The routes whose response is a `Response`. */
export type RouteTo<Response> = { [R in Route]: ResponseOf<R> extends Response ? R : never }[Route]
export type BytesRoute = RouteTo<Uint8Array>
export type LinesRoute = RouteTo<AsyncIterable<unknown>>
export type WebSocketRoute = RouteTo<WebSocketResponse>
/** The routes whose response is one JSON value, or empty. */
export type JsonRoute = Exclude<Route, BytesRoute | LinesRoute | WebSocketRoute>
export type LineOf<R extends Route> = ResponseOf<R> extends AsyncIterable<infer Line> ? Line : never

/** The path parameter, `query` and `body` of a route. `Bytes` is the type of an upload. */
export type RouteArgs<R extends Route, Bytes = Uint8Array> = {
  readonly [Name in PathParam as R extends `${string}/:${Name}${string}` ? Name : never]: string
} & (Routes[R] extends { query: unknown }
  ? OptionalIfEmpty<'query', QueryOf<R>>
  : { readonly query?: never }) &
  (Routes[R] extends { body: unknown }
    ? { readonly body: BodyOf<R> extends Uint8Array ? Bytes : BodyOf<R> }
    : { readonly body?: never })

/** The parameters of a client function after the route. `Options` are those of the client. */
export type ArgsList<R extends Route, Options = unknown, Bytes = Uint8Array> =
  Record<never, never> extends RouteArgs<R>
    ? [args?: RouteArgs<R, Bytes> & Options]
    : [args: RouteArgs<R, Bytes> & Options]

export interface Abortable {
  readonly signal?: AbortSignal | undefined
}

export interface RouteRequest<R extends Route = Route> {
  readonly route: R
  readonly method: 'GET' | 'POST' | 'PUT'
  /** The path and query, from `/v1/` on. */
  readonly path: string
  readonly body?: string | object
  /** The request may be sent again if it is unknown whether it has arrived. */
  readonly isRepeatable: boolean
}

/** The arguments of any route, as the implementation of a client sees them. */
export type AnyArgs = { readonly [Name in PathParam]?: string } & {
  readonly query?: Readonly<Record<string, QueryValue | undefined>>
  readonly body?: string | object
}

/**
 * `unknown` if the response of `R` has every field of `Read` with a matching type, else `never`. It
 * checks the schema of a client that validates responses instead of trusting them.
 */
export type Provides<R extends Route, Read> = [Complete<ResponseOf<R>>] extends [Complete<Read>]
  ? unknown
  : never

type PathParam = 'id' | 'hash' | 'site'
type QueryValue = string | number | readonly (string | number)[]

/** An optional field may also be undefined, because it is then omitted. */
type Field<Entry, Key extends string> = Entry extends { [K in Key]: infer T } ? Omittable<T> : never
type Omittable<T> = T extends string | Uint8Array | Record<string, never>
  ? T
  : {
      readonly [K in keyof T]: T[K] | (Record<never, never> extends Pick<T, K> ? undefined : never)
    }
type OptionalIfEmpty<Key extends string, T> =
  Record<never, never> extends T ? { readonly [K in Key]?: T } : { readonly [K in Key]: T }
type Complete<T> = T extends object
  ? { readonly [K in keyof T]-?: Complete<Exclude<T[K], undefined>> }
  : T

/**
 * The POST routes that a client may repeat when it does not know whether a request has arrived.
 * They only read, or the daemon recognizes a repetition by its id or nonce [JOB-6] [ASK-2]. All GET
 * and PUT routes may be repeated.
 */
const repeatablePosts: ReadonlySet<Route> = new Set([
  'POST /v1/allocations/remove',
  'POST /v1/ask',
  'POST /v1/chunks/missing',
  'POST /v1/gateway/challenge',
  'POST /v1/jobs',
  'POST /v1/jobs/:id/cancel',
  'POST /v1/jobs/:id/results/files',
  'POST /v1/native-jobs',
  'POST /v1/preflight',
  'POST /v1/preflight/mail',
  'POST /v1/preflight/share',
  'POST /v1/quotes',
  'POST /v1/quotes/rental',
] as const)

export const routeRequest: <R extends Route>(route: R, ...args: ArgsList<R>) => RouteRequest<R> =
  requestFor

/**
 * For the implementation of a client, whose own signature checks the arguments. Path parameters are
 * ids, hashes and site names, which need no escaping. A list is sent with commas between its items.
 */
export function requestFor<R extends Route>(route: R, args: AnyArgs = {}): RouteRequest<R> {
  const { query = {}, body } = args
  const space = route.indexOf(' ')
  const method = route.slice(0, space) as RouteRequest['method']
  const path = route
    .slice(space + 1)
    .replace(/(?<=\/):(id|hash|site)\b/, (_, name: PathParam) => args[name]!)
  const pairs = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${[value].flat().map(encodeURIComponent).join(',')}`],
  )
  return {
    route,
    method,
    path: pairs.length === 0 ? path : `${path}?${pairs.join('&')}`,
    ...(body !== undefined && { body }),
    isRepeatable: method !== 'POST' || repeatablePosts.has(route),
  }
}

/**
 * The content coding of long listings: DEFLATE without a wrapper. The standard codings end with a
 * checksum, which the daemon would have to compute over the whole listing for each user.
 */
export const listingCoding = 'x-deflate-raw'

/**
 * The request header with which a client accepts a `StreamError` as the last line of a stream. Other
 * clients would take it for an item, so their connection is closed instead.
 */
export const streamErrorHeader = 'gridnode-stream-error'

export interface StreamError {
  readonly streamError: { readonly code: string; readonly message: string }
}

/** [VERSION-1] Has the program's version in a request, and the daemon's in the response to that request. */
export const versionHeader = 'gridnode-version'

/** Replaces the program's version in a request that must work during an upgrade. */
export const anyVersion = '*'

interface Versions {
  readonly program: string | undefined
  readonly daemon: string | undefined
}

/** Returns the message for the user, or undefined if the two work together. */
export function versionConflict({ program, daemon }: Versions): string | undefined {
  const series = seriesOf(daemon)
  if (program === anyVersion || (series !== undefined && series === seriesOf(program)))
    return undefined
  const named = (version: string | undefined): string =>
    seriesOf(version) === undefined ? 'an older version' : `version ${version}`
  return (
    `a program with ${named(program)} of gridnode cannot use a daemon with ${named(daemon)}; ` +
    'upgrade the older one and start it again. No job is affected.'
  )
}

function seriesOf(version: string | undefined): string | undefined {
  return /^(\d{1,9}\.\d{1,9})\.[\w.+-]{1,40}$/.exec(version ?? '')?.[1]
}
