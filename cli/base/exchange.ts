// Performs one HTTP request to a daemon and reads its response, on any kind of connection.

import type { ClientRequest, IncomingMessage, RequestOptions } from 'node:http'
import type { Duplex } from 'node:stream'
import { version } from '../../node/system/version.ts'
import type { ApiError } from '../../protocol/api/jobs.ts'
import {
  anyVersion,
  listingCoding,
  type Route,
  streamErrorHeader,
  type StreamError,
  versionConflict,
  versionHeader,
} from '../../protocol/api/route-request.ts'
import { CommandFailure, exitCodes, failure, unreachable } from './failure.ts'

export interface Call {
  readonly route?: Route
  readonly method: 'GET' | 'POST' | 'PUT'
  /** The path and query, without the prefix of a web server. */
  readonly path: string
  readonly body?: Uint8Array
  readonly headers?: Readonly<Record<string, string>>
  readonly signal?: AbortSignal | undefined
  /** The request may be sent again if it is unknown whether it has arrived. */
  readonly isRepeatable?: boolean
  /** The response may be idle indefinitely once it has started. */
  readonly isStream?: boolean
  /** The request is one of many, so a local connection is worth keeping open. */
  readonly isPooled?: boolean
  /** [VERSION-1] A daemon of any version may respond. */
  readonly acceptsAnyVersion?: boolean | undefined
}

/** How one attempt of a request reaches the daemon. */
export interface Carrier {
  /** The path of the API at a web server, or ''. */
  readonly prefix: string
  readonly headers: Readonly<Record<string, string>>
  readonly options: RequestOptions
  /** Opens a connection that belongs to the caller. */
  connect(): Promise<Duplex>
  /** Sets the timeouts of the request. */
  watch(outgoing: ClientRequest): void
}

/** @throws a CommandFailure if the daemon rejects the request */
export type Exchange<Result> = (carrier: Carrier, call: Call) => Promise<Result>

/** Selects a connection, identifies the user, and repeats the exchange if necessary. */
export type Transport = <Result>(call: Call, exchange: Exchange<Result>) => Promise<Result>

/** The connection broke during an exchange, as opposed to a daemon that cannot be reached. */
export class ConnectionLost extends CommandFailure {
  constructor() {
    super(
      exitCodes.unreachable,
      'unreachable',
      'the daemon closed the connection before the response was complete; it may be shutting ' +
        "down. Submitted jobs are preserved: restart the daemon and check 'gridnode status'.",
    )
  }
}

/** Reads return immediately; updates may take longer. */
export const idleMsMax = { GET: 120_000, POST: 600_000, PUT: 600_000 } as const
const responseBytesMax = 256 * 1024 * 1024
const lineBytesMax = 16 * 1024 * 1024

/**
 * Loads node:http on the first request. `import` would evaluate all of its exports, including a
 * complete web client, which accounted for half the run time of a short command.
 */
export const loadHttp = () => process.getBuiltinModule('node:http')

/** Resolves to a 2xx response with an unread body. */
export async function requestStream(carrier: Carrier, call: Call): Promise<IncomingMessage> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const outgoing = loadHttp().request({
      ...carrier.options,
      method: call.method,
      path: carrier.prefix + call.path,
      ...(call.signal ? { signal: call.signal } : {}),
      headers: {
        [streamErrorHeader]: '1',
        [versionHeader]: versionOf(call),
        ...carrier.headers,
        ...call.headers,
        ...(call.body ? { 'content-length': call.body.length } : {}),
      },
    })
    outgoing.on('error', reject).on('response', resolve)
    carrier.watch(outgoing)
    outgoing.end(call.body)
  })
  const status = response.statusCode ?? 0
  const daemon = response.headers[versionHeader] as string | undefined
  const conflict = versionConflict({ program: versionOf(call), daemon })
  const isSuccess = status >= 200 && status < 300
  if (isSuccess && conflict === undefined) return response
  if (isSuccess) response.destroy()
  const text = isSuccess ? '' : (await bodyOf(response)).toString()
  // The errors of a web server or of the HTTP parser have no version either.
  const isMisread = isSuccess || ([400, 404].includes(status) && text.startsWith('{"error":'))
  throw conflict && isMisread ? failure('other_version', conflict) : refusalOf(status, text)
}

export async function requestBody(carrier: Carrier, call: Call): Promise<Buffer> {
  const headers = { ...call.headers, 'accept-encoding': listingCoding }
  const response = await requestStream(
    carrier,
    call.route === 'GET /v1/batch' ? { ...call, headers } : call,
  )
  const body = await bodyOf(response)
  if (response.headers['content-encoding'] !== listingCoding) return body
  const options = { maxOutputLength: responseBytesMax }
  return process.getBuiltinModule('node:zlib').inflateRawSync(body, options)
}

export async function requestUpgrade(carrier: Carrier, call: Call): Promise<Duplex> {
  const { openWebSocket, UpgradeRefused } = await import('../../node/web/websocket.ts')
  const url = `http://localhost${carrier.prefix}${call.path}`
  const headers = { ...carrier.headers, [versionHeader]: versionOf(call) }
  try {
    return await openWebSocket(await carrier.connect(), { url, headers, signal: call.signal })
  } catch (error) {
    if (error instanceof UpgradeRefused) throw refusalOf(error.status, error.body)
    const { code } = error as NodeJS.ErrnoException
    const isLost = !(error instanceof CommandFailure) && (code === 'broken' || code === 'timeout')
    throw isLost ? new ConnectionLost() : error
  }
}

function versionOf({ acceptsAnyVersion }: Call): string {
  return acceptsAnyVersion ? anyVersion : version
}

function refusalOf(status: number, text: string): CommandFailure {
  try {
    const { error } = JSON.parse(text) as ApiError
    if (error.code === 'stopping') return unreachable(error.message)
    return failure(String(error.code), String(error.message))
  } catch {
    if (status >= 502 && status <= 504) {
      return unreachable(`the web server cannot reach the daemon (status ${status})`)
    }
    return failure(
      'malformed',
      `unexpected response from the daemon (status ${status}): ${text.slice(0, 200)}`,
    )
  }
}

export function jsonOf<Result>(body: Buffer): Result {
  if (body.length === 0) return undefined as Result
  try {
    return JSON.parse(body.toString()) as Result
  } catch (cause) {
    throw new Error("the daemon's response is not valid JSON", { cause })
  }
}

async function bodyOf(incoming: IncomingMessage): Promise<Buffer> {
  const parts: Uint8Array[] = []
  let size = 0
  for await (const part of chunksOf(incoming)) {
    size += part.length
    if (size > responseBytesMax)
      throw new Error(`the daemon's response exceeds ${responseBytesMax} bytes`)
    parts.push(part)
  }
  return Buffer.concat(parts)
}

export async function* chunksOf(incoming: IncomingMessage): AsyncIterable<Uint8Array> {
  try {
    for await (const part of incoming) yield part as Buffer
  } catch (cause) {
    throw (cause as NodeJS.ErrnoException).code === 'ECONNRESET' ? new ConnectionLost() : cause
  } finally {
    incoming.destroy()
  }
}

export async function* linesOf<Line>(incoming: IncomingMessage): AsyncIterable<Line> {
  let rest = Buffer.alloc(0)
  for await (const part of chunksOf(incoming)) {
    rest = Buffer.concat([rest, part])
    for (let end = rest.indexOf(10); end >= 0; end = rest.indexOf(10)) {
      const line = rest.subarray(0, end).toString().trim()
      rest = rest.subarray(end + 1)
      if (line === '') continue
      const item = JSON.parse(line) as Partial<StreamError> | null
      if (item?.streamError) throw failure(item.streamError.code, item.streamError.message)
      yield item as Line
    }
    if (rest.length > lineBytesMax) throw new Error("a line in the daemon's response is too long")
  }
}
