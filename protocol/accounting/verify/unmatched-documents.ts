// Judges the private documents that no ledger commits to [AUDIT-9]. Such a document was either
// changed, or created after the exports.

import type { Hash, SiteName } from '../../base/ids.ts'
import { endOf, isProven, type AuditedLog } from '../../rules/audit/audited-log.ts'
import type { Documents, ReadDocument } from '../../rules/audit/documents.ts'
import type { Finding } from '../../rules/audit/replay.ts'
import type { DocumentLine } from './document-lines.ts'
import type { Commitments } from './job-documents.ts'

export interface DocumentFiles {
  readonly documents: Documents
  /** The number of valid documents. */
  readonly count: number
  readonly lines: readonly (Omit<DocumentLine, 'text'> & { readonly path: string })[]
}

interface Ledgers {
  readonly logs: readonly AuditedLog[]
  readonly opened: ReadonlySet<Hash>
  /** Those of each claimed credit hold of the documented jobs. */
  readonly commitments: readonly Commitments[]
}

/** `paths` has the files with documents that the exports may not cover. */
export function judgeUnmatched(
  given: DocumentFiles | undefined,
  ledgers: Ledgers,
): { readonly findings: (Finding & { readonly path: string })[]; readonly paths: string[] } {
  const findings: (Finding & { path: string })[] = []
  const paths = new Set<string>()
  const { fromEpochMs, untilEpochMs } = coveredPeriod(ledgers)
  for (const [path, lines] of Map.groupBy(given?.lines ?? [], (line) => line.path)) {
    const replaced = missingKinds(
      lines.flatMap(({ read }) => ('hash' in read ? [read] : [])),
      ledgers,
    )
    const isChanged = ({ kind, epochMs = Infinity }: ReadDocument): boolean =>
      replaced.has(kind) || (epochMs >= fromEpochMs && epochMs < untilEpochMs)
    for (const { read, number } of lines) {
      const fault = (detail: string): void =>
        void findings.push({
          path,
          site: '' as SiteName,
          index: undefined,
          rule: 'I13',
          detail: `line ${number}: ${detail}`,
        })
      if ('detail' in read) fault(`invalid document: ${read.detail}`)
      else if (ledgers.opened.has(read.hash)) continue
      else if (!isChanged(read)) paths.add(path)
      else
        fault(
          `no entry in these ledgers commits to this ${read.kind} document; it was changed, or the exports are of other sites`,
        )
    }
  }
  return { findings, paths: [...paths] }
}

/** Returns the period for whose work all exports have the final claims. */
function coveredPeriod({ logs }: Ledgers): Record<'fromEpochMs' | 'untilEpochMs', number> {
  const ends = logs.flatMap((log) => [
    endOf(log),
    ...log.openHolds
      .filter(({ claimedFinal }) => claimedFinal === 0)
      .map((hold) => hold.askedEpochMs),
  ])
  return {
    fromEpochMs: Math.max(0, ...logs.filter((log) => !isProven(log)).map((log) => log.fromEpochMs)),
    untilEpochMs: ends.reduce((a, b) => Math.min(a, b), Infinity),
  }
}

/** Returns the kinds of document that are missing for a credit hold which the file documents. */
function missingKinds(
  file: readonly ReadDocument[],
  { opened, commitments }: Ledgers,
): Set<string> {
  const hashes = new Set(file.map(({ hash }) => hash))
  return new Set(
    commitments
      .filter(({ bid, tranche, meter }) =>
        [bid, tranche, meter].some((hash) => hash && hashes.has(hash)),
      )
      .flatMap((hold) => Object.entries(hold).filter(([, hash]) => hash && !opened.has(hash)))
      .map(([kind]) => kind),
  )
}
