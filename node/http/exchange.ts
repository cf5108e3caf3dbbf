// Reads request bodies and writes responses and error responses.
//
// Invariants: a body never exceeds its limit, and all bodies share one memory budget, of which one
// user cannot take everything. A stream is written only as fast as the client reads, and its source
// is closed when the client disconnects. If the source fails, the connection is closed without a
// proper ending, or with an error line, so a client cannot mistake a partial response for a complete
// one.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { ApiError } from '../../protocol/api/jobs.ts'
import {
  listingCoding,
  streamErrorHeader,
  type StreamError,
} from '../../protocol/api/route-request.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import { addCount } from '../system/add-count.ts'
import { clock } from '../system/clock.ts'
import { deflated } from '../system/precompressed.ts'
import { movePiece } from './body-buffers.ts'
import type { FileStream } from './endpoint.ts'
import { firstBytes, selectRange } from './range.ts'
import {
  apiStatus,
  damageRefusal,
  refused,
  type ApiReason,
  type ApiRefusal,
  type ApiRefused,
  type Reply,
} from './refusal.ts'

/** Bytes still available for the bodies that are being read. */
export interface BodyBudget {
  bytesLeft: number
  /** The part that uploads may not use. Clients repeat a refused upload, but not a submission. */
  readonly reservedBytes: number
  /** The bytes in use, for the users who have any. */
  readonly bytesByUser: Readonly<Record<BodyKind, Map<string, number>>>
}

type BodyKind = 'upload' | 'other'

export function openBodyBudget(bytesTotal: number): BodyBudget {
  const bytesByUser = { upload: new Map<string, number>(), other: new Map<string, number>() }
  return { bytesLeft: bytesTotal, reservedBytes: bytesTotal / 16, bytesByUser }
}

function errorText(refusal: ApiRefusal): string {
  const error: ApiError = { error: { code: refusal.reason, message: refusal.detail } }
  return `${JSON.stringify(error)}\n`
}

/**
 * Reads a body. Returns `too_large`, or `busy` if the budget is exhausted. @throws if the client
 * disconnects
 *
 * @param user undefined if only the total is limited
 * @param into shared memory of at least the stated length
 */
export async function readBody(
  request: IncomingMessage,
  bytesMax: number,
  { budget, user }: { readonly budget: BodyBudget; readonly user: string | undefined },
  into?: Buffer,
): Reply<Uint8Array> {
  const stated = Number(request.headers['content-length'] ?? 0)
  if (stated > bytesMax) return tooLarge(bytesMax, `${stated}`)
  const kind = request.method === 'PUT' ? 'upload' : 'other'
  const chunks: Buffer[] = []
  let [bytes, held] = [0, 0]
  let busy: ApiRefused | undefined
  const take = (count: number): void => {
    held += count
    budget.bytesLeft -= count
    if (user !== undefined) addCount(budget.bytesByUser[kind], user, count)
  }
  try {
    for await (const chunk of request.iterator({ destroyOnReturn: false })) {
      const piece = chunk as Buffer
      const offset = bytes
      bytes += piece.length
      if (bytes > bytesMax) return tooLarge(bytesMax, 'more')
      busy ??= checkBudget(budget, user, kind, piece.length)
      // The rest is discarded, because a client that is still sending may lose the response.
      if (busy) {
        take(-held)
        chunks.length = 0
        continue
      }
      take(piece.length)
      if (into) movePiece(piece, into, offset)
      else chunks.push(piece)
    }
    if (busy) return busy
    if (into) return ok(into.subarray(0, bytes))
    return ok(chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks, bytes))
  } finally {
    take(-held)
  }
}

function checkBudget(
  { bytesLeft, reservedBytes, bytesByUser }: BodyBudget,
  user: string | undefined,
  kind: BodyKind,
  bytes: number,
): ApiRefused | undefined {
  if (bytes > bytesLeft - (kind === 'upload' ? reservedBytes : 0)) {
    return refused('busy', 'too many requests are in progress; try again')
  }
  if (user === undefined) return undefined
  const [uploads, others] = [bytesByUser.upload.get(user) ?? 0, bytesByUser.other.get(user) ?? 0]
  const fitsReserve = kind === 'other' && others + bytes <= reservedBytes / 2
  return (fitsReserve ? 0 : uploads) + others + bytes > bytesLeft - bytes
    ? refused('busy', 'too many of your uploads are in progress; try again')
    : undefined
}

function tooLarge(bytesMax: number, actual: string): Outcome<never, ApiRefusal> {
  const detail =
    bytesMax === 0
      ? 'this request does not accept a body'
      : `expected a body of at most ${bytesMax} bytes, got ${actual}`
  return refused('too_large', detail)
}

export function writeRefusal(response: ServerResponse, refusal: ApiRefusal): void {
  const body = Buffer.from(errorText(refusal))
  response.writeHead(apiStatus[refusal.reason], {
    'content-type': 'application/json',
    'content-length': body.length,
    ...(apiStatus[refusal.reason] === 401 && { 'www-authenticate': 'Bearer realm="gridnode"' }),
  })
  response.end(body)
}

interface WriteOptions {
  /** Aborted when the client disconnects or the server stops. */
  readonly signal: AbortSignal
  /** Maximum time for which the client may read nothing while data is pending. */
  readonly stallMs: number
  /** If set, a stream of lines gets an empty line at this interval, so that proxies keep it open. */
  readonly quietMs?: number
}

export function isStream(result: unknown): boolean {
  return isIterable(result) || isFile(result)
}

function isIterable(result: unknown): result is AsyncIterable<unknown> {
  return typeof result === 'object' && result !== null && Symbol.asyncIterator in result
}

function isFile(result: unknown): result is FileStream {
  return (
    typeof result === 'object' && result !== null && 'bytes' in result && isIterable(result.bytes)
  )
}

/**
 * Writes a response in the format that its type requires (endpoint.ts).
 *
 * @throws the source's error or the reason of `signal`; the response is then destroyed.
 */
export async function writeResponse(
  response: ServerResponse,
  result: unknown,
  options: WriteOptions,
): Promise<void> {
  if (result === undefined) {
    response.writeHead(204).end()
  } else if (isIterable(result)) {
    const line = (item: unknown): Uint8Array => Buffer.from(`${JSON.stringify(item)}\n`)
    response.writeHead(200, { 'content-type': 'application/x-ndjson' })
    const keepAlive =
      options.quietMs === undefined
        ? undefined
        : clock.every(options.quietMs, () => {
            if (!response.writableEnded && !response.writableNeedDrain) response.write('\n')
          })
    const lastLine = (error: unknown): Uint8Array | undefined => {
      const refusal = response.req.headers[streamErrorHeader] && damageRefusal(error)
      if (!refusal) return undefined
      return line({
        streamError: { code: refusal.reason, message: refusal.detail },
      } satisfies StreamError)
    }
    await writeStream(response, result, line, options, lastLine).finally(() => keepAlive?.stop())
  } else if (isFile(result)) {
    await writeFile(response, result, options)
  } else {
    const body = Buffer.from(`${JSON.stringify(result)}\n`)
    response.writeHead(200, { 'content-type': 'application/json', 'content-length': body.length })
    response.end(body)
  }
}

async function writeFile(
  response: ServerResponse,
  { sizeBytes, type, bytes, resumable }: FileStream,
  options: WriteOptions,
): Promise<void> {
  // The connection is closed if the number of bytes differs from the declared length.
  response.strictContentLength = true
  response.setHeader('content-type', type ?? 'application/octet-stream')
  if (resumable && sizeBytes !== undefined) {
    const etag = `"${resumable.version}"`
    const selected = selectRange(response.req.headers, sizeBytes, etag)
    if (selected.status === 412) return void response.writeHead(412).end()
    response.setHeader('accept-ranges', 'bytes').setHeader('etag', etag)
    if (selected.status === 416) {
      return void response.writeHead(416, { 'content-range': `bytes */${sizeBytes}` }).end()
    }
    if (selected.status === 206) {
      const { start, end } = selected
      response.writeHead(206, {
        'content-length': end - start,
        'content-range': `bytes ${start}-${end - 1}/${sizeBytes}`,
      })
      return writeStream(
        response,
        firstBytes(resumable.from(start), end - start),
        (one) => one,
        options,
      )
    }
  }
  if (sizeBytes === undefined && response.req.headers['accept-encoding'] === listingCoding) {
    response.writeHead(200, { 'content-encoding': listingCoding, vary: 'accept-encoding' })
    return writeStream(response, deflated(bytes), (one) => one, options)
  }
  response.writeHead(200, sizeBytes === undefined ? {} : { 'content-length': sizeBytes })
  return writeStream(response, bytes, (one) => one, options)
}

async function writeStream<Item>(
  response: ServerResponse,
  items: AsyncIterable<Item>,
  encode: (item: Item) => Uint8Array,
  { signal, stallMs }: WriteOptions,
  lastLine?: (error: unknown) => Uint8Array | undefined,
): Promise<void> {
  // Send the status before the first byte is available.
  response.flushHeaders()
  const source = items[Symbol.asyncIterator]()
  const waiting = interruptible(signal)
  try {
    for (;;) {
      const next = await waiting.until(source.next())
      if (next.done) break
      if (!response.write(encode(next.value))) await waiting.until(drained(response, stallMs))
    }
    // A source that was ended by the signal is incomplete.
    signal.throwIfAborted()
    response.end()
  } catch (error) {
    const last = lastLine?.(error)
    if (last) return void response.end(last)
    if (signal.aborted || error instanceof StalledReader) response.destroy()
    else abortResponse(response)
    // Not awaited, because the source may hang.
    const ended = source.return?.()
    if (ended) void Promise.resolve(ended).catch(() => {})
    throw error
  } finally {
    waiting.close()
  }
}

/** Flushes the data written so far and closes the connection without ending the response. */
function abortResponse(response: ServerResponse): void {
  // Node.js buffers the last writes in the response until the next tick.
  if (response.writableCorked > 0) response.uncork()
  response.socket?.destroySoon()
}

/**
 * Makes promises abortable by the signal. They share one listener, so a long stream does not
 * accumulate listeners.
 */
function interruptible(signal: AbortSignal): {
  until<T>(promise: Promise<T>): Promise<T>
  close(): void
} {
  let interrupt: (() => void) | undefined
  const onAbort = (): void => interrupt?.()
  signal.addEventListener('abort', onAbort, { once: true })
  return {
    until: (promise) =>
      new Promise((resolve, reject) => {
        interrupt = () => reject(signal.reason as Error)
        if (signal.aborted) interrupt()
        promise.then(resolve, reject)
      }),
    close: () => signal.removeEventListener('abort', onAbort),
  }
}

/** Resolves when the write buffer has drained or the response is closed. */
function drained(response: ServerResponse, stallMs: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(stallMs, () => {
      release()
      reject(new StalledReader(stallMs))
    })
    const onDrain = (): void => {
      release()
      resolve()
    }
    const release = (): void => {
      timer.stop()
      response.off('drain', onDrain).off('close', onDrain)
    }
    response.once('drain', onDrain).once('close', onDrain)
  })
}

export class StalledReader extends Error {
  override readonly name = 'StalledReader'
  constructor(stallMs: number) {
    super(`the client read nothing for ${stallMs} ms`)
  }
}

/** Formats a complete HTTP error response for a raw socket. */
export function rawRefusal(reason: ApiReason, detail: string): string {
  const body = errorText({ reason, detail })
  return (
    `HTTP/1.1 ${apiStatus[reason]} Refused\r\ncontent-type: application/json\r\n` +
    `content-length: ${Buffer.byteLength(body)}\r\nconnection: close\r\n\r\n${body}`
  )
}
