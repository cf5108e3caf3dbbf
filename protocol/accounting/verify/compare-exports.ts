// Compares verified exports with each other: their heads, statements, accounts and decisions.

import { sameBytes } from '../../base/crypto.ts'
import { isProven, type AuditedLog, type CrossFinding } from '../../rules/audit/audited-log.ts'
import { crossCheck, type CrossCheck } from '../../rules/audit/cross-check.ts'
import { isIntact, isValid, type Summarized } from './exports.ts'
import { checkDecisionHistory } from './governance.ts'
import { checkKnownHeads, checkPastEpochs, type HeadsReport } from './known-heads.ts'
import { withEntries, type RereadOptions } from './reread.ts'
import { openTreeFiles } from './tree-files.ts'
import type { LogResult } from './verify-log.ts'

export interface Compared extends CrossCheck, Omit<HeadsReport, 'findings'> {
  readonly audited: ReadonlyMap<LogResult, AuditedLog>
}

/** A damaged export counts only against its own site, which thus cannot hide a fork behind damage. */
export async function compareExports(
  newest: readonly Summarized[],
  all: readonly LogResult[],
  options: RereadOptions,
): Promise<Compared> {
  const audited = await auditedLogs(all)
  const files = new Map(Array.from(audited, ([result, log]) => [log, result.files]))
  const compare = async (isIncluded: (log: LogResult) => boolean): Promise<Compared> => {
    const logsOf = (results: readonly LogResult[]): AuditedLog[] =>
      results.filter(isIncluded).flatMap((one) => audited.get(one) ?? [])
    const logs = logsOf(newest)
    const earlier = logsOf(all).filter((log) => !logs.includes(log))
    const signed = all.filter(isIncluded).map(({ head }) => head)
    const heads = await checkKnownHeads(newest.filter(isIncluded), signed, options.signal)
    const cross = await withEntries(files, (entries) => crossCheck(logs, entries, earlier), options)
    const findings: CrossFinding[] = [
      ...heads.findings,
      ...(await checkPastEpochs(all.filter(isIncluded), newest)),
      ...cross.findings,
      ...checkDecisionHistory(logs, earlier),
    ]
    return { ...heads, ...cross, findings, audited }
  }
  const whole = await compare(() => true)
  const damaged = new Set(all.filter((one) => !isIntact(one)).map(({ head }) => head.site))
  if (damaged.size === 0) return whole
  const intact = await compare(isIntact)
  const proven = new Set(intact.findings.map(({ site, detail }) => `${site} ${detail}`))
  const qualified = (one: CrossFinding): CrossFinding =>
    proven.has(`${one.site} ${one.detail}`)
      ? one
      : { ...one, detail: `unless this results from a damaged export: ${one.detail}` }
  const findings = [
    ...intact.findings.filter(({ site }) => !damaged.has(site)),
    ...whole.findings.filter(({ site }) => damaged.has(site)).map(qualified),
  ]
  const { pairs, openHolds, proposals, grants } = whole
  return { ...intact, findings, pairs, openHolds, proposals, grants }
}

async function auditedLogs(all: readonly LogResult[]): Promise<Map<LogResult, AuditedLog>> {
  const audited = new Map<LogResult, AuditedLog>()
  const summarized = all.filter((one): one is Summarized => one.summary !== undefined)
  for (const one of summarized.toSorted((a, b) => a.summary.from - b.summary.from)) {
    audited.set(one, {
      ...one.summary,
      exported: one.exported,
      reads: one.reads,
      isFaulty: !isValid(one),
      isSnapshotProven: one.summary.from > 0 && (await isSnapshotProven(one, audited)),
    })
  }
  return audited
}

/** [AUDIT-6] The replay of another export has compared the snapshot with the preceding entries. */
async function isSnapshotProven(
  { files, summary: { site, from, size } }: Summarized,
  others: ReadonlyMap<LogResult, AuditedLog>,
): Promise<boolean> {
  const root = await openTreeFiles(files, size).rootAt(from + 1)
  for (const [result, log] of others) {
    if (log.site !== site || log.isFaulty || !isProven(log) || log.size <= from) continue
    const known = await openTreeFiles(result.files, log.size).rootAt(from + 1)
    if (root && known && sameBytes(root, known)) return true
  }
  return false
}
