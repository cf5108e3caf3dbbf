// Uploads one file by HTTP PUT to WebDAV or S3, or in parts to S3 [PLACE-4]. An upload can be
// repeated: it replaces the object, and the parts of a failed attempt are discarded.

import { Readable } from 'node:stream'
import { divUp } from '../../protocol/base/units.ts'
import type { OutputWrite } from '../../protocol/rules/jobs/data/tickets.ts'
import { clock } from '../system/clock.ts'
import { inParallel } from '../system/parallel.ts'
import {
  DataError,
  type HttpClient,
  type HttpRequest,
  type Ticket,
  type TicketSource,
} from './interface.ts'
import { openRetries, type Retries } from './retries.ts'
import { elementOf } from './s3.ts'
import { readSmallBody } from './small-response.ts'
import { ServerBusy, statusError, ticketError } from './status.ts'

type UploadOperation = Omit<OutputWrite, 'task' | 'path'>

export interface Operation {
  readonly method: string
  readonly query?: Readonly<Record<string, string>>
}

interface UploadLimits {
  /** Larger files go to S3 in parts. */
  readonly singleBytesMax: number
  readonly partBytesMin: number
  /** The delay before the first retry of a request. It doubles with each retry. */
  readonly retryMs: number
}

export interface Upload {
  readonly client: HttpClient
  /** The origin of the URLs in the tickets. */
  readonly origin: string
  readonly sizeBytes: number
  read(range: { readonly offset: number; readonly sizeBytes: number }): AsyncIterable<Uint8Array>
  ticketFor(operation: UploadOperation): TicketSource
  readonly limits?: UploadLimits | undefined
  readonly signal: AbortSignal
}

interface Transfer extends Upload {
  readonly retries: Retries
}

const defaultLimits: UploadLimits = {
  singleBytesMax: 2 ** 30,
  partBytesMin: 64 * 2 ** 20,
  retryMs: 1_000,
}
/** With the default delay, a request is retried for about two minutes. */
const retriesMax = 7
const partsMax = 10_000
const concurrentParts = 4
const abortTimeoutMs = 10_000
const responseBytesMax = 256 * 1024

/** @throws DataError, and the errors of `read` */
export async function uploadFile(options: Upload): Promise<void> {
  const { sizeBytes, limits = defaultLimits } = options
  const delaysMs = Array.from({ length: retriesMax }, (_, index) => limits.retryMs * 2 ** index)
  const upload = { ...options, retries: openRetries({ delaysMs }) }
  const put = { operation: 'put' } as const
  if (sizeBytes > limits.singleBytesMax) {
    const isSigned = await withRetries(upload, put, async (ticket) => isS3(ticket))
    if (isSigned) return uploadInParts(upload, limits)
  }
  const request = { method: 'PUT', body: bodyOf(upload, { offset: 0, sizeBytes }) } as const
  let hasCollections = false
  await withRetries(upload, put, async (ticket) => {
    try {
      return await send(upload, ticket, request)
    } catch (error) {
      // Servers report a missing collection as 403, 404, 409 or 500, or close the connection.
      if (hasCollections || isS3(ticket) || !(error instanceof DataError)) throw error
      if (error instanceof ServerBusy) throw error
      const exists = await createCollection(upload, ticket)
      hasCollections = true
      if (!exists) throw error
      return send(upload, ticket, request)
    }
  })
}

/** Returns the S3 request for a step of an upload, or undefined if a field is missing. */
export function operationOf({
  operation,
  upload_id: uploadId,
  part,
}: UploadOperation): Operation | undefined {
  if (operation === 'put') return { method: 'PUT' }
  if (operation === 'create_multipart') return { method: 'POST', query: { uploads: '' } }
  if (uploadId === undefined) return undefined
  if (operation === 'complete_multipart') return { method: 'POST', query: { uploadId } }
  if (operation === 'abort_multipart') return { method: 'DELETE', query: { uploadId } }
  return part ? { method: 'PUT', query: { partNumber: String(part), uploadId } } : undefined
}

async function uploadInParts(upload: Transfer, limits: UploadLimits): Promise<void> {
  const { sizeBytes } = upload
  const created = await withRetries(upload, { operation: 'create_multipart' }, (ticket) =>
    send(upload, ticket, { method: 'POST', body: textBody('') }),
  )
  const id = elementOf(created.text, 'UploadId') ?? ''
  if (!/^[!-~]{1,1024}$/.test(id)) throw new DataError('denied', 'the server sent no upload id')
  const partBytes = Math.max(limits.partBytesMin, divUp(sizeBytes, partsMax))
  const parts = Array.from({ length: divUp(sizeBytes, partBytes) }, () => '')
  try {
    await inParallel(parts.keys(), concurrentParts, async (index) => {
      const [part, offset] = [index + 1, index * partBytes]
      const body = bodyOf(upload, { offset, sizeBytes: Math.min(partBytes, sizeBytes - offset) })
      const operation = { operation: 'upload_part', upload_id: id, part } as const
      const { etag } = await withRetries(upload, operation, (ticket) =>
        send(upload, ticket, { method: 'PUT', body }),
      )
      if (!/^[^<&]{1,256}$/.test(etag)) throw new DataError('denied', 'a part has no valid ETag')
      parts[index] = `<Part><PartNumber>${part}</PartNumber><ETag>${etag}</ETag></Part>`
    })
    const body = textBody(`<CompleteMultipartUpload>${parts.join('')}</CompleteMultipartUpload>`)
    const headers = { 'content-type': 'application/xml' }
    await withRetries(
      upload,
      { operation: 'complete_multipart', upload_id: id },
      async (ticket) => {
        const { text } = await send(upload, ticket, { method: 'POST', headers, body })
        // S3 sends the status 200 before it has joined the parts.
        if (!text.includes('<CompleteMultipartUploadResult')) {
          throw new DataError('unavailable', 'the server did not join the parts')
        }
      },
    )
  } catch (error) {
    // The owner pays for stored parts, so they are discarded even if the upload was interrupted.
    const cleanup = { ...upload, signal: clock.deadline(abortTimeoutMs) }
    await withRetries(cleanup, { operation: 'abort_multipart', upload_id: id }, (ticket) =>
      send(cleanup, ticket, { method: 'DELETE' }),
    ).catch(() => undefined)
    throw error
  }
}

/**
 * Creates the WebDAV collection that contains `ticket.url`, with any missing ancestors (RFC 4918,
 * 9.3). Returns whether it may exist now.
 */
async function createCollection(upload: Upload, ticket: Ticket): Promise<boolean> {
  const url = new URL(ticket.url)
  url.pathname = url.pathname.replace(/[^/]*\/?$/, '')
  if (url.pathname === '/') return false
  const collection = { ...ticket, url: url.href }
  const create = async (): Promise<number> => {
    const response = await upload.client.request({
      url: collection.url,
      method: 'MKCOL',
      secretHeaders: ticket.headers,
      signal: upload.signal,
    })
    response.body.destroy()
    const error = statusError(response)
    if (error instanceof ServerBusy) throw error
    return response.status
  }
  let status = await create()
  if (status === 409 && (await createCollection(upload, collection))) status = await create()
  // 405: it exists, for example because another upload has just created it.
  return status === 201 || status === 405
}

function withRetries<T>(
  { origin, ticketFor, signal, retries }: Transfer,
  operation: UploadOperation,
  attempt: (ticket: Ticket) => Promise<T>,
): Promise<T> {
  const tickets = ticketFor(operation)
  return retries.run({ origin, signal }, async (isRejected) =>
    attempt(await tickets({ isRejected, signal })),
  )
}

async function send(
  { client, signal }: Upload,
  { url, headers: secretHeaders }: Ticket,
  request: Pick<HttpRequest, 'method' | 'headers' | 'body'>,
): Promise<{ readonly etag: string; readonly text: string }> {
  const response = await client.request({ ...request, url, secretHeaders, signal })
  const { status, headers } = response
  if (status === 200 || status === 201 || status === 204) {
    const text = (await readSmallBody(response, responseBytesMax, 'upload')).toString()
    return { etag: headers['etag'] ?? '', text }
  }
  response.body.destroy()
  throw ticketError(response)
}

function isS3({ url }: Ticket): boolean {
  return url.includes('X-Amz-Signature=')
}

type Body = NonNullable<HttpRequest['body']>

function bodyOf(upload: Upload, range: Parameters<Upload['read']>[0]): Body {
  const open = (): Readable => Readable.from(upload.read(range), { objectMode: false })
  return { sizeBytes: range.sizeBytes, open }
}

function textBody(text: string): Body {
  const bytes = Buffer.from(text)
  return { sizeBytes: bytes.length, open: () => Readable.from([bytes], { objectMode: false }) }
}
