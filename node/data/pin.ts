// Pins an HTTP source by requesting its first byte [DATA-1]. The response gives the size and the
// version; the host later rejects anything else. A source that lacks either is read entirely, and
// pinned by its checksum. Small files are also checked against `sha256`.

import { sha256Hex } from '../../protocol/base/crypto.ts'
import type { Hash } from '../../protocol/base/ids.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import type { Source } from '../../protocol/rules/jobs/data/data-list.ts'
import type { UrlOption } from '../../protocol/scripts/options/data-options.ts'
import { createSha256 } from '../system/sha256.ts'
import { DataError, type HttpResponse } from './interface.ts'
import { discard, exchange, readStart, scanBody, type Connection } from './small-response.ts'
import { statusError } from './status.ts'

export interface PinRequest extends Pick<UrlOption, 'sha256' | 'bytes' | 'name'> {
  /** Without its query. */
  readonly url: string
  /** The URL to request, if it differs: with its query, or signed again for each attempt. */
  readonly requestUrl?: string | (() => string)
  readonly token?: string | undefined
  /** Neither computes nor verifies a checksum, which would reveal the content of a small range. */
  readonly skipsChecksum?: boolean
  readonly onWarning?: (text: string) => void
  /** Reports progress while the entire source is read. */
  readonly onBytes?: (bytesDone: number) => void
}

interface Content {
  readonly size_bytes: number
  readonly sha256: Hash
}

/** Sources up to this size are downloaded at submission to verify their checksum. */
const verifiedBytesMax = 2 ** 20
/** The most that is read to find a size or checksum: by a command, and by the daemon for a user. */
const measuredBytesMax = { command: 16 * 2 ** 30, daemon: 64 * 2 ** 20 }
const emptyHash = sha256Hex(new Uint8Array())
const validator = /^[ -~]{1,256}$/
const downloadAdvice = 'download it, and use --in PATH'

/** @throws DataError with a message that starts with the URL */
export async function pinSource(connection: Connection, request: PinRequest): Promise<Source> {
  const { url, sha256, bytes, skipsChecksum } = request
  const first = bytes?.first ?? 0
  let response = await get(connection, request, `${first}-${first}`, discard)
  // An empty file has no first byte.
  if (response.status === 416) response = await get(connection, request, undefined, discard)
  requireSuccess(url, response)
  const sizeBytes = sizeOf(request, response)
  const pin = sha256 ? { sha256 } : versionOf(response, sizeBytes)
  const place = { url, ...(bytes && { offset: first }) }
  checkMediaType(request, response, pin !== undefined && sizeBytes !== undefined)
  if (pin && sizeBytes !== undefined) {
    const isVerified = sha256 && sizeBytes <= verifiedBytesMax && !skipsChecksum
    if (!isVerified) return { ...place, size_bytes: sizeBytes, ...pin }
  }
  if (!pin && (skipsChecksum || (sizeBytes ?? 0) > measuredBytesMax.command)) {
    throw new DataError('denied', `${url} does not report its version; add ,sha256=HEX`)
  }
  const content = await measure(connection, request)
  if (skipsChecksum) return { ...place, size_bytes: content.size_bytes, ...pin }
  if (sha256 && sha256 !== content.sha256) {
    throw new DataError('checksum', `${url} has the SHA-256 ${content.sha256}, not ${sha256}`)
  }
  // A generated response may contain the time, and then no host could fetch the pinned content.
  const isRepeated = !sha256 && content.size_bytes <= verifiedBytesMax
  if (isRepeated && (await measure(connection, request)).sha256 !== content.sha256) {
    throw new DataError('changed', `${url} changes with every request; ${downloadAdvice}`)
  }
  return { ...place, ...content }
}

/** Returns the first `length` bytes of a source. */
export function readSourceStart(
  connection: Connection,
  request: PinRequest,
  length: number,
): Promise<Buffer> {
  return get(connection, request, `0-${length - 1}`, (response) => {
    requireSuccess(request.url, response)
    return readStart(response, length, request.url)
  })
}

/** Returns the size of the file or of the requested range, if the server reports it. */
function sizeOf({ url, bytes }: PinRequest, { headers, status }: HttpResponse): number | undefined {
  const [, start, total] = /^bytes (\d+)-\d+\/(\d+|\*)$/.exec(headers['content-range'] ?? '') ?? []
  const fileBytes = Number(total ?? (status === 200 ? headers['content-length'] : undefined))
  if (bytes && bytes.last >= fileBytes) throw rangeError(url, bytes, fileBytes)
  if (bytes && bytes.first > 0 && Number(start) !== bytes.first) {
    throw new DataError('denied', `${url} does not support ranges; remove ,bytes=`)
  }
  if (!Number.isSafeInteger(fileBytes)) return undefined
  return bytes ? bytes.last - bytes.first + 1 : fileBytes
}

function rangeError(
  url: string,
  { first, last }: NonNullable<PinRequest['bytes']>,
  fileBytes: number,
): DataError {
  const range = `bytes=${first}-${last}`
  return new DataError('changed', `${url} has ${fileBytes} bytes, so ${range} exceeds it`)
}

function versionOf(
  { headers: { etag = '', 'last-modified': modified = '' } }: HttpResponse,
  sizeBytes: number | undefined,
): Pick<Source, 'etag' | 'last_modified' | 'sha256'> | undefined {
  if (validator.test(etag) && !etag.startsWith('W/')) return { etag }
  if (validator.test(modified)) return { last_modified: modified }
  return sizeBytes === 0 ? { sha256: emptyHash } : undefined
}

/** Servers also mislabel ordinary files as HTML, so only a generated page is an error. */
function checkMediaType(
  { url, name = '', sha256, onWarning }: PinRequest,
  { headers, redirectOrigins = [] }: HttpResponse,
  isStatic: boolean,
): void {
  const isPage = /^(text\/html|application\/xhtml)/i.test(headers['content-type'] ?? '')
  if (!isPage || sha256 || [url, name].some((one) => /\.[sx]?html?$/i.test(one))) return
  const text =
    `${url} ${redirectOrigins.length > 0 ? 'redirects to' : 'is'} a web page (text/html), such as ` +
    'a sign-in or preview page; use a direct link, or confirm the content with ,name=NAME.html ' +
    'or ,sha256=HEX'
  if (!isStatic) throw new DataError('denied', text)
  onWarning?.(text)
}

function measure(connection: Connection, request: PinRequest): Promise<Content> {
  const { url, bytes, skipsChecksum, onBytes } = request
  const bytesMax = measuredBytesMax[skipsChecksum ? 'daemon' : 'command']
  const wanted = bytes ? bytes.last - bytes.first + 1 : Infinity
  return get(connection, request, bytes && `${bytes.first}-${bytes.last}`, async (response) => {
    requireSuccess(url, response)
    const hash = createSha256()
    let count = 0
    await scanBody(response, Math.min(wanted, bytesMax + 1), url, (chunk) => {
      hash.update(chunk)
      count += chunk.length
      onBytes?.(count)
    })
    if (count > bytesMax) {
      const problem = `does not report its size, and exceeds ${formatBytes(bytesMax)}`
      throw new DataError('denied', `${url} ${problem}; ${downloadAdvice}`)
    }
    if (bytes && count < wanted) throw rangeError(url, bytes, bytes.first + count)
    return { size_bytes: count, sha256: hash.hex() as Hash }
  })
}

function get<T>(
  connection: Connection,
  { url, requestUrl = url, token }: PinRequest,
  range: string | undefined,
  read: (response: HttpResponse) => T | Promise<T>,
): Promise<T> {
  const request = () => ({
    url: typeof requestUrl === 'string' ? requestUrl : requestUrl(),
    // A host sends the same Accept header, which may select the content.
    headers: { accept: '*/*', ...(range && { range: `bytes=${range}` }) },
    ...(token !== undefined && { secretHeaders: { authorization: `Bearer ${token}` } }),
  })
  return exchange(connection, url, request, read)
}

function requireSuccess(url: string, response: HttpResponse): void {
  const { status } = response
  if (status === 200 || status === 206) return
  discard(response)
  // A misspelled option, or the `=NAME` of a local input, has become part of the URL.
  const hint =
    status === 404 && /[,=][^/]*$/.test(url)
      ? ' (the options of a URL are ,name= ,sha256= ,bytes= and ,token=)'
      : ''
  throw statusError(response, (text) => `${url}: ${text}${hint}`)
}
