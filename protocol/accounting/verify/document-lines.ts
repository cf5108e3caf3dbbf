// Reads a file of private documents, one per line (rules/audit/documents.ts). A byte order mark,
// Windows line endings and empty lines are ignored, because such files are sent by email.
//
// Invariant: the line length is bounded.

import { fromUtf8 } from '../../base/encoding.ts'
import { documentBytesMax, readDocument, type ReadDocument } from '../../rules/audit/documents.ts'

export interface DocumentLine {
  /** The line number, starting at 1. */
  readonly number: number
  /** '' if the line is too long or is not valid UTF-8. */
  readonly text: string
  readonly read: ReadDocument | { readonly detail: string }
}

const newline = 0x0a

export async function* documentLines(
  file: AsyncIterable<Uint8Array>,
): AsyncGenerator<DocumentLine, undefined> {
  let number = 0
  for await (const bytes of linesOf(file)) {
    number += 1
    const text = bytes && fromUtf8(bytes)?.trim()
    if (text === '') continue
    const read = text === undefined ? undefined : readDocument(text)
    const detail = bytes ? 'it is not valid UTF-8' : `it is longer than ${documentBytesMax} bytes`
    yield { number, text: text ?? '', read: read?.ok ? read.value : (read?.refusal ?? { detail }) }
  }
}

/** Yields the lines of a file without newlines, or undefined for a line that is too long. */
async function* linesOf(
  file: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array | undefined, undefined> {
  let parts: Uint8Array[] = []
  let size = 0
  const take = (): Uint8Array | undefined => {
    const line = size > documentBytesMax ? undefined : Buffer.concat(parts)
    parts = []
    size = 0
    return line
  }
  for await (const chunk of file) {
    let from = 0
    for (let end = chunk.indexOf(newline); end >= 0; end = chunk.indexOf(newline, from)) {
      parts.push(chunk.subarray(from, end))
      size += end - from
      from = end + 1
      yield take()
    }
    size += chunk.length - from
    if (size > documentBytesMax) parts = []
    else parts.push(chunk.subarray(from))
  }
  if (size > 0) yield take()
}
