// Requests small documents, such as listings, manifests and tokens. Errors name their subject.

import { readAtMost } from '../system/decoding.ts'
import { DataError, type HttpClient, type HttpRequest, type HttpResponse } from './interface.ts'
import type { Retries } from './retries.ts'
import { isTemporary, statusError, type ResponseHead } from './status.ts'

export interface Connection extends Pick<HttpRequest, 'signal' | 'certificates'> {
  readonly client: HttpClient
  /** Absent: each request is sent once. */
  readonly retries?: Retries
}

/**
 * Sends a request and reads its response, with retries.
 *
 * @param request is called for each attempt, because a signed URL may expire during a wait
 */
export function exchange<T>(
  connection: Connection,
  url: string,
  request: () => Omit<HttpRequest, 'signal'>,
  read: (response: HttpResponse) => T | Promise<T>,
): Promise<T> {
  const { client, signal, certificates } = connection
  return retrying(connection, new URL(url).origin, async () => {
    const response = await requestAbout(client, url, { ...request(), signal, certificates })
    return await read(rejectTemporary(response, url))
  })
}

export function retrying<T>(
  { retries, signal }: Connection,
  origin: string,
  attempt: () => Promise<T>,
): Promise<T> {
  return retries ? retries.run({ origin, signal }, attempt) : attempt()
}

/** @throws DataError `unavailable` if the status is worth a retry */
export function rejectTemporary(response: HttpResponse, subject: string): HttpResponse {
  if (isTemporary(response)) throw responseError(subject, discard(response))
  return response
}

/** Reads a short body to its end, so that the connection can be reused. */
export function discard(response: HttpResponse): HttpResponse {
  const { headers, body } = response
  if (Number(headers['content-length']) <= 4_096) body.on('error', () => undefined).resume()
  else body.destroy()
  return response
}

/** Passes the first `length` bytes of a body to `use`, and discards the rest. */
export async function scanBody(
  { body }: HttpResponse,
  length: number,
  subject: string,
  use: (chunk: Buffer) => void,
): Promise<void> {
  let left = length
  try {
    for await (const chunk of body as AsyncIterable<Buffer>) {
      use(chunk.subarray(0, left))
      left -= chunk.length
      if (left <= 0) return
    }
  } catch (cause) {
    throw new DataError('unavailable', `${subject}: the transfer was interrupted`, cause)
  }
}

export async function readStart(
  response: HttpResponse,
  length: number,
  subject: string,
): Promise<Buffer> {
  const chunks: Buffer[] = []
  await scanBody(response, length, subject, (chunk) => chunks.push(chunk))
  return Buffer.concat(chunks)
}

/** @throws DataError `unavailable`, with a message that starts with `subject` */
export async function readSmallBody(
  { body }: HttpResponse,
  bytesMax: number,
  subject: string,
): Promise<Buffer> {
  const bytes = await readAtMost(body, bytesMax).catch((cause: unknown) => {
    throw new DataError('unavailable', `${subject}: the response was interrupted`, cause)
  })
  if (bytes) return bytes
  throw new DataError('unavailable', `${subject}: the response exceeds ${bytesMax} bytes`)
}

/** Sends a request, and prefixes the message of a failure with `subject`. */
export async function requestAbout(
  client: HttpClient,
  subject: string,
  request: HttpRequest,
): Promise<HttpResponse> {
  try {
    return await client.request(request)
  } catch (error) {
    throw error instanceof DataError
      ? new DataError(error.code, `${subject}: ${error.message}`)
      : error
  }
}

export function responseError(subject: string, response: ResponseHead, advice?: string): DataError {
  return statusError(response, (text) => `${subject}: ${text}${advice ? `; ${advice}` : ''}`)
}

/** The host must allow every origin that a request passes through [DATA-7]. */
export function recordingOrigins(client: HttpClient, origins: Set<string>): HttpClient {
  return {
    async request(request) {
      const response = await client.request(request)
      for (const origin of response.redirectOrigins ?? []) origins.add(origin)
      return response
    },
    close: () => client.close(),
  }
}
