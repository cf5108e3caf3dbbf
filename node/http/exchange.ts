// Reads the body of a request, and writes its answer or refusal.
//
// Invariants: a body is never longer than its bound, and all bodies together have one budget. A
// stream is written as fast as the client reads, and its source ends when the client has gone. If
// the source fails, the connection is cut without a proper end. So a client cannot take half an
// answer for a whole one.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { clock } from '../system/clock.ts'
import type { ApiError } from './api/jobs.ts'
import type { FileStream } from './endpoint.ts'
import { firstBytes, selectRange } from './range.ts'
import { apiStatus, type ApiReason, type ApiRefusal } from './refusal.ts'

/** Bytes of bodies that are being read now. */
export interface BodyBudget {
  bytesLeft: number
}

function errorText(refusal: ApiRefusal): string {
  const error: ApiError = { error: { code: refusal.reason, message: refusal.detail } }
  return `${JSON.stringify(error)}\n`
}

/** Refuses with `too_large`, or with `busy` if the budget is used up. @throws if the client goes */
export async function readBody(
  request: IncomingMessage,
  bytesMax: number,
  budget: BodyBudget,
): Promise<Outcome<Uint8Array, ApiRefusal>> {
  const stated = Number(request.headers['content-length'] ?? 0)
  if (stated > bytesMax) return tooLarge(bytesMax, `${stated}`)
  const chunks: Buffer[] = []
  let bytes = 0
  try {
    for await (const chunk of request.iterator({ destroyOnReturn: false })) {
      const piece = chunk as Buffer
      if (bytes + piece.length > bytesMax) return tooLarge(bytesMax, 'more')
      if (piece.length > budget.bytesLeft) {
        return refuse({ reason: 'busy', detail: 'too many requests are being read; try again' })
      }
      budget.bytesLeft -= piece.length
      bytes += piece.length
      chunks.push(piece)
    }
    return ok(chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks, bytes))
  } finally {
    budget.bytesLeft += bytes
  }
}

function tooLarge(bytesMax: number, came: string): Outcome<never, ApiRefusal> {
  const detail =
    bytesMax === 0
      ? 'expected no body with this request'
      : `expected a body of at most ${bytesMax} bytes, got ${came}`
  return refuse({ reason: 'too_large', detail })
}

export function writeRefusal(response: ServerResponse, refusal: ApiRefusal): void {
  const body = Buffer.from(errorText(refusal))
  response.writeHead(apiStatus[refusal.reason], {
    'content-type': 'application/json',
    'content-length': body.length,
  })
  response.end(body)
}

export interface WriteOptions {
  /** Fires when the client has gone or the server stops. */
  readonly signal: AbortSignal
  /** How long the client may read nothing while there is data. */
  readonly stallMs: number
}

export function isStream(answer: unknown): boolean {
  return isIterable(answer) || isFile(answer)
}

function isIterable(answer: unknown): answer is AsyncIterable<unknown> {
  return typeof answer === 'object' && answer !== null && Symbol.asyncIterator in answer
}

function isFile(answer: unknown): answer is FileStream {
  return (
    typeof answer === 'object' && answer !== null && 'bytes' in answer && isIterable(answer.bytes)
  )
}

/**
 * The form depends on the kind of answer (endpoint.ts).
 *
 * @throws what the source threw, or the reason of `signal`; the response is then destroyed.
 */
export async function writeAnswer(
  response: ServerResponse,
  answer: unknown,
  options: WriteOptions,
): Promise<void> {
  if (answer === undefined) {
    response.writeHead(204).end()
  } else if (isIterable(answer)) {
    const line = (item: unknown): Uint8Array => Buffer.from(`${JSON.stringify(item)}\n`)
    response.writeHead(200, { 'content-type': 'application/x-ndjson' })
    await pour(response, answer, line, options)
  } else if (isFile(answer)) {
    await writeFile(response, answer, options)
  } else {
    const body = Buffer.from(`${JSON.stringify(answer)}\n`)
    response.writeHead(200, { 'content-type': 'application/json', 'content-length': body.length })
    response.end(body)
  }
}

async function writeFile(
  response: ServerResponse,
  { sizeBytes, type, bytes, resumable }: FileStream,
  options: WriteOptions,
): Promise<void> {
  // The connection is cut if there are fewer or more bytes than stated.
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
      return pour(response, firstBytes(resumable.from(start), end - start), (one) => one, options)
    }
  }
  response.writeHead(200, sizeBytes === undefined ? {} : { 'content-length': sizeBytes })
  return pour(response, bytes, (one) => one, options)
}

async function pour<Item>(
  response: ServerResponse,
  items: AsyncIterable<Item>,
  encode: (item: Item) => Uint8Array,
  { signal, stallMs }: WriteOptions,
): Promise<void> {
  // The client gets the status before the first byte is there.
  response.flushHeaders()
  const source = items[Symbol.asyncIterator]()
  const waiting = interruptible(signal)
  try {
    for (;;) {
      const next = await waiting.until(source.next())
      if (next.done) break
      if (!response.write(encode(next.value))) await waiting.until(drained(response, stallMs))
    }
    // A source that the signal has ended is not complete.
    signal.throwIfAborted()
    response.end()
  } catch (error) {
    if (signal.aborted || error instanceof StalledReader) response.destroy()
    else breakOff(response)
    // Not awaited, because the source may hang.
    const ended = source.return?.()
    if (ended) void Promise.resolve(ended).catch(() => {})
    throw error
  } finally {
    waiting.close()
  }
}

/** Sends what was written, without the mark of a proper end. */
function breakOff(response: ServerResponse): void {
  // Node keeps the last writes in the response until the next tick.
  if (response.writableCorked > 0) response.uncork()
  response.socket?.destroySoon()
}

/** Waits that the signal ends. All share one listener, so a long stream does not collect them. */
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

/** Resolves when there is room again, or when the response is closed. */
function drained(response: ServerResponse, stallMs: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(stallMs, () => {
      release()
      reject(new StalledReader(stallMs))
    })
    const go = (): void => {
      release()
      resolve()
    }
    const release = (): void => {
      timer.stop()
      response.off('drain', go).off('close', go)
    }
    response.once('drain', go).once('close', go)
  })
}

export class StalledReader extends Error {
  override readonly name = 'StalledReader'
  constructor(stallMs: number) {
    super(`the reader took nothing for ${stallMs} ms`)
  }
}

/** The whole text of a response, for a bare socket. */
export function rawRefusal(reason: ApiReason, detail: string): string {
  const body = errorText({ reason, detail })
  return (
    `HTTP/1.1 ${apiStatus[reason]} Refused\r\ncontent-type: application/json\r\n` +
    `content-length: ${Buffer.byteLength(body)}\r\nconnection: close\r\n\r\n${body}`
  )
}
