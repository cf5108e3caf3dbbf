// Reads files of private documents and reports those that no ledger commits to.
//
// Invariant: the number of documents is bounded.

import { createReadStream } from 'node:fs'
import {
  documentLines,
  type DocumentLine,
} from '../../protocol/accounting/verify/document-lines.ts'
import type { DocumentFiles } from '../../protocol/accounting/verify/verify.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { openDocuments } from '../../protocol/rules/audit/documents.ts'

const documentsMax = 100_000

/** Throws if a file cannot be read or the number of documents exceeds the limit. */
export async function readDocumentFiles(
  paths: readonly string[],
  signal?: AbortSignal,
): Promise<DocumentFiles> {
  const lines: (Omit<DocumentLine, 'text'> & { readonly path: string })[] = []
  for (const path of paths) {
    const file = createReadStream(path, signal && { signal })
    for await (const { number, read } of documentLines(file)) {
      if (lines.length >= documentsMax) {
        throw new Error(`more than ${documentsMax} documents; verify them in several runs`)
      }
      lines.push({ path, number, read })
    }
  }
  const readable = lines.flatMap(({ read }) => ('hash' in read ? [read] : []))
  return {
    documents: openDocuments(readable),
    count: readable.length,
    findings: (opened) =>
      lines.flatMap((line) => {
        const { read, path, number } = line
        const detail =
          'detail' in read
            ? `invalid document: ${read.detail}`
            : opened.has(read.hash)
              ? undefined
              : `no entry in these ledgers commits to this ${read.kind} document`
        if (detail === undefined) return []
        const text = `line ${number}: ${detail}`
        return [
          { path, site: '' as SiteName, index: undefined, rule: 'I13' as const, detail: text },
        ]
      }),
  }
}
