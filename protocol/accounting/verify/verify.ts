// Verifies exported ledgers without a daemon, a network or any trusted party: first each log
// individually, then all logs against each other. It also reports what it cannot verify: logs that
// were not provided, and statements in transit.

import { damagedCosignatures } from '../../base/cosignature.ts'
import { toHex } from '../../base/crypto.ts'
import { compareBytes, type Sid, type SiteName } from '../../base/ids.ts'
import type { Documents } from '../../rules/audit/documents.ts'
import { crossCheck, lookupsFor, reportPairs, type PairReport } from '../../rules/audit/pairs.ts'
import type { Finding, LogSummary } from '../../rules/audit/replay.ts'
import { witnessVerifiersOf } from '../../rules/ledger/keys.ts'
import type { GrantRecord, HoldRecord } from '../../rules/ledger/tables.ts'
import {
  governanceNotes,
  omissionNotes,
  reportDecisions,
  type DecisionReport,
} from './governance.ts'
import { checkKnownHeads } from './known-heads.ts'
import type { LogFiles } from './log-files.ts'
import { readHead, type LogHead } from './log-head.ts'
import { openPlainPool, type SignaturePool } from './signature-batch.ts'
import { openKnownNotes } from './signature-cache.ts'
import { openSignaturesAhead } from './signatures-ahead.ts'
import {
  headFinding,
  lookupKey,
  sidsIn,
  verifyLog,
  type LogResult,
  type Spill,
} from './verify-log.ts'

export type Verdict = 'holds' | 'broken' | 'unusable'

export interface LogReport {
  readonly path: string
  readonly site: SiteName
  readonly origin: string
  readonly entries: number
  readonly root: string
  readonly findings: number
  /** The latest timestamp in its entries, according to their authors' clocks. */
  readonly newestEpochMs: number
}

export interface ReportedFinding extends Finding {
  readonly path: string
}

interface OpenHold extends HoldRecord {
  /** The site in whose log the credit hold is open. */
  readonly seenBy: SiteName
  /** The time from the credit hold's request to the latest timestamp in any ledger. */
  readonly ageSeconds: number
  /** Whether that timestamp is after the credit hold's `validUntilEpochMs`. */
  readonly pastDue: boolean
}

export interface VerifyReport {
  readonly verdict: Verdict
  readonly federation: string
  readonly logs: readonly LogReport[]
  readonly pairs: readonly PairReport[]
  /** Up to this time, all statements between two provided sites are in both ledgers. */
  readonly completeUntilEpochMs: number
  /** The latest timestamp of any author, which is the reference time for ages. */
  readonly asOfEpochMs: number
  readonly openHolds: readonly OpenHold[]
  readonly grants: readonly GrantRecord[]
  /** The proven decisions on the federation's policy, oldest first. */
  readonly decisions: readonly DecisionReport[]
  readonly findings: readonly ReportedFinding[]
  /** The number of findings that were counted but not listed. */
  readonly findingsMore: number
  /** The number of signed heads, and heads recorded by other sites, compared with the trees. */
  readonly headsCompared: number
  /** The number of private documents provided, and of commitments that they opened. */
  readonly documents: { readonly given: number; readonly opened: number }
  readonly unusable: readonly { readonly path: string; readonly detail: string }[]
  /** What could not be verified, and why. Notes are not errors. */
  readonly notes: readonly string[]
}

export interface DocumentFiles {
  readonly documents: Documents
  /** The number of documents provided. */
  readonly count: number
  /** Reports the lines that are not valid documents, and the documents that match no commitment. */
  findings(opened: ReadonlySet<string>): (Finding & { readonly path: string })[]
}

export interface Progress {
  readonly path: string
  /** The number of entries verified so far, across all ledgers. */
  readonly entries: number
  readonly of: number
}

export interface VerifyOptions {
  /** Creates the signature pool for this many entries. By default, verification is sequential. */
  readonly openPool?: (entries: number) => SignaturePool
  /** Opens storage for records that need not stay in memory. */
  readonly openSpill?: () => Spill
  /** Limit per ledger. Further findings are only counted. */
  readonly findingsMax?: number
  /** Private documents that open the ledgers' commitments. */
  readonly documents?: DocumentFiles
  readonly signal?: AbortSignal
  readonly onProgress?: (at: Progress) => void
}

/** Returns 0 if verification passed, 1 if it failed, and 2 if an input is not a ledger. */
export function verifyExitCode({ verdict }: Pick<VerifyReport, 'verdict'>): 0 | 1 | 2 {
  return verdict === 'holds' ? 0 : verdict === 'broken' ? 1 : 2
}

export async function verifyLogs(
  inputs: readonly LogFiles[],
  options: VerifyOptions = {},
): Promise<VerifyReport> {
  const findings: ReportedFinding[] = []
  const unusable: { path: string; detail: string }[] = []
  const logs: OpenLog[] = []
  for (const files of inputs) {
    const result = await readHead(files)
    if (result.kind === 'head') logs.push({ files, head: result.head })
    else if (result.kind === 'unusable') unusable.push({ path: files.name, detail: result.detail })
    else findings.push({ path: files.name, ...headFinding(result.detail) })
  }
  const results = await verifyEach(logs, options)
  for (const result of results) {
    findings.push(...result.findings.map((one) => ({ path: result.files.name, ...one })))
  }
  const newest = newestOfEach(results)
  const heads = await checkKnownHeads(
    newest,
    logs.map(({ head }) => head),
    options.signal,
  )
  const found = [...heads.findings, ...(await crossFindings(newest))]
  findings.push(...found.map((finding) => withPath(finding, newest, results)))
  const opened = new Set(results.flatMap(({ summary }) => [...(summary?.opened ?? [])]))
  findings.push(...(options.documents?.findings(opened) ?? []))
  const summaries = newest.map(({ summary }) => summary)
  const pairs = reportPairs(summaries)
  const asOfEpochMs = Math.max(0, ...summaries.map(({ newestEpochMs }) => newestEpochMs))
  const both = pairs.filter(({ seen }) => seen === 'both')
  return {
    verdict:
      findings.length > 0
        ? 'broken'
        : unusable.length > 0 || results.length === 0
          ? 'unusable'
          : 'holds',
    federation: summaries[0]?.federationName ?? '',
    logs: results.map(reportLog),
    pairs,
    completeUntilEpochMs:
      both.length === 0
        ? 0
        : Math.min(...both.map(({ completeUntilEpochMs }) => completeUntilEpochMs)),
    asOfEpochMs,
    openHolds: openHolds(summaries, asOfEpochMs),
    grants: grantsIn(summaries),
    decisions: reportDecisions(summaries),
    findings,
    findingsMore: results.reduce((sum, { findingsMore }) => sum + findingsMore, 0),
    headsCompared: heads.compared,
    documents: { given: options.documents?.count ?? 0, opened: opened.size },
    unusable,
    notes: [
      ...notesOn(summaries),
      ...cosignatureNotes(results, summaries),
      ...heads.notes,
      ...omissionNotes(newest.filter((one) => one.mayOmitDecisions).map(({ head }) => head.site)),
      ...governanceNotes(summaries),
    ],
  }
}

interface OpenLog {
  readonly files: LogFiles
  readonly head: LogHead
}

/** Verifies the logs one at a time, each using all threads. */
async function verifyEach(
  logs: readonly OpenLog[],
  { onProgress, openPool = openPlainPool, documents, ...options }: VerifyOptions,
): Promise<LogResult[]> {
  const of = logs.reduce((sum, { head }) => sum + head.checkpoint.size, 0)
  const pool = openPool(of)
  const signatures = openSignaturesAhead(pool, logs.length > 1 ? openKnownNotes(of) : undefined)
  try {
    const results: LogResult[] = []
    let before = 0
    for (const { files, head } of logs) {
      results.push(
        await verifyLog(files, head, {
          signatures,
          bundlesAhead: 2 * pool.threads + 1,
          onProgress: (done) => onProgress?.({ path: files.name, entries: before + done, of }),
          ...options,
          ...(documents && { documents: documents.documents }),
        }),
      )
      before += head.checkpoint.size
    }
    return results
  } finally {
    await pool.close()
  }
}

type Summarized = LogResult & { readonly summary: LogSummary }

/** Returns the newest log of each site, sorted by site name. */
function newestOfEach(results: readonly LogResult[]): Summarized[] {
  const newest = new Map<SiteName, Summarized>()
  for (const result of results) {
    const { summary } = result
    if (!summary) continue
    const other = newest.get(summary.site)?.summary
    const isNewer =
      !other ||
      summary.epoch > other.epoch ||
      (summary.epoch === other.epoch && summary.size > other.size)
    if (isNewer) newest.set(summary.site, { ...result, summary })
  }
  return [...newest.values()].toSorted((a, b) => compareBytes(a.summary.site, b.summary.site))
}

async function crossFindings(logs: readonly Summarized[]): Promise<Finding[]> {
  const summaries = logs.map(({ summary }) => summary)
  const lookups = lookupsFor(summaries)
  const sids = new Map<SiteName, Map<string, Sid>>()
  for (const { summary, files } of logs) {
    const siteLookups = lookups.filter(({ site }) => site === summary.site)
    if (siteLookups.length > 0) sids.set(summary.site, await sidsIn(files, summary, siteLookups))
  }
  return crossCheck(summaries, (lookup) => sids.get(lookup.site)?.get(lookupKey(lookup)))
}

/**
 * Adds the ledger's path to a finding. If the log has an invalid entry, findings about the log as a
 * whole are marked as its consequences.
 */
function withPath(
  finding: Finding,
  logs: readonly Summarized[],
  results: readonly LogResult[],
): ReportedFinding {
  const path = logs.find(({ summary }) => summary.site === finding.site)?.files.name ?? ''
  const own = results.find(({ files }) => files.name === path)
  const first = own?.findings.find(({ index, cause }) => index !== undefined && cause === undefined)
  const follows = finding.index === undefined && first?.index !== undefined
  return { path, ...finding, ...(follows && { cause: first.index }) }
}

function reportLog({ files, head, summary, findings, findingsMore }: LogResult): LogReport {
  return {
    path: files.name,
    site: head.site,
    origin: head.checkpoint.origin,
    entries: head.checkpoint.size,
    root: toHex(head.checkpoint.rootHash),
    findings: findings.length + findingsMore,
    newestEpochMs: summary?.newestEpochMs ?? 0,
  }
}

/**
 * Returns each open credit hold once, oldest first, preferring the host's log if it was provided.
 */
function openHolds(logs: readonly LogSummary[], asOfEpochMs: number): OpenHold[] {
  const open = new Map<Sid, OpenHold>()
  for (const log of logs) {
    for (const hold of log.openHolds) {
      if (open.has(hold.sid) && hold.host !== log.site) continue
      open.set(hold.sid, {
        ...hold,
        seenBy: log.site,
        ageSeconds: Math.max(0, Math.floor((asOfEpochMs - hold.askedEpochMs) / 1_000)),
        pastDue: asOfEpochMs > hold.validUntilEpochMs,
      })
    }
  }
  return [...open.values()].toSorted(
    (a, b) => a.askedEpochMs - b.askedEpochMs || compareBytes(a.sid, b.sid),
  )
}

/**
 * Returns each allocation from its grantee's log, or else from the log that shows the most usage.
 */
function grantsIn(logs: readonly LogSummary[]): GrantRecord[] {
  const known = new Map<Sid, GrantRecord>()
  const own = new Map<Sid, GrantRecord>()
  for (const { site, grants } of logs) {
    for (const grant of grants) {
      const other = known.get(grant.sid)
      if (site === grant.grantee) own.set(grant.sid, grant)
      if (!other || grant.held + grant.spent > other.held + other.spent) known.set(grant.sid, grant)
    }
  }
  for (const [sid, grant] of own) known.set(sid, grant)
  return [...known.values()].toSorted((a, b) => compareBytes(a.sid, b.sid))
}

/** An invalid cosignature is only a note, because any third party can append a signature line. */
function cosignatureNotes(
  results: readonly LogResult[],
  summaries: readonly LogSummary[],
): string[] {
  const witnesses = new Map(
    summaries
      .flatMap(({ members }) =>
        [...members].flatMap(([site, member]) => witnessVerifiersOf(site, member)),
      )
      .map((one) => [`${one.name} ${toHex(one.publicKey)}`, one]),
  )
  return results.flatMap(({ head: { note, site } }) =>
    damagedCosignatures(note, [...witnesses.values()]).map(
      (name) => `the cosignature of ${name} on the head of ${site} is invalid and is ignored`,
    ),
  )
}

function notesOn(logs: readonly LogSummary[]): string[] {
  const given = new Set(logs.map(({ site }) => site))
  const absent = new Set(
    logs.flatMap(({ members }) => [...members.keys()]).filter((site) => !given.has(site)),
  )
  const pruned = logs
    .filter(({ from }) => from > 0)
    .map(
      ({ site, from }) =>
        `the ledger of ${site} is verified from entry ${from} onward: its tree is complete, ` +
        "but the earlier state is taken from its author's snapshot",
    )
  const notes = [...absent]
    .toSorted(compareBytes)
    .map(
      (site) =>
        `the ledger of ${site} was not provided: its statements are taken only from its ` +
        "counterparties' ledgers",
    )
  const reported = new Set<string>()
  for (const { creditor, debtor, underWay } of reportPairs(logs)) {
    const pair = [creditor, debtor].toSorted(compareBytes).join(' and ')
    if (underWay === 0 || reported.has(pair)) continue
    reported.add(pair)
    const statements = underWay === 1 ? '1 statement' : `${underWay} statements`
    notes.push(
      `${statements} between ${pair} found in only one of the two ledgers: issued but not yet ` +
        'received at export',
    )
  }
  return [...pruned, ...notes]
}
