// Downloads a pinned source into a file: in parallel ranges, with resumption and retries [DATA-5].
//
// Invariant: servers may ignore Range and If-Match, so each response is checked by its own headers
// before a byte of it is written. Bodies are never decoded.

import { setMaxListeners } from 'node:events'
import type { Readable } from 'node:stream'
import { mebibyte } from '../../protocol/base/units.ts'
import type { Source } from '../../protocol/rules/jobs/data/data-list.ts'
import { clock } from '../system/clock.ts'
import type { Counters } from '../system/counters.ts'
import { freeBuffer } from './free-buffer.ts'
import { DataError, type HttpClient, type HttpResponse, type TicketSource } from './interface.ts'
import { connectionsMax, openPartialFile, type PartialFile, type Range } from './partial-file.ts'
import { openRetries, type Retries } from './retries.ts'
import { networkError, statusError, ticketError } from './status.ts'

export interface DownloadOptions {
  readonly client: HttpClient
  readonly source: Source
  /** An interrupted download at this path is resumed. Its progress is kept in `PATH.progress`. */
  readonly path: string
  readonly ticket?: TicketSource | undefined
  readonly signal: AbortSignal
  readonly onBytes?: ((bytesDone: number) => void) | undefined
  readonly counters?: Pick<Counters, 'add'> | undefined
  /** Downloads that share it also share the limits of their servers. */
  readonly retries?: Retries
}

interface Transfer extends DownloadOptions {
  readonly file: PartialFile
  readonly retries: Retries
}

/** The part of the source that a body contains. `start` is negative if it starts before the part. */
interface Extent {
  readonly start: number
  readonly end: number
  /** The server ignored the Range header, or none was sent. */
  readonly isEntireFile: boolean
}

/** The most that is discarded to reach `offset` if the server does not support ranges. */
const skippedBytesMax = 64 * mebibyte
/** A slower response is treated as interrupted, because other tranches may wait for the file. */
const bytesPerMinuteMin = 64 * 1024

/** @throws DataError, the reason of `signal`, and errors of the file system or of `ticket` */
export async function download(options: DownloadOptions): Promise<void> {
  const { source, path, signal, retries = openRetries() } = options
  signal.throwIfAborted()
  const file = await openPartialFile(path, source)
  const transfer = { ...options, file, retries }
  try {
    options.onBytes?.(file.bytesDone())
    // An empty source is requested too, to verify its pin.
    if (source.size_bytes === 0) await fetchRanges(transfer, [...file.ranges])
    while (file.ranges.some(isMissing)) {
      await fetchRanges(transfer, file.ranges.filter(isMissing))
    }
    const actual = await file.finish()
    if (actual !== source.sha256) throw checksumError(actual ?? '', source.sha256 ?? '')
  } finally {
    await file.close()
  }
}

/** Returns the message for the user. Errors name no path, because jobs share transfers. */
export function sourceErrorText(
  error: DataError,
  { path, site }: { readonly path: string; readonly site: string },
): string {
  if (error.code === 'forbidden_address') {
    return `${path} leads to an address that ${site} does not allow`
  }
  const isPredicate = error.code === 'changed' || error.code === 'checksum'
  return `${path}${isPredicate ? '' : ':'} ${error.message}`
}

export function checksumError(actual: string, expected: string): DataError {
  const [found, wanted] = [actual, expected].map((hash) => `${hash.slice(0, 12)}…`)
  return new DataError('checksum', `has the SHA-256 ${found}, not ${wanted}`)
}

function changedError(advice = ''): DataError {
  return new DataError(
    'changed',
    `has changed since the job was submitted; submit it again${advice}`,
  )
}

function isMissing({ next, end }: Range): boolean {
  return next < end
}

/**
 * Fetches the first range, and as many others as the server permits. More connections are opened only
 * after the first response has shown that the server supports ranges.
 */
async function fetchRanges(outer: Transfer, queue: Range[]): Promise<void> {
  const failed = new AbortController()
  const transfer = { ...outer, signal: AbortSignal.any([outer.signal, failed.signal]) }
  setMaxListeners(0, transfer.signal)
  const workers: Promise<void>[] = []
  let working = 0
  const work = async (): Promise<void> => {
    working++
    for (let range = queue.shift(); range; range = queue.shift()) {
      const current = range
      try {
        await withRetries(transfer, current, (isRejected) => attempt(current, isRejected))
      } catch (error) {
        // The server may refuse only additional connections, so another worker takes the range.
        const isRefusal =
          error instanceof DataError && ['unavailable', 'denied'].includes(error.code)
        if (!isRefusal || working === 1) throw error
        queue.unshift(current)
        break
      }
    }
    working--
  }
  const start = (): void => void workers.push(work().catch((error) => failed.abort(error)))
  const attempt = async (range: Range, isRejected: boolean): Promise<void> => {
    const response = await requestRange(transfer, range, isRejected)
    try {
      const extent = extentOf(response, transfer.source, range)
      if (!extent.isEntireFile) {
        while (workers.length < connectionsMax && queue.length > 0) start()
        return await receive(transfer, response.body, extent, [range])
      }
      queue.length = 0
      // If other connections are writing, the caller starts again when they have finished.
      if (workers.length > 1) return
      await receive(transfer, response.body, extent, transfer.file.ranges.filter(isMissing))
    } finally {
      response.body.destroy()
    }
  }
  const bytesBefore = outer.file.bytesDone()
  start()
  for (const worker of workers) await worker
  transfer.signal.throwIfAborted()
  const isStuck = outer.file.ranges.some(isMissing) && outer.file.bytesDone() === bytesBefore
  if (isStuck) throw new DataError('unavailable', 'the server does not support ranges consistently')
}

function withRetries(
  { source, signal, counters, retries }: Transfer,
  range: Range,
  attempt: (isRejected: boolean) => Promise<void>,
): Promise<void> {
  let before = range.next
  const operation = {
    origin: URL.parse(source.url)?.origin ?? '',
    signal,
    hasProgressed: () => range.next - before >= mebibyte,
    onRetry: () => counters?.add('data_retries'),
  }
  return retries.run(operation, (isRejected) => {
    before = range.next
    return attempt(isRejected)
  })
}

async function requestRange(
  { client, source, ticket, signal }: Transfer,
  { next, end }: Range,
  isRejected: boolean,
): Promise<HttpResponse> {
  const { url, headers: secretHeaders = {} } = (await ticket?.({ isRejected, signal })) ?? {
    url: source.url,
  }
  const { offset = 0, size_bytes: sizeBytes } = source
  const isAll = source.offset === undefined && next === 0 && end === sizeBytes
  // A range cannot be empty, and a completed one is requested again only to verify the response.
  const first = offset + Math.max(0, Math.min(next, end - 1))
  const headers = {
    accept: acceptedTypes(source),
    ...(!isAll && { range: `bytes=${first}-${Math.max(first, offset + end - 1)}` }),
  }
  const response = await client.request({ url, headers, secretHeaders, signal })
  const { status } = response
  if (status === 200 || status === 206) return response
  response.body.destroy()
  if (status === 412 || status === 416) throw changedError()
  throw ticket ? ticketError(response) : statusError(response)
}

/** A registry serves a manifest only if the request names its media type. */
function acceptedTypes(source: Source & { readonly media_type?: string }): string {
  return /^[\w.+-]+\/[\w.+-]+$/.test(source.media_type ?? '') ? `${source.media_type}, */*` : '*/*'
}

/** Verifies the headers of a response against the pins and the requested range. */
function extentOf({ status, headers }: HttpResponse, source: Source, range: Range): Extent {
  // A checksum verifies the content itself, and mirrors may differ in their other pins.
  const isSame =
    source.sha256 !== undefined ||
    (source.etag === undefined
      ? headers['last-modified'] === source.last_modified
      : headers['etag'] === source.etag)
  if (!isSame) throw changedError(', with ,sha256=HEX if the URL is served by several mirrors')
  const { offset = 0, size_bytes: sizeBytes } = source
  const verifyTotal = (total: string | undefined): void => {
    if (total === undefined || total === '*') return
    const excess = Number(total) - offset - sizeBytes
    if (source.offset === undefined ? excess !== 0 : !(excess >= 0)) throw changedError()
  }
  // Some servers send a range with the status 200.
  if (status === 200 && headers['content-range'] === undefined) {
    verifyTotal(headers['content-length'])
    if (offset > skippedBytesMax)
      throw new DataError('denied', 'the server does not support ranges')
    return {
      start: -offset,
      end: source.offset === undefined ? sizeBytes : Infinity,
      isEntireFile: true,
    }
  }
  const [, first, last, total] =
    /^bytes (\d{1,16})-(\d{1,16})\/(\d{1,16}|\*)$/i.exec(headers['content-range'] ?? '') ?? []
  verifyTotal(total)
  const [start, end] = [Number(first) - offset, Number(last) + 1 - offset]
  if (start <= range.next && start >= range.next - mebibyte && end > start) {
    return { start, end, isEntireFile: false }
  }
  throw new DataError('unavailable', 'the server sent a different range than requested')
}

/** Writes the bytes that `ranges` are missing, and discards the rest of the body. */
async function receive(
  { file, source, onBytes, counters }: Transfer,
  body: Readable,
  extent: Extent,
  ranges: readonly Range[],
): Promise<void> {
  const neededEnd = ranges.at(-1)?.end ?? 0
  // Unwritten batches are lost in a crash, so they are small in relation to the file.
  const batchBytes = Math.max(64 * 1024, Math.min(mebibyte, source.size_bytes / 256))
  let position = extent.start
  for await (const batch of batchesOf(body, batchBytes)) {
    const start = position
    position += batch.bytes
    counters?.add('data_bytes_fetched', batch.bytes)
    if (position > extent.end) throw changedError()
    for (const range of ranges) {
      const end = Math.min(range.end, position)
      if (range.next >= end) continue
      await file.append(range, slice(batch.buffers, range.next - start, end - start))
    }
    onBytes?.(file.bytesDone())
    if (position >= neededEnd && extent.end > neededEnd) return
  }
  if (position < neededEnd) throw new DataError('unavailable', 'the response ended early')
}

function slice(buffers: readonly Buffer[], start: number, end: number): Buffer[] {
  let position = 0
  return buffers.flatMap((buffer) => {
    const [from, to] = [Math.max(0, start - position), Math.min(buffer.length, end - position)]
    position += buffer.length
    if (from >= to) return []
    return to - from === buffer.length ? buffer : buffer.subarray(from, to)
  })
}

/**
 * Groups the chunks of a body without copying them, and reads one batch ahead. Unlike the iterator
 * of a stream, it delivers everything that arrived before an error. A batch is valid only until the
 * next one is requested.
 */
async function* batchesOf(
  body: Readable,
  batchBytes: number,
): AsyncGenerator<{ readonly buffers: readonly Buffer[]; readonly bytes: number }> {
  let batch = { buffers: [] as Buffer[], bytes: 0 }
  let [isClosed, recentBytes] = [body.destroyed, 0]
  let wake = (): void => {}
  body.on('data', (buffer: Buffer) => {
    batch.buffers.push(buffer)
    batch.bytes += buffer.length
    recentBytes += buffer.length
    if (batch.bytes >= batchBytes) wake()
    if (batch.bytes >= 2 * batchBytes) body.pause()
  })
  body
    .on('error', () => {})
    .once('close', () => {
      isClosed = true
      wake()
    })
  const watchdog = clock.every(60_000, () => {
    if (recentBytes < bytesPerMinuteMin && !body.isPaused()) {
      body.destroy(new DataError('unavailable', 'the transfer is too slow'))
    }
    recentBytes = 0
  })
  try {
    for (;;) {
      if (!isClosed && batch.bytes < batchBytes) await new Promise<void>((done) => (wake = done))
      if (batch.bytes === 0) break
      const full = batch
      batch = { buffers: [], bytes: 0 }
      body.resume()
      yield full
      full.buffers.forEach(freeBuffer)
    }
  } finally {
    watchdog.stop()
  }
  if (!body.readableEnded) throw networkError(body.errored, 'the transfer was interrupted')
}
