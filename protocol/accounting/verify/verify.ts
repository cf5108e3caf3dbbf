// Verifies exported ledgers without a node, a network or trust: first each log by itself, then all
// of them against one another. It reports what it cannot check: logs that were not given, and
// statements on their way.

import { damagedCosignatures } from '../../base/cosignature.ts'
import { toHex } from '../../base/crypto.ts'
import { compareBytes, type Sid, type SiteName } from '../../base/ids.ts'
import type { Documents } from '../../rules/audit/documents.ts'
import { crossCheck, lookupsFor, reportPairs, type PairReport } from '../../rules/audit/pairs.ts'
import type { Finding, LogSummary } from '../../rules/audit/replay.ts'
import { witnessVerifiersOf } from '../../rules/ledger/keys.ts'
import type { GrantRecord, HoldRecord } from '../../rules/ledger/tables.ts'
import { checkKnownHeads } from './known-heads.ts'
import { openKnownNotes } from './known-notes.ts'
import type { LogFiles } from './log-files.ts'
import { readHead, type LogHead } from './log-head.ts'
import { openPlainPool, type SignaturePool } from './signature-batch.ts'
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
  /** The newest time in its entries, by their authors' clocks. */
  readonly newestEpochMs: number
}

export interface ReportedFinding extends Finding {
  readonly path: string
}

export interface OpenHold extends HoldRecord {
  /** The site in whose log it is open. */
  readonly seenBy: SiteName
  /** From its request to the newest time in any of the ledgers. */
  readonly ageSeconds: number
  /** Whether that time is after its `validUntilEpochMs`. */
  readonly pastDue: boolean
}

export interface VerifyReport {
  readonly verdict: Verdict
  readonly federation: string
  readonly logs: readonly LogReport[]
  readonly pairs: readonly PairReport[]
  /** All statements between these two sites up to this time are in both ledgers. */
  readonly completeUntilEpochMs: number
  /** The newest time that any author names. Ages are counted up to it. */
  readonly asOfEpochMs: number
  readonly openHolds: readonly OpenHold[]
  readonly grants: readonly GrantRecord[]
  readonly findings: readonly ReportedFinding[]
  /** Findings that were only counted. */
  readonly findingsMore: number
  /** Signed heads, and heads noted by other sites, that were compared with the trees. */
  readonly headsCompared: number
  /** The given private documents, and the commitments that they opened. */
  readonly documents: { readonly given: number; readonly opened: number }
  readonly unusable: readonly { readonly path: string; readonly detail: string }[]
  /** What could not be checked, and why. These are no faults. */
  readonly notes: readonly string[]
}

export interface DocumentFiles {
  readonly documents: Documents
  /** How many of the documents an audited ledger has opened. */
  readonly count: number
  /** Lines that are no documents. After the audit also documents that no ledger has opened. */
  findings(opened: ReadonlySet<string>): (Finding & { readonly path: string })[]
}

export interface Progress {
  readonly path: string
  /** The number in all ledgers together. */
  readonly entries: number
  readonly of: number
}

export interface VerifyOptions {
  /** Checks the signatures of so many entries; by default one after another. */
  readonly openPool?: (entries: number) => SignaturePool
  /** Where records are kept that need not be in memory. */
  readonly openSpill?: () => Spill
  /** For one ledger. Further findings are only counted. */
  readonly findingsMax?: number
  /** Private documents that open the ledgers' commitments. */
  readonly documents?: DocumentFiles
  readonly signal?: AbortSignal
  readonly onProgress?: (at: Progress) => void
}

/** 0: all is in order, 1: there are faults, 2: an input is not a ledger. */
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
  findings.push(...found.map((finding) => placed(finding, newest, results)))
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
    findings,
    findingsMore: results.reduce((sum, { findingsMore }) => sum + findingsMore, 0),
    headsCompared: heads.compared,
    documents: { given: options.documents?.count ?? 0, opened: opened.size },
    unusable,
    notes: [...notesOn(summaries), ...cosignatureNotes(results, summaries), ...heads.notes],
  }
}

interface OpenLog {
  readonly files: LogFiles
  readonly head: LogHead
}

/** One log after another, each with all threads. */
async function verifyEach(
  logs: readonly OpenLog[],
  {
    signal,
    onProgress,
    openPool = openPlainPool,
    openSpill,
    findingsMax,
    documents,
  }: VerifyOptions,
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
          ...(openSpill && { openSpill }),
          ...(findingsMax !== undefined && { findingsMax }),
          ...(documents && { documents: documents.documents }),
          ...(signal && { signal }),
        }),
      )
      before += head.checkpoint.size
    }
    return results
  } finally {
    await pool.close()
  }
}

type Summarised = LogResult & { readonly summary: LogSummary }

/** The newest log of each site, sorted by name. */
function newestOfEach(results: readonly LogResult[]): Summarised[] {
  const newest = new Map<SiteName, Summarised>()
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

async function crossFindings(logs: readonly Summarised[]): Promise<Finding[]> {
  const summaries = logs.map(({ summary }) => summary)
  const lookups = lookupsFor(summaries)
  const sids = new Map<SiteName, Map<string, Sid>>()
  for (const { summary, files } of logs) {
    const wanted = lookups.filter(({ site }) => site === summary.site)
    if (wanted.length > 0) sids.set(summary.site, await sidsIn(files, summary, wanted))
  }
  return crossCheck(summaries, (lookup) => sids.get(lookup.site)?.get(lookupKey(lookup)))
}

/**
 * Adds the path of the ledger. In a log with a fault of its own, faults of the log as a whole only
 * follow.
 */
function placed(
  finding: Finding,
  logs: readonly Summarised[],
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

/** Each open hold once, as the host's log has it if that was given. The oldest come first. */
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

/** Each allocation as its grantee's log has it, else as the log that shows most of it. */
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

/** A damaged cosignature proves nothing, and no fault of the log: anybody can add a line. */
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
      (name) =>
        `the cosignature of ${name} under the head of ${site} is damaged: it counts for nothing`,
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
        `the ledger of ${site} verifies from entry ${from} on: what came before is the snapshot there, ` +
        "by its author's word, under a tree that is whole",
    )
  const notes = [...absent]
    .toSorted(compareBytes)
    .map(
      (site) =>
        `the ledger of ${site} was not given: what it should mirror is taken from the other side alone`,
    )
  const told = new Set<string>()
  for (const { creditor, debtor, underWay } of reportPairs(logs)) {
    const pair = [creditor, debtor].toSorted(compareBytes).join(' and ')
    if (underWay === 0 || told.has(pair)) continue
    told.add(pair)
    const statements = underWay === 1 ? '1 statement' : `${underWay} statements`
    notes.push(
      `${statements} between ${pair} in one of the two ledgers only: ` +
        'issued and not yet received when they were exported',
    )
  }
  return [...pruned, ...notes]
}
