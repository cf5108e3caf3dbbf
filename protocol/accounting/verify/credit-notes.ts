// Verifies a site's credit notes against the charges in its log. The log is read a second time, and
// only if it has credit notes, because a replay forgets the credit holds that were reconciled.
//
// Invariant: only the author's log has a finding, because the addressee must log any reference.

import type { Sid, SiteName } from '../../base/ids.ts'
import { tileWidth } from '../../base/tiles.ts'
import type { Records } from '../../rules/audit/replay-tables.ts'
import { readLeaf, type Finding, type LogSummary, type ReadLeaf } from '../../rules/audit/replay.ts'
import { creditNoteOf } from '../../rules/ledger/billing-references.ts'
import { openCharges } from '../charges.ts'
import { bundlesOf } from './bundles.ts'
import type { LogFiles } from './log-files.ts'

/** Returns the credit hold if the entry is a credit note that `site` has issued. */
export function creditedHold(site: SiteName, read: ReadLeaf): Sid | undefined {
  if ('reason' in read) return undefined
  const { statement } = read
  const isOwn =
    statement.kind === 'settle' && statement.side === 'forgive' && statement.from === site
  return isOwn ? creditNoteOf(statement)?.hold : undefined
}

export async function* creditNoteFindings(
  files: LogFiles,
  { site, from, size }: LogSummary,
  {
    holds,
    terms,
    signal,
  }: {
    readonly holds: ReadonlySet<Sid>
    readonly terms: Records | undefined
    readonly signal: AbortSignal | undefined
  },
): AsyncIterable<Finding> {
  const charges = openCharges(site, (hold) => holds.has(hold), terms)
  let next = from - (from % tileWidth)
  for await (const bundle of bundlesOf(files, size, next)) {
    signal?.throwIfAborted()
    if (bundle.kind === 'unreadable') {
      yield { site, index: bundle.index, rule: 'I1', detail: bundle.detail }
      return
    }
    for (const bytes of bundle.entries) {
      const [index, read] = [next++, readLeaf(bytes)]
      const detail = 'reason' in read ? undefined : charges.take({ index, ...read })
      const hold = creditedHold(site, read)
      if (detail === undefined || hold === undefined) continue
      // The charge may precede the snapshot of a pruned log.
      if (from === 0 || charges.get(hold)) yield { site, index, rule: 'I5', detail }
    }
  }
}
