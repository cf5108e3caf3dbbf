// Reads small HTTP responses, such as listings, manifests and tokens, and describes their status.

import { STATUS_CODES } from 'node:http'
import { DataError, type HttpResponse } from './interface.ts'

/** @throws DataError `unavailable`, with a message that starts with `subject` */
export async function readSmallBody(
  { body }: HttpResponse,
  bytesMax: number,
  subject: string,
): Promise<Buffer> {
  const parts: Buffer[] = []
  let bytes = 0
  try {
    for await (const part of body as AsyncIterable<Buffer>) {
      bytes += part.length
      if (bytes > bytesMax) break
      parts.push(part)
    }
  } catch (cause) {
    throw new DataError('unavailable', `${subject}: the response was interrupted`, cause)
  }
  if (bytes <= bytesMax) return Buffer.concat(parts)
  throw new DataError('unavailable', `${subject}: the response exceeds ${bytesMax} bytes`)
}

export function statusError(subject: string, status: number, advice?: string): DataError {
  const isTemporary = status >= 500 || status === 408 || status === 429
  const code = isTemporary ? 'unavailable' : status === 404 || status === 410 ? 'gone' : 'denied'
  const text = `${status} ${STATUS_CODES[status] ?? ''}`.trim()
  return new DataError(code, `${subject}: ${text}${advice ? `; ${advice}` : ''}`)
}
