// Defines an endpoint of the local API: route, access, parameters and handler in one table entry.
// The entries are in node/api/endpoints/.
//
// An answer is sent as JSON, with three exceptions. An async iterable is sent as lines of JSON, a
// `FileStream` as bytes, and undefined as an empty answer.

import { parseHash, parseSiteName, type Hash, type SiteName } from '../../protocol/base/ids.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import type { Access, AllowedCaller, BrowserAccess, Caller, SocketAccess } from './caller.ts'
import type { ParamsParser } from './params.ts'
import { refused, type ApiRefusal, type Reply } from './refusal.ts'

export interface FileStream {
  /** The exact size of the stream; undefined if it is not known yet. */
  readonly sizeBytes: number | undefined
  /** `application/octet-stream` when left out. */
  readonly type?: 'application/json'
  readonly bytes: AsyncIterable<Uint8Array>
  /** Present if a download can be resumed. `version` changes with the content. */
  readonly resumable?: {
    readonly version: string
    from(offset: number): AsyncIterable<Uint8Array>
  }
}

export function wholeFile(bytes: Uint8Array): FileStream {
  return { sizeBytes: bytes.length, bytes: onePiece(bytes) }
}

async function* onePiece(bytes: Uint8Array): AsyncIterable<Uint8Array> {
  yield bytes
}

/** A request whose body is whole and within its bound. */
export interface Request {
  /** The text in the path's variable place; '' if it has no such place. */
  readonly place: string
  readonly query: URLSearchParams
  readonly body: Uint8Array
}

/** The last argument of a handler. */
export type Call<Allowed extends Caller = Caller> = Allowed & {
  /** Fires when the client disconnects or the server stops. A stream then ends immediately. */
  readonly signal: AbortSignal
}

/** Returns the arguments of the equivalent command, which the admin log records. */
type AdminLogArgs<Params> = (params: Params, response: unknown) => readonly unknown[]

/** Requires `log` of every endpoint by which the administrator changes something. */
type LogRequired<Route, Socket> = Route extends `GET ${string}`
  ? unknown
  : Socket extends 'admin'
    ? { log: unknown }
    : unknown

/** `Node` is the type that handlers get. */
export interface Endpoint<Node> {
  readonly method: string
  readonly path: string
  readonly access: Access
  /** Present if successful requests are recorded in the admin log. */
  readonly log: AdminLogArgs<object> | undefined
  /** Names of query parameters; others are refused. */
  readonly parameters: readonly string[]
  /** Keys of a JSON body, for the reference. */
  readonly bodyKeys: readonly string[]
  readonly bodyBytesMax: number
  /** Checks the form of a request. Its value is for `answer`. */
  read(request: Request): Outcome<object, ApiRefusal>
  /** Runs the handler. The caller must have passed `authorize`. */
  answer(node: Node, asked: object, caller: Call): Reply<unknown>
}

/** Types of the variable place of a path, by its name. */
interface Places {
  /** The id of a job, or a prefix of one. */
  readonly id: string
  readonly hash: Hash
  readonly site: SiteName
}

type PlaceOf<Route extends string> = {
  readonly [
    Name in keyof Places as Route extends `${string}/:${Name}${string}` ? Name : never
  ]: Places[Name]
}

const places: {
  readonly [Name in keyof Places]: readonly [
    expected: string,
    parse: (word: string) => Places[Name] | undefined,
  ]
} = {
  id: [
    "a job's id, 4 to 12 of 0-9 and a-f",
    (word) => (/^[0-9a-f]{4,12}$/.test(word) ? word : undefined),
  ],
  hash: ['a hash, 64 of 0-9 and a-f', parseHash],
  site: ['the name of a site', parseSiteName],
}

/** Returns the function that makes the entries of a table. */
export function endpointsFor<Node>() {
  return <
    const Route extends `${'GET' | 'POST' | 'PUT'} /v1/${string}`,
    Socket extends SocketAccess,
    Browser extends BrowserAccess,
    Asked extends object,
  >(
    route: Route,
    {
      socket,
      browser,
      log,
    }: Access<Socket, Browser> & { readonly log?: AdminLogArgs<Asked> } & LogRequired<
        Route,
        Socket
      >,
    question: ParamsParser<Asked>,
    answer: (
      node: Node,
      asked: Asked & PlaceOf<Route>,
      caller: Call<AllowedCaller<Socket, Browser>>,
    ) => Reply<unknown>,
  ): Endpoint<Node> => {
    const [method = '', path = ''] = route.split(' ')
    return {
      method,
      path,
      access: { socket, browser },
      log: log && ((params, response) => log(params as Asked, response)),
      parameters: question.parameters,
      bodyKeys: question.bodyKeys ?? [],
      bodyBytesMax: question.bodyBytesMax,
      read({ place, query, body }) {
        const named = readPlace(path, place)
        if (!named.ok) return named
        const asked = question.read(query, body)
        return asked.ok ? ok({ ...asked.value, ...named.value }) : asked
      },
      answer: async (node, asked, caller) =>
        answer(
          node,
          asked as Asked & PlaceOf<Route>,
          caller as Call<AllowedCaller<Socket, Browser>>,
        ),
    }
  }
}

function readPlace(path: string, word: string): Outcome<object, ApiRefusal> {
  const name = /:(\w+)/.exec(path)?.[1] as keyof Places | undefined
  if (name === undefined) return ok({})
  const [expected, parse] = places[name]
  const value = parse(word)
  if (value !== undefined) return ok({ [name]: value })
  return refused('malformed', `expected ${expected}, got ${JSON.stringify(word.slice(0, 64))}`)
}
