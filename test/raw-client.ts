// Sends requests to arbitrary paths, including invalid ones, through the command line's client.
// Unlike the sources, a test states the type of the response that it expects.

import { createRequire } from 'node:module'
import { join } from 'node:path'
import { openClient, type Client } from '../cli/base/client.ts'

type Query = Readonly<Record<string, string | number | undefined>>

export interface RawClient extends Pick<Client, 'call'> {
  get<Result>(path: string, query?: Query): Promise<Result>
  /** Sends an object as JSON and a string as plain text. */
  post<Result>(path: string, body: object | string): Promise<Result>
  put(path: string, body: Uint8Array): Promise<void>
  lines<Line>(path: string, query?: Query, signal?: AbortSignal): AsyncIterable<Line>
  bytes(path: string, query?: Query, signal?: AbortSignal): AsyncIterable<Uint8Array>
}

/** The client without the contract. At run time, a route is only a method and a path. */
interface Unchecked {
  call(route: string, args: object): Promise<never>
  lines(route: string, args: object): AsyncIterable<never>
  bytes(route: string, args: object): AsyncIterable<Uint8Array>
}

export function rawClient(typed: Client): RawClient {
  const client = typed as unknown as Unchecked
  return {
    call: (route, ...args) => typed.call(route, ...args),
    get: (path, query) => client.call(`GET ${path}`, { query, acceptsAnyVersion: true }),
    post: (path, body) => client.call(`POST ${path}`, { body, acceptsAnyVersion: true }),
    put: (path, body) => client.call(`PUT ${path}`, { body }),
    lines: (path, query, signal) => client.lines(`GET ${path}`, { query, signal }),
    bytes: (path, query, signal) => client.bytes(`GET ${path}`, { query, signal }),
  }
}

/** A client speaks only to a daemon of its own version, so another program needs its own. */
export function openRawClientOf(program: string, directory: string): RawClient {
  const path = join(program, '../../test/raw-client.ts')
  const own = createRequire(import.meta.url)(path) as { openRawClient: typeof openRawClient }
  return own.openRawClient(directory)
}

export function openRawClient(directory: string): RawClient {
  return rawClient(openClient(directory))
}
