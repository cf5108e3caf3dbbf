// Defines the input and output of a comparison of logs.

import { compareBytes, type SiteName } from '../../base/ids.ts'
import type { ExportTime } from '../ledger/export-time.ts'
import type { ParsedStatement } from '../ledger/statement.ts'
import type { Balances } from './balances.ts'
import type { Finding, Invariant, LogSummary } from './replay.ts'

/** A replayed log, and what is known about its export. */
export interface AuditedLog extends LogSummary {
  readonly exported?: ExportTime | undefined
  /** For a live ledger: the first and last of the audit's numbered reads that returned its head. */
  readonly reads?: Readonly<Record<'first' | 'last', number>> | undefined
  /** [AUDIT-6] Another export has the entries that lead to its initial snapshot. */
  readonly isSnapshotProven?: boolean
  /** It violates a rule by itself, so its amounts are no evidence against another site. */
  readonly isFaulty?: boolean
}

export interface Sequence {
  readonly from: SiteName
  readonly to: string
}

export interface Position {
  readonly e: number
  readonly n: number
}

export type IndexedStatement = ParsedStatement & { readonly index?: number }

/** Rereads the entries of a log. Both functions return undefined if those are not available. */
export interface Entries {
  statementAt(log: AuditedLog, place: Sequence & Position): IndexedStatement | undefined
  /** Returns the balances without the statements after these positions, whose keys are `from>to`. */
  balancesAt(log: AuditedLog, points: ReadonlyMap<string, Position>): Balances | undefined
}

export interface CrossFinding extends Finding {
  /** The export at fault, if it is not necessarily the site's newest one. */
  readonly log?: AuditedLog
}

/** Returns whether its state follows from signed statements, and not only from its site's snapshot. */
export function isProven({ from, isSnapshotProven = false }: AuditedLog): boolean {
  return from === 0 || isSnapshotProven
}

/** [AUDIT-2] Returns the time until which the export is current, by its site's clock. */
export function endOf({ exported, saidUntilEpochMs }: AuditedLog): number {
  return exported?.at ?? saidUntilEpochMs
}

/** [AUDIT-5] Reports a contradiction that the files do not attribute to one of the sites. */
export function conflict(rule: Invariant, sites: readonly SiteName[], what: string): Finding {
  const between = [...new Set(sites)].sort(compareBytes)
  const open =
    between.length > 1 ? `whether ${between.join(' or ')} is at fault` : 'which export is genuine'
  const detail = `${what}; the files do not show ${open}`
  return { site: '' as SiteName, index: undefined, rule, detail, between }
}
