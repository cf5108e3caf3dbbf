// Defines an endpoint of the local API: route, access rule, parameters and handler in one table
// entry. The entries are in node/api/endpoints/. An entry compiles only if its route, parameters and
// response match the contract (protocol/api/routes.ts).
//
// A response is sent as JSON, with three exceptions: an async iterable is sent as JSON lines, a
// `FileStream` as bytes, and undefined as an empty response.

import type { Routes, WebSocketResponse } from '../../protocol/api/routes.ts'
import type { Schema } from '../../protocol/api/schemas/schema.ts'
import { jobWordPattern } from '../../protocol/base/decimal-id.ts'
import { parseHash, parseSiteName, type Hash, type SiteName } from '../../protocol/base/ids.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import type {
  Access,
  AllowedCaller,
  BrowserAccess,
  Caller,
  RemoteAccess,
  SocketAccess,
} from './caller.ts'
import type { ParamsParser } from './params.ts'
import { refused, type ApiRefusal, type Reply } from './refusal.ts'
import type { Upgrade } from './upgrade.ts'

export interface FileStream {
  /** The exact size of the stream; undefined if it is not known yet. */
  readonly sizeBytes: number | undefined
  /** Defaults to `application/octet-stream`. */
  readonly type?: 'application/json'
  readonly bytes: AsyncIterable<Uint8Array>
  /** Present if a download can be resumed. `version` changes with the content. */
  readonly resumable?: {
    readonly version: string
    from(offset: number): AsyncIterable<Uint8Array>
  }
}

/** JSON that is too large to be built in memory. */
type JsonStream = FileStream & { readonly type: 'application/json' }

export function wholeFile(bytes: Uint8Array): FileStream {
  return { sizeBytes: bytes.length, bytes: onePiece(bytes) }
}

async function* onePiece(bytes: Uint8Array): AsyncIterable<Uint8Array> {
  yield bytes
}

/** A request whose body has been read completely and is within its size limit. */
export interface Request {
  /** The value of the path parameter; '' if the route has none. */
  readonly pathParam: string
  readonly query: URLSearchParams
  readonly body: Uint8Array
}

/** The last argument of a handler. */
export type Call<Allowed extends Caller = Caller> = Allowed & {
  /** Aborted when the client disconnects or the server stops. A stream then ends immediately. */
  readonly signal: AbortSignal
}

/**
 * Returns the arguments of the equivalent command, which the admin log records. They are empty for a
 * further request of a running command that is already recorded.
 */
type AdminLogArgs<Params, Response = unknown> = (
  params: Params,
  response: Response,
) => readonly unknown[]

/** Requires `log` on every endpoint through which the administrator changes something. */
type LogRequired<Route, Socket> = Route extends `GET ${string}`
  ? unknown
  : Socket extends 'admin'
    ? { log: unknown }
    : unknown

/** The response of a stable endpoint. `T` is the type that its handler returns. */
export type ResponseFormat<T> = Pick<Schema<T>, 'type'> &
  (
    | { readonly kind: 'json' | 'lines'; readonly schema: Schema<unknown> }
    | { readonly kind: 'bytes'; readonly isResumable: boolean }
    | { readonly kind: 'empty' }
  )

/** Describes a stable endpoint for the OpenAPI document [API-2]. */
export interface Operation<T = unknown> {
  readonly summary: string
  readonly description?: string
  /** A description of each query parameter. */
  readonly parameters?: Readonly<Record<string, string>>
  readonly response: ResponseFormat<T>
}

/** `Node` is the type of the services passed to handlers. */
export interface Endpoint<Node, Route extends string = string> {
  readonly route: Route
  readonly method: string
  readonly path: string
  readonly access: Access
  /** Present if successful requests are recorded in the admin log. */
  readonly log: AdminLogArgs<object> | undefined
  /** Names of the accepted query parameters. Others are rejected. */
  readonly parameters: readonly string[]
  /** Keys of a JSON body, for the reference. */
  readonly bodyKeys: readonly string[]
  readonly bodyBytesMax: number
  /** Present if the endpoint is part of the OpenAPI document. */
  readonly stable?: Operation
  readonly requestSchema?: ParamsParser<object>['schema']
  /** Parses and validates a request. The result is the `params` of `handle`. */
  read(request: Request): Outcome<object, ApiRefusal>
  /** Runs the handler. The caller must have passed `authorize`. */
  handle(node: Node, params: object, caller: Call): Reply<unknown>
}

/** Types of the path parameters, by name. */
interface PathParams {
  /** The id of a job, or a prefix of one. */
  readonly id: string
  readonly hash: Hash
  readonly site: SiteName
}

type PathParamsOf<Route extends string> = {
  readonly [
    Name in keyof PathParams as Route extends `${string}/:${Name}${string}` ? Name : never
  ]: PathParams[Name]
}

const pathParsers: {
  readonly [Name in keyof PathParams]: readonly [
    expected: string,
    parse: (text: string) => PathParams[Name] | undefined,
  ]
} = {
  id: [
    'a job number or an id of 4 to 12 hexadecimal digits',
    (text) => (jobWordPattern.test(text) ? text : undefined),
  ],
  hash: ['a hash of 64 hexadecimal digits', parseHash],
  site: ['a site name', parseSiteName],
}

type Contract<Table> = { readonly [Route in keyof Table]: { readonly response: unknown } }

/** What a handler returns for a response of the contract. */
type Served<Response> = [Response] extends [Uint8Array]
  ? FileStream
  : [Response] extends [WebSocketResponse]
    ? Upgrade
    : [Response] extends [readonly unknown[]]
      ? Response | JsonStream
      : Response

/** `unknown` if a parser accepts the query or body of an entry of the contract. */
type Accepts<Entry, Sent> = string extends keyof Entry
  ? unknown
  : Entry extends { readonly body: infer Body }
    ? Sent extends { body: infer Parsed extends Body }
      ? SameNames<Parsed, Body> & ([Body] extends [Present<Parsed>] ? unknown : never)
      : never
    : Entry extends { readonly query: infer Query }
      ? Sent extends { query: infer Parsed extends Query }
        ? SameNames<Parsed, Query>
        : never
      : Sent extends { query: infer Parsed }
        ? SameNames<Parsed, unknown>
        : never

type Names<T> = T extends object ? (string extends keyof T ? never : keyof T) : never
type SameNames<A, B> = [Names<A>, Names<B>] extends [Names<B>, Names<A>] ? unknown : never
/** Any value that has the required fields of `T`. */
type Present<T> = T extends object ? { readonly [Key in keyof T]: unknown } : T

/** Returns the function that creates the entries of an endpoint table. */
export function endpointsFor<Node, Table extends Contract<Table> = Routes>() {
  return <
    const Route extends keyof Table & string,
    Socket extends SocketAccess,
    Browser extends BrowserAccess,
    Remote extends RemoteAccess,
    Params extends object,
    Sent,
    Response = unknown,
  >(
    route: Route,
    {
      socket,
      browser,
      remote,
      log,
      stable,
    }: Access<Socket, Browser, Remote> & {
      readonly log?: AdminLogArgs<Params, Table[Route]['response']>
      readonly stable?: Operation<Response>
    } & LogRequired<Route, Socket>,
    parser: ParamsParser<Params, Sent> & NoInfer<Accepts<Table[Route], Sent>>,
    handler: (
      node: Node,
      params: Params & PathParamsOf<Route>,
      caller: Call<AllowedCaller<Socket, Browser, Remote>>,
    ) => Reply<NoInfer<Response & Served<Table[Route]['response']>>>,
  ): Endpoint<Node, Route> => {
    const [method = '', path = ''] = route.split(' ')
    return {
      route,
      method,
      path,
      access: { socket, browser, remote },
      log: log && ((params, response) => log(params as Params, response)),
      parameters: parser.parameters,
      bodyKeys: parser.bodyKeys ?? [],
      bodyBytesMax: parser.bodyBytesMax,
      ...(stable && { stable, requestSchema: parser.schema }),
      read({ pathParam, query, body }) {
        const named = readPathParam(path, pathParam)
        if (!named.ok) return named
        const parsed = parser.read(query, body)
        return parsed.ok ? ok({ ...parsed.value, ...named.value }) : parsed
      },
      handle: async (node, params, caller) =>
        handler(
          node,
          params as Params & PathParamsOf<Route>,
          caller as Call<AllowedCaller<Socket, Browser, Remote>>,
        ),
    }
  }
}

/** Returns what a path parameter accepts. */
export function pathParamText(name: string): string {
  return pathParsers[name as keyof PathParams][0]
}

function readPathParam(path: string, text: string): Outcome<object, ApiRefusal> {
  const name = /:(\w+)/.exec(path)?.[1] as keyof PathParams | undefined
  if (name === undefined) return ok({})
  const [expected, parse] = pathParsers[name]
  const value = parse(text)
  if (value !== undefined) return ok({ [name]: value })
  return refused('malformed', `expected ${expected}, got ${JSON.stringify(text.slice(0, 64))}`)
}
