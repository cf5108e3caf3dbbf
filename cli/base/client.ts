// Sends requests to the node of a data directory over its unix socket. Each request has a
// connection of its own, because a command ends soon. Only chunks and results, of which there may
// be thousands, share connections.
//
// Every request has a time limit for silence. Streams that may be quiet for long end with the node,
// because then the socket closes.

import { existsSync } from 'node:fs'
import type { Agent, IncomingMessage } from 'node:http'
import { join } from 'node:path'
import type { ApiError } from '../../node/http/api/jobs.ts'
import { shellWord } from '../../protocol/base/shell-word.ts'
import { whyNoSocket } from './denied.ts'
import { CommandFailure, exitCodes, failure } from './failure.ts'
import { identification, type SignRequest } from './identify.ts'

export type Query = Readonly<Record<string, string | number | undefined>>

export interface Client {
  get<Answer>(path: string, query?: Query): Promise<Answer>
  /** An object is sent as JSON, a string as plain text. */
  post<Answer>(path: string, body: object | string): Promise<Answer>
  /** For an answer that is not JSON. */
  postForBytes(path: string, body: object, signal: AbortSignal): Promise<Uint8Array>
  put(path: string, bytes: Uint8Array): Promise<void>
  /** The values of a stream with one JSON value a line. It ends when the node ends it. */
  lines<Line>(path: string, query?: Query, signal?: AbortSignal): AsyncIterable<Line>
  bytes(path: string, query?: Query, signal?: AbortSignal): AsyncIterable<Uint8Array>
}

/** A read is answered at once. A change may take the node longer. */
const silenceMsMax = { GET: 120_000, POST: 600_000, PUT: 600_000 } as const
const answerBytesMax = 256 * 1024 * 1024
const lineBytesMax = 16 * 1024 * 1024

/**
 * Loaded for the first request, and not by `import`: that looks at all that the module exports, and
 * loads a whole client for the web with it. It took half the time of a short command.
 */
const loadHttp = () => process.getBuiltinModule('node:http')

/**
 * @param prove proves the user's login to a site that asks for it
 * @param user stands beside what is done for the whole site
 * @param sign identifies the user at a shared socket
 */
export function openClient(
  directory: string,
  prove?: (client: Client) => Promise<void>,
  user?: string,
  sign?: SignRequest,
): Client {
  let kept: Agent | undefined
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
      // Everybody who may open the administrator's socket is the administrator, under any name.
      const asked = sendRequest(directory, 'admin.sock', { ...call, user })
      return asked.catch(async (error: unknown) => {
        if (!isUnreachable(error)) throw error
        if (code !== 'unproven' || !prove) throw refusal
        await (proven ??= prove(client))
        return sendAsUser(call)
      })
    }
  }
  /** Uses a kept connection, which may be closed at the very moment of its use. */
  const again = async (call: Call): Promise<IncomingMessage> => {
    const http = loadHttp()
    kept ??= new http.Agent({ keepAlive: true, maxFreeSockets: 16 })
    return send({ ...call, agent: kept }).catch((error: unknown) => {
      if (!isUnreachable(error) || call.signal?.aborted) throw error
      return send(call)
    })
  }
  const client: Client = {
    async get(path, query) {
      return answerOf(await send({ method: 'GET', path: withQuery(path, query) }))
    },
    async post(path, body) {
      const plain = typeof body === 'string'
      return answerOf(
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
        await again({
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
      await bodyOf(await again({ method: 'PUT', path, body: bytes, type }))
    },
    async *lines<Line>(path: string, query?: Query, signal?: AbortSignal) {
      const call = streamCall(path, query, signal)
      yield* linesOf<Line>(await send(call))
    },
    async *bytes(path, query, signal) {
      const call = streamCall(path, query, signal)
      yield* chunksOf(await again(call))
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
  /** After it has begun, the answer may pause for any time. */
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

/** Resolves with a 2xx answer whose body has not been read. Throws for any other. */
async function sendRequest(
  directory: string,
  socket: string,
  call: Call,
): Promise<IncomingMessage> {
  const silenceMs = silenceMsMax[call.method]
  const { request } = loadHttp()
  try {
    const answer = await new Promise<IncomingMessage>((resolve, reject) => {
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
      outgoing.setTimeout(silenceMs, () => {
        outgoing.destroy(
          failure(
            'timeout',
            `the node of ${directory} did not answer ${call.method} ${call.path} within ` +
              `${silenceMs / 1000} s. Is the machine overloaded? Try again; 'gridnode version' ` +
              'shows whether it answers at all.',
          ),
        )
      })
      outgoing.on('response', (incoming) => {
        if (call.quiet) outgoing.setTimeout(0)
        resolve(incoming)
      })
      outgoing.end(call.body)
    })
    if (isSuccess(answer)) return answer
    throw await refusalOf(answer)
  } catch (cause) {
    if (call.signal?.aborted) throw call.signal.reason
    throw explained(cause, directory, socket)
  }
}

function isSuccess(answer: IncomingMessage): boolean {
  const status = answer.statusCode ?? 0
  return status >= 200 && status < 300
}

async function refusalOf(answer: IncomingMessage): Promise<CommandFailure> {
  const status = answer.statusCode ?? 0
  const text = (await bodyOf(answer)).toString()
  try {
    const { error } = JSON.parse(text) as ApiError
    if (error.code === 'stopping') return unreachable(error.message)
    return failure(String(error.code), String(error.message))
  } catch {
    return failure(
      'malformed',
      `the node answered ${status} with what is no error of its API: ` +
        `${text.slice(0, 200)}. Is it another version of gridnode? 'gridnode version' compares.`,
    )
  }
}

function explained(cause: unknown, directory: string, socket: string): unknown {
  if (cause instanceof CommandFailure) return cause
  const { code } = cause as NodeJS.ErrnoException
  if (code === 'ENOENT' || code === 'ECONNREFUSED' || code === 'ENOTDIR') {
    if (!existsSync(join(directory, 'gridnode.toml'))) {
      return unreachable(
        `there is no site at ${directory}. Make one with 'gridnode init', or name the right ` +
          'directory with --dir DIR or GRIDNODE_DIR.',
      )
    }
    return unreachable(
      `the node of ${directory} is not running. Start it with ` +
        `'gridnode start --dir ${shellWord(directory)}' (it stays in the foreground), ` +
        'or name another site with --dir DIR or GRIDNODE_DIR.',
    )
  }
  if (code === 'EACCES' || code === 'EPERM') {
    return unreachable(
      `cannot connect to the daemon of ${directory}: ${whyNoSocket(join(directory, socket))}`,
    )
  }
  return code === 'ECONNRESET' || code === 'EPIPE' ? cutOff() : cause
}

function unreachable(message: string): CommandFailure {
  return new CommandFailure(exitCodes.unreachable, 'unreachable', message)
}

function isUnreachable(error: unknown): boolean {
  return error instanceof CommandFailure && error.exitCode === exitCodes.unreachable
}

function cutOff(): CommandFailure {
  return unreachable(
    'the node ended the connection before its answer was whole; it may be stopping. What was ' +
      "submitted is kept: start the node again and look with 'gridnode status'.",
  )
}

async function answerOf<Answer>(incoming: IncomingMessage): Promise<Answer> {
  const body = await bodyOf(incoming)
  if (body.length === 0) return undefined as Answer
  try {
    return JSON.parse(body.toString()) as Answer
  } catch (cause) {
    throw new Error('the node answered with what is no JSON', { cause })
  }
}

async function bodyOf(incoming: IncomingMessage): Promise<Buffer> {
  const parts: Uint8Array[] = []
  let size = 0
  for await (const part of chunksOf(incoming)) {
    size += part.length
    if (size > answerBytesMax) throw new Error(`the node's answer passes ${answerBytesMax} bytes`)
    parts.push(part)
  }
  return Buffer.concat(parts)
}

async function* chunksOf(incoming: IncomingMessage): AsyncIterable<Uint8Array> {
  try {
    for await (const part of incoming) yield part as Buffer
  } catch (cause) {
    throw (cause as NodeJS.ErrnoException).code === 'ECONNRESET' ? cutOff() : cause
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
    if (rest.length > lineBytesMax) throw new Error('a line of the node has no end')
  }
}
