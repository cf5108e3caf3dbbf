// Parses the Range header of a download according to RFC 9110, section 14. A request for multiple
// ranges gets the entire file, which the RFC allows.

import type { IncomingHttpHeaders } from 'node:http'

export type Selection =
  | { readonly status: 200 | 412 | 416 }
  /** `end` is exclusive. */
  | { readonly status: 206; readonly start: number; readonly end: number }

/** @param etag including its quotes */
export function selectRange(
  headers: IncomingHttpHeaders,
  sizeBytes: number,
  etag: string,
): Selection {
  const required = headers['if-match']?.split(',').map((one) => one.trim())
  if (required && !required.includes(etag) && !required.includes('*')) return { status: 412 }
  const [, first = '', last = ''] = /^bytes=(\d*)-(\d*)$/i.exec(headers.range ?? '') ?? []
  const isChanged = (headers['if-range'] ?? etag) !== etag
  const isReversed = first !== '' && last !== '' && Number(last) < Number(first)
  if (first + last === '' || isChanged || isReversed) return { status: 200 }
  const start = first === '' ? Math.max(0, sizeBytes - Number(last)) : Number(first)
  const end = first === '' || last === '' ? sizeBytes : Math.min(sizeBytes, Number(last) + 1)
  return start < end ? { status: 206, start, end } : { status: 416 }
}

export async function* firstBytes(
  source: AsyncIterable<Uint8Array>,
  count: number,
): AsyncIterable<Uint8Array> {
  let left = count
  for await (const part of source) {
    yield part.subarray(0, left)
    left -= part.length
    if (left <= 0) return
  }
}
