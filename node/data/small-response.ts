// Requests small documents, such as listings, manifests and tokens. Errors name their subject.

import { readAtMost } from '../system/decoding.ts'
import { DataError, type HttpClient, type HttpRequest, type HttpResponse } from './interface.ts'
import { statusError } from './status.ts'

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

export function responseError(subject: string, status: number, advice?: string): DataError {
  const { code, message } = statusError(status)
  return new DataError(code, `${subject}: ${message}${advice ? `; ${advice}` : ''}`)
}
