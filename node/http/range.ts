// Selects the part of a download to send, according to RFC 9110, section 14. A request for multiple
// ranges gets the entire file, which the RFC allows.

import type { IncomingHttpHeaders } from 'node:http'
import { parse } from 'range-parser'

export type Selection =
  | { readonly status: 200 | 412 | 416 }
  /** `end` is exclusive. */
  | { readonly status: 206; readonly start: number; readonly end: number }

const malformedFlag = 1

/** @param etag including its quotes */
export function selectRange(
  headers: IncomingHttpHeaders,
  sizeBytes: number,
  etag: string,
): Selection {
  const required = headers['if-match']?.split(',').map((one) => one.trim())
  if (required && !required.includes(etag) && !required.includes('*')) return { status: 412 }
  const { code, type, ranges } = parse(sizeBytes, headers.range ?? '')
  const isChanged = (headers['if-range'] ?? etag) !== etag
  if (type !== 'bytes' || code & malformedFlag || ranges.length > 1 || isChanged)
    return { status: 200 }
  const [range] = ranges
  return range ? { status: 206, start: range.start, end: range.end + 1 } : { status: 416 }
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
