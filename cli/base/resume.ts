// Continues a stream after a broken connection, without losing or repeating
// data [GATE-5].

import type { IncomingHttpHeaders } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { chunksOf, ConnectionLost, requestStream, type Call, type Transport } from './exchange.ts'
import { failure } from './failure.ts'

/** A stream that repeatedly breaks before it delivers anything has a fault at its source. */
const futileAttemptsMax = 5
/** A stream that lasted this long was working, even if it was silent. */
const workingMs = 10_000
const pauseMs = 200

/** Calls `read` again whenever its connection breaks. `read` must continue where it stopped. */
export async function* resumed<Item>(
  read: () => AsyncIterable<Item>,
  mayResume: () => boolean = () => true,
): AsyncIterable<Item> {
  for (let futile = 0; ; futile++) {
    const startMs = performance.now()
    try {
      for await (const item of read()) {
        futile = 0
        yield item
      }
      return
    } catch (error) {
      if (!(error instanceof ConnectionLost) || !mayResume()) throw error
      if (performance.now() - startMs > workingMs) futile = 0
      if (futile >= futileAttemptsMax) throw error
      await delay(futile * pauseMs)
    }
  }
}

/** Downloads a file. A response without a length is not a file, and cannot resume once started. */
export function resumedDownload(send: Transport, call: Call): AsyncIterable<Uint8Array> {
  let offset = 0
  let first: IncomingHttpHeaders = {}
  const read = async function* (): AsyncIterable<Uint8Array> {
    const range = first.etag ? { range: `bytes=${offset}-`, 'if-range': first.etag } : {}
    const response = await send({ ...call, headers: offset > 0 ? range : {} }, requestStream)
    const { headers, statusCode } = response
    if (offset === 0) first = headers
    // The server may ignore the range.
    let skip = statusCode === 206 ? 0 : offset
    const sizeBytes = offset - skip + Number(headers['content-length'])
    if (
      offset > 0 &&
      (headers.etag !== first.etag || sizeBytes !== Number(first['content-length']))
    ) {
      response.destroy()
      throw failure('conflict', 'the file changed during the download; repeat the command')
    }
    for await (const part of chunksOf(response)) {
      const fresh = part.subarray(skip)
      skip = Math.max(0, skip - part.length)
      offset += fresh.length
      if (fresh.length > 0) yield fresh
    }
  }
  return resumed(read, () => !call.signal?.aborted && (offset === 0 || 'content-length' in first))
}
