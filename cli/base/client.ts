// Sends requests to the daemon of a data directory over its Unix socket. Commands are short-lived,
// so each request uses its own connection. Only chunks and results, which may number in the
// thousands, reuse connections.
//
// Every request has an idle timeout. Streams may be idle indefinitely once they have started; they
// end when the daemon closes the socket.

import { existsSync } from 'node:fs'
import type { Agent, IncomingMessage } from 'node:http'
import { join } from 'node:path'
import type { ApiError } from '../../node/http/api/jobs.ts'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { explainSocketDenial } from './denied.ts'
import { CommandFailure, exitCodes, failure } from './failure.ts'
import { identification, type SignRequest } from './identify.ts'

export type Query = Readonly<Record<string, string | number | undefined>>

export interface Client {
  get<Result>(path: string, query?: Query): Promise<Result>
  /** Sends an object as JSON and a string as plain text. */
  post<Result>(path: string, body: object | string): Promise<Result>
  /** Returns the response body without parsing it. */
  postForBytes(path: string, body: object, signal: AbortSignal): Promise<Uint8Array>
  put(path: string, bytes: Uint8Array): Promise<void>
  /** Yields the values of a JSON Lines stream until the daemon closes it. */
  lines<Line>(path: string, query?: Query, signal?: AbortSignal): AsyncIterable<Line>
  bytes(path: string, query?: Query, signal?: AbortSignal): AsyncIterable<Uint8Array>
}

/** Reads return immediately; updates may take longer. */
const idleMsMax = { GET: 120_000, POST: 600_000, PUT: 600_000 } as const
const responseBytesMax = 256 * 1024 * 1024
const lineBytesMax = 16 * 1024 * 1024

/**
 * Loads node:http on the first request. `import` would evaluate all of its exports, including a
 * complete web client, which accounted for half the run time of a short command.
 */
const loadHttp = () => process.getBuiltinModule('node:http')

/**
 * @param prove proves the user's login if the site requires it
 * @param user the name recorded in the admin log
 * @param sign identifies the user on a shared socket
 */
export function openClient(
  directory: string,
  prove?: (client: Client) => Promise<void>,
  user?: string,
  sign?: SignRequest,
): Client {
  let keepAliveAgent: Agent | undefined
  let proven: Promise<void> | undefined
  const sendAsUser = async (call: Call): Promise<IncomingMessage> => {
    const how = identification(directory, call)
    if (how === 'admin') {
      // A crash may have left admin.sock behind.
      return sendRequest(directory, 'admin.sock', call).catch((error: unknown) => {
        if (!isUnreachable(error)) throw error
        return sendRequest(directory, 'node.sock', call)
      })
    }
    const caller = how === 'signature' ? await sign?.(`${call.method} ${call.path}`) : undefined
    return sendRequest(directory, 'node.sock', { ...call, caller })
  }
  const send = async (call: Call): Promise<IncomingMessage> => {
    try {
      return await sendAsUser({ ...call, user })
    } catch (refusal) {
      const code = refusal instanceof CommandFailure ? refusal.code : ''
      if (code !== 'not_admin' && code !== 'unproven') throw refusal
      // Any account that can open admin.sock is an administrator, regardless of its name.
      const adminRequest = sendRequest(directory, 'admin.sock', { ...call, user })
      return adminRequest.catch(async (error: unknown) => {
        if (!isUnreachable(error)) throw error
        if (code !== 'unproven' || !prove) throw refusal
        await (proven ??= prove(client))
        return sendAsUser(call)
      })
    }
  }
  /** Sends on a keep-alive connection, and retries once in case the daemon has just closed it. */
  const sendPooled = async (call: Call): Promise<IncomingMessage> => {
    const http = loadHttp()
    keepAliveAgent ??= new http.Agent({ keepAlive: true, maxFreeSockets: 16 })
    return send({ ...call, agent: keepAliveAgent }).catch((error: unknown) => {
      if (!isUnreachable(error) || call.signal?.aborted) throw error
      return send(call)
    })
  }
  const client: Client = {
    async get(path, query) {
      return jsonBodyOf(await send({ method: 'GET', path: withQuery(path, query) }))
    },
    async post(path, body) {
      const plain = typeof body === 'string'
      return jsonBodyOf(
        await send({
          method: 'POST',
          path,
          body: Buffer.from(plain ? body : JSON.stringify(body)),
          type: plain ? 'text/plain; charset=utf-8' : 'application/json',
        }),
      )
    },
    async postForBytes(path, body, signal) {
      const type = 'application/json'
      return bodyOf(
        await sendPooled({
          method: 'POST',
          path,
          body: Buffer.from(JSON.stringify(body)),
          type,
          signal,
        }),
      )
    },
    async put(path, bytes) {
      const type = 'application/octet-stream'
      await bodyOf(await sendPooled({ method: 'PUT', path, body: bytes, type }))
    },
    async *lines<Line>(path: string, query?: Query, signal?: AbortSignal) {
      const call = streamCall(path, query, signal)
      yield* linesOf<Line>(await send(call))
    },
    async *bytes(path, query, signal) {
      const call = streamCall(path, query, signal)
      yield* chunksOf(await sendPooled(call))
    },
  }
  return client
}

interface Call {
  readonly method: 'GET' | 'POST' | 'PUT'
  readonly path: string
  readonly body?: Uint8Array
  readonly type?: string
  readonly user?: string | undefined
  readonly caller?: string | undefined
  readonly agent?: Agent
  readonly signal?: AbortSignal | undefined
  /** Disables the idle timeout once the response has started. */
  readonly quiet?: boolean
}

function streamCall(path: string, query: Query | undefined, signal: AbortSignal | undefined): Call {
  return { method: 'GET', path: withQuery(path, query), signal, quiet: true }
}

function withQuery(path: string, query: Query = {}): string {
  const pairs = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${encodeURIComponent(String(value))}`],
  )
  return pairs.length === 0 ? path : `${path}?${pairs.join('&')}`
}

/** Resolves to a 2xx response with an unread body. Throws for any other status. */
async function sendRequest(
  directory: string,
  socket: string,
  call: Call,
): Promise<IncomingMessage> {
  const idleMs = idleMsMax[call.method]
  const { request } = loadHttp()
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const outgoing = request({
        socketPath: join(directory, socket),
        method: call.method,
        path: call.path,
        agent: call.agent ?? false,
        ...(call.signal ? { signal: call.signal } : {}),
        headers: {
          ...(call.agent ? {} : { connection: 'close' }),
          ...(call.type === undefined ? {} : { 'content-type': call.type }),
          ...(call.body ? { 'content-length': call.body.length } : {}),
          ...(call.user && call.method === 'POST' ? { 'x-gridnode-user': call.user } : {}),
          ...(call.caller ? { 'x-gridnode-caller': call.caller } : {}),
        },
      })
      outgoing.on('error', reject)
      outgoing.setTimeout(idleMs, () => {
        outgoing.destroy(
          failure(
            'timeout',
            `the daemon of ${directory} did not respond to ${call.method} ${call.path} within ` +
              `${idleMs / 1000} s. The machine may be overloaded. Try again, or run 'gridnode ` +
              "version' to check whether the daemon responds.",
          ),
        )
      })
      outgoing.on('response', (incoming) => {
        if (call.quiet) outgoing.setTimeout(0)
        resolve(incoming)
      })
      outgoing.end(call.body)
    })
    if (isSuccess(response)) return response
    throw await refusalOf(response)
  } catch (cause) {
    if (call.signal?.aborted) throw call.signal.reason
    throw translateError(cause, directory, socket)
  }
}

function isSuccess(response: IncomingMessage): boolean {
  const status = response.statusCode ?? 0
  return status >= 200 && status < 300
}

async function refusalOf(response: IncomingMessage): Promise<CommandFailure> {
  const status = response.statusCode ?? 0
  const text = (await bodyOf(response)).toString()
  try {
    const { error } = JSON.parse(text) as ApiError
    if (error.code === 'stopping') return unreachable(error.message)
    return failure(String(error.code), String(error.message))
  } catch {
    return failure(
      'malformed',
      `unexpected response from the daemon (status ${status}): ${text.slice(0, 200)}. Run ` +
        "'gridnode version' to check for a version mismatch.",
    )
  }
}

function translateError(cause: unknown, directory: string, socket: string): unknown {
  if (cause instanceof CommandFailure) return cause
  const { code } = cause as NodeJS.ErrnoException
  if (code === 'ENOENT' || code === 'ECONNREFUSED' || code === 'ENOTDIR') {
    if (!existsSync(join(directory, 'gridnode.toml'))) {
      return unreachable(
        `no site found in ${directory}. Create one with 'gridnode init', or specify the data ` +
          'directory with --dir DIR or GRIDNODE_DIR.',
      )
    }
    return unreachable(
      `the daemon of ${directory} is not running. Start it with 'gridnode start --dir ` +
        `${shellWord(directory)}' (runs in the foreground), or select another site with --dir ` +
        'DIR or GRIDNODE_DIR.',
    )
  }
  if (code === 'EACCES' || code === 'EPERM') {
    return unreachable(
      `cannot connect to the daemon of ${directory}: ${explainSocketDenial(join(directory, socket))}`,
    )
  }
  return code === 'ECONNRESET' || code === 'EPIPE' ? connectionLost() : cause
}

function unreachable(message: string): CommandFailure {
  return new CommandFailure(exitCodes.unreachable, 'unreachable', message)
}

function isUnreachable(error: unknown): boolean {
  return error instanceof CommandFailure && error.exitCode === exitCodes.unreachable
}

function connectionLost(): CommandFailure {
  return unreachable(
    'the daemon closed the connection before the response was complete; it may be shutting ' +
      "down. Submitted jobs are preserved: restart the daemon and check 'gridnode status'.",
  )
}

async function jsonBodyOf<Result>(incoming: IncomingMessage): Promise<Result> {
  const body = await bodyOf(incoming)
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

async function* chunksOf(incoming: IncomingMessage): AsyncIterable<Uint8Array> {
  try {
    for await (const part of incoming) yield part as Buffer
  } catch (cause) {
    throw (cause as NodeJS.ErrnoException).code === 'ECONNRESET' ? connectionLost() : cause
  } finally {
    incoming.destroy()
  }
}

async function* linesOf<Line>(incoming: IncomingMessage): AsyncIterable<Line> {
  let rest = Buffer.alloc(0)
  for await (const part of chunksOf(incoming)) {
    rest = Buffer.concat([rest, part])
    for (let end = rest.indexOf(10); end >= 0; end = rest.indexOf(10)) {
      const line = rest.subarray(0, end).toString().trim()
      rest = rest.subarray(end + 1)
      if (line !== '') yield JSON.parse(line) as Line
    }
    if (rest.length > lineBytesMax) throw new Error("a line in the daemon's response is too long")
  }
}
