// Reads entries of an export without verifying it, so that an auditor can inspect a damaged one.

import { bundlesOf } from '../../protocol/accounting/verify/bundles.ts'
import { readHead } from '../../protocol/accounting/verify/log-head.ts'
import { entryRow } from '../../protocol/api/entry-row.ts'
import type { LedgerEntryRow } from '../../protocol/api/ledger.ts'
import { tileWidth } from '../../protocol/base/tiles.ts'
import { failure, usageFailure } from '../base/failure.ts'
import { findLogs } from './log-files.ts'

/** Without `from`, returns the latest entries. */
export async function exportEntries(
  paths: readonly string[],
  { from, limit }: { readonly from: number | undefined; readonly limit: number },
): Promise<LedgerEntryRow[]> {
  const [files, ...more] = await findLogs(paths)
  if (!files || more.length > 0)
    throw usageFailure('--ledger: expected the directory of one export')
  const read = await readHead(files)
  if (read.kind !== 'head') throw usageFailure(`--ledger ${files.name}: ${read.detail}`)
  const { size } = read.head.checkpoint
  const first = from ?? Math.max(0, size - limit)
  const rows: LedgerEntryRow[] = []
  for await (const bundle of bundlesOf(files, size, first - (first % tileWidth))) {
    if (bundle.kind === 'unreadable') throw failure('incomplete', `${files.name}: ${bundle.detail}`)
    for (const [at, bytes] of bundle.entries.entries()) {
      const index = bundle.index + at
      if (index >= first) rows.push(entryRow(index, Buffer.from(bytes).toString('utf8')))
      if (rows.length >= limit) return rows
    }
  }
  return rows
}
