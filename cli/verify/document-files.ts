// Reads files of private documents.
//
// Invariant: the number of documents is bounded.

import { createReadStream } from 'node:fs'
import { getSystemErrorMap } from 'node:util'
import {
  documentLines,
  type DocumentLine,
} from '../../protocol/accounting/verify/document-lines.ts'
import type { DocumentFiles } from '../../protocol/accounting/verify/unmatched-documents.ts'
import { openDocuments } from '../../protocol/rules/audit/documents.ts'
import { usageFailure } from '../base/failure.ts'

const documentsMax = 100_000

/** Throws if a file is empty or unreadable, or the number of documents exceeds the limit. */
export async function readDocumentFiles(
  paths: readonly string[],
  signal?: AbortSignal,
): Promise<DocumentFiles> {
  const lines: (Omit<DocumentLine, 'text'> & { readonly path: string })[] = []
  for (const path of paths) {
    const before = lines.length
    for await (const { number, read } of documentLines(bytesOf(path, signal))) {
      if (lines.length >= documentsMax) {
        throw new Error(`more than ${documentsMax} documents; verify them in several runs`)
      }
      lines.push({ path, number, read })
    }
    if (lines.length === before) throw usageFailure(`--documents: ${path} contains no documents`)
  }
  const readable = lines.flatMap(({ read }) => ('hash' in read ? [read] : []))
  return {
    documents: openDocuments(readable),
    count: readable.length,
    lines,
  }
}

async function* bytesOf(path: string, signal?: AbortSignal): AsyncIterable<Uint8Array> {
  try {
    yield* createReadStream(path, signal && { signal })
  } catch (error) {
    const { errno = 0, message } = error as NodeJS.ErrnoException
    const reason = getSystemErrorMap().get(errno)?.[1] ?? message
    throw usageFailure(`--documents: cannot read ${path}: ${reason}`)
  }
}
