// Pins an HTTP source by requesting its first byte [DATA-1]. The response gives the size and the
// version; the host later rejects anything else. Small files are also checked against `sha256`.

import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Source } from '../../protocol/rules/jobs/data/data-list.ts'
import type { UrlOption } from '../../protocol/scripts/options/data-options.ts'
import { DataError, type HttpClient, type HttpResponse } from './interface.ts'
import { requestAbout } from './small-response.ts'
import { statusError, statusText } from './status.ts'

export interface PinRequest extends Pick<UrlOption, 'sha256' | 'bytes'> {
  /** Without its query. */
  readonly url: string
  /** The URL to request, if it differs: with its query, or signed. */
  readonly requestUrl?: string
  readonly token?: string | undefined
  /** Leaves the checksum to the host. Verifying it would reveal the content of a small range. */
  readonly skipsChecksum?: boolean
}

export interface Connection {
  readonly client: HttpClient
  readonly signal: AbortSignal
}

/** Sources up to this size are downloaded at submission to verify their checksum. */
const verifiedBytesMax = 2 ** 20
const emptyHash = sha256Hex(new Uint8Array())
const validator = /^[ -~]{1,256}$/

/** @throws DataError with a message that starts with the URL */
export async function pinSource(connection: Connection, request: PinRequest): Promise<Source> {
  const { url, sha256, bytes } = request
  const first = bytes?.first ?? 0
  let response = await get(connection, request, `${first}-${first}`)
  // An empty file has no first byte.
  if (response.status === 416) {
    discard(response)
    response = await get(connection, request, undefined)
  }
  discard(response)
  requireSuccess(url, response)
  const { headers, status } = response
  const [, start, total] = /^bytes (\d+)-\d+\/(\d+)$/.exec(headers['content-range'] ?? '') ?? []
  const fileBytes = Number(total ?? (status === 200 ? headers['content-length'] : undefined))
  if (!Number.isSafeInteger(fileBytes)) {
    throw new DataError('denied', `${url} does not report its size; download it, and use --in PATH`)
  }
  if (bytes && bytes.last >= fileBytes) {
    const range = `bytes=${bytes.first}-${bytes.last}`
    throw new DataError('changed', `${url} has ${fileBytes} bytes, so ${range} exceeds it`)
  }
  if (first > 0 && Number(start) !== first) {
    throw new DataError('denied', `${url} does not support ranges; remove ,bytes=`)
  }
  const sizeBytes = bytes ? bytes.last - first + 1 : fileBytes
  const source = { url, size_bytes: sizeBytes, ...(bytes && { offset: first }) }
  if (sha256) {
    if (sizeBytes <= verifiedBytesMax && !request.skipsChecksum)
      await verify(connection, request, sizeBytes)
    return { ...source, sha256 }
  }
  const { etag = '', 'last-modified': modified = '' } = headers
  if (validator.test(etag) && !etag.startsWith('W/')) return { ...source, etag }
  if (validator.test(modified)) return { ...source, last_modified: modified }
  if (sizeBytes === 0) return { ...source, sha256: emptyHash }
  throw new DataError('denied', `${url} does not report its version; add ,sha256=HEX`)
}

async function verify(
  connection: Connection,
  request: PinRequest,
  sizeBytes: number,
): Promise<void> {
  const { url, sha256, bytes } = request
  const response = await get(connection, request, bytes && `${bytes.first}-${bytes.last}`)
  const chunks: Buffer[] = []
  try {
    requireSuccess(url, response)
    let received = 0
    for await (const chunk of response.body as AsyncIterable<Buffer>) {
      chunks.push(chunk)
      received += chunk.length
      if (received >= sizeBytes) break
    }
    if (received < sizeBytes) throw new Error('incomplete response')
  } catch (error) {
    if (error instanceof DataError) throw error
    throw new DataError('unavailable', `${url}: the transfer was interrupted`)
  } finally {
    response.body.destroy()
  }
  const actual = sha256Hex(Buffer.concat(chunks, sizeBytes))
  if (actual === sha256) return
  throw new DataError('checksum', `${url} has the SHA-256 ${actual}, not ${sha256}`)
}

function get(
  { client, signal }: Connection,
  { url, requestUrl = url, token }: PinRequest,
  range: string | undefined,
): Promise<HttpResponse> {
  return requestAbout(client, url, {
    url: requestUrl,
    ...(range && { headers: { range: `bytes=${range}` } }),
    ...(token !== undefined && { secretHeaders: { authorization: `Bearer ${token}` } }),
    signal,
  })
}

function requireSuccess(url: string, { status }: HttpResponse): void {
  if (status === 200 || status === 206) return
  // A misspelled option, or the `=NAME` of a local input, has become part of the URL.
  const hint =
    status === 404 && /[,=][^/]*$/.test(url)
      ? ' (the options of a URL are ,name= ,sha256= ,bytes= and ,token=)'
      : ''
  throw new DataError(statusError(status).code, `${url}: ${statusText(status)}${hint}`)
}

/** Reads a short body to its end, so that the connection can be reused. */
function discard({ headers, body }: HttpResponse): void {
  if (Number(headers['content-length']) <= 4_096) body.on('error', () => undefined).resume()
  else body.destroy()
}
