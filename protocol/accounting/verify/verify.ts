// Verifies exported ledgers without a daemon, a network or any trusted party: first each log
// individually, then all logs against each other. It also reports what it cannot verify: logs that
// were not provided, and statements in transit.

import { damagedCosignatures } from '../../base/cosignature.ts'
import { toHex } from '../../base/crypto.ts'
import { compareBytes, type Sid, type SiteName } from '../../base/ids.ts'
import type { Documents } from '../../rules/audit/documents.ts'
import { crossCheck, lookupsFor, reportPairs, type PairReport } from '../../rules/audit/pairs.ts'
import type { Finding, LogSummary } from '../../rules/audit/replay.ts'
import { creditRequestOf } from '../../rules/ledger/billing-references.ts'
import { witnessVerifiersOf } from '../../rules/ledger/keys.ts'
import { shortId } from '../../rules/ledger/motion.ts'
import type { GrantRecord, HoldRecord, Proposal } from '../../rules/ledger/tables.ts'
import { isIntact, selectExports, type Summarized } from './exports.ts'
import {
  governanceNotes,
  omissionNotes,
  reportDecisions,
  type DecisionReport,
} from './governance.ts'
import { countsText, reportJobs, type JobReport } from './job-documents.ts'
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
  /** The time of the site's own latest statement. The export is known to be current until then. */
  readonly endEpochMs: number
  /** Whether it represents its site, is contained in the export that does, or neither. */
  readonly role: 'newest' | 'prefix' | 'unconfirmed'
}

/** Evidence that the audit lacks. The subjects are sites, paths, decisions or jobs. */
export interface Gap {
  readonly code: 'ledgers' | 'pruned' | 'history' | 'decisions' | 'votes' | 'documents'
  readonly subjects: readonly string[]
}

type Payment = Extract<Proposal, { readonly kind: 'settle' }>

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
  /** What the verdict does not cover. */
  readonly incomplete: readonly Gap[]
  readonly federation: string
  readonly federationId: string
  readonly logs: readonly LogReport[]
  readonly pairs: readonly PairReport[]
  /** Up to this time, all statements between two provided sites are in both ledgers. */
  readonly completeUntilEpochMs: number
  /** The latest timestamp of any author, which is the reference time for ages. */
  readonly asOfEpochMs: number
  readonly openHolds: readonly OpenHold[]
  /** Payments that only one of the two sites has signed. No balance includes them. */
  readonly unconfirmedPayments: readonly Payment[]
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
  /** The jobs that the documents belong to. */
  readonly jobs: readonly JobReport[]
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
  const { newest, foreign } = selectExports(results)
  for (const [{ files }, finding] of foreign) findings.push({ path: files.name, ...finding })
  const related = results.filter((one) => !foreign.has(one))
  const heads = await compareExports(newest, related, options.signal)
  findings.push(...heads.findings.map((finding) => withPath(finding, newest, results)))
  const opened = new Set(results.flatMap(({ summary }) => [...(summary?.opened ?? [])]))
  findings.push(...(options.documents?.findings(opened) ?? []))
  const summaries = newest.map(({ summary }) => summary)
  const pairs = reportPairs(summaries)
  const asOfEpochMs = Math.max(0, ...summaries.map(({ newestEpochMs }) => newestEpochMs))
  const both = pairs.filter(({ seen }) => seen === 'both')
  const reports = results.map((one) => {
    const role = heads.confirmed.has(one.head) ? 'prefix' : 'unconfirmed'
    return reportLog(one, newest.some((log) => log === one) ? 'newest' : role, findings)
  })
  const valid = newest.filter((one) => one.findings.every(({ rule }) => rule === 'I13'))
  const jobs = await reportJobs(valid, opened, options)
  const decisions = reportDecisions(summaries)
  const absent = [...new Set(summaries.flatMap(({ members }) => [...members.keys()]))]
    .filter((site) => !related.some(({ head }) => head.site === site))
    .toSorted(compareBytes)
  return {
    verdict:
      findings.length > 0
        ? 'broken'
        : unusable.length > 0 || results.length === 0
          ? 'unusable'
          : 'holds',
    incomplete: gapsIn({ logs: reports, decisions, jobs }, newest, absent),
    federation: summaries[0]?.federationName ?? '',
    federationId: summaries[0]?.federation ?? '',
    logs: reports,
    pairs,
    completeUntilEpochMs:
      both.length === 0
        ? 0
        : Math.min(...both.map(({ completeUntilEpochMs }) => completeUntilEpochMs)),
    asOfEpochMs,
    openHolds: openHolds(summaries, asOfEpochMs),
    unconfirmedPayments: unconfirmedPayments(summaries),
    grants: grantsIn(summaries),
    decisions,
    findings,
    findingsMore: results.reduce((sum, { findingsMore }) => sum + findingsMore, 0),
    headsCompared: heads.compared,
    documents: { given: options.documents?.count ?? 0, opened: opened.size },
    jobs,
    unusable,
    notes: [
      ...notesOn(newest.filter(isIntact).map(({ summary }) => summary)),
      ...absent.map(
        (site) =>
          `the ledger of ${site} was not provided${logs.length < inputs.length ? ' or is unreadable' : ''}: ` +
          "its statements are taken only from its counterparties' ledgers",
      ),
      ...related
        .filter((one) => !isIntact(one))
        .map(({ files }) => `${files.name} is damaged, so it is no evidence against other sites`),
      ...cosignatureNotes(results, summaries),
      ...heads.notes,
      ...omissionNotes(newest.filter((one) => one.mayOmitDecisions).map(({ head }) => head.site)),
      ...governanceNotes(valid.map(({ summary }) => summary)),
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

/** A damaged export counts only against its own site, which thus cannot hide a fork behind damage. */
async function compareExports(
  newest: readonly Summarized[],
  all: readonly LogResult[],
  signal: AbortSignal | undefined,
): ReturnType<typeof checkKnownHeads> {
  const compare = async (isIncluded: (log: LogResult) => boolean) => {
    const logs = newest.filter(isIncluded)
    const signed = all.filter(isIncluded).map(({ head }) => head)
    const heads = await checkKnownHeads(logs, signed, signal)
    return { ...heads, findings: [...heads.findings, ...(await crossFindings(logs))] }
  }
  const intact = await compare(isIntact)
  const damaged = new Set(all.filter((one) => !isIntact(one)).map(({ head }) => head.site))
  if (damaged.size === 0) return intact
  const findings = [
    ...intact.findings.filter(({ site }) => !damaged.has(site)),
    ...(await compare(() => true)).findings.filter(({ site }) => damaged.has(site)),
  ]
  return { ...intact, findings }
}

function gapsIn(
  { logs, decisions, jobs }: Pick<VerifyReport, 'logs' | 'decisions' | 'jobs'>,
  newest: readonly Summarized[],
  absent: readonly SiteName[],
): Gap[] {
  const sites = (has: (log: Summarized) => unknown) =>
    newest.filter(has).map(({ head }) => head.site)
  const unconfirmed = logs.filter(({ role }) => role === 'unconfirmed')
  const unvoted = decisions.filter(({ votesUnrecorded }) => votesUnrecorded > 0)
  const undocumented = jobs.filter(({ missing }) => countsText(missing) !== '')
  const gaps: Gap[] = [
    { code: 'ledgers', subjects: absent },
    { code: 'pruned', subjects: sites(({ summary }) => summary.from > 0) },
    { code: 'history', subjects: unconfirmed.map(({ path }) => path) },
    { code: 'decisions', subjects: sites((log) => log.mayOmitDecisions) },
    { code: 'votes', subjects: unvoted.map(({ id }) => shortId(id)) },
    { code: 'documents', subjects: undocumented.map(({ job }) => job) },
  ]
  return gaps.filter(({ subjects }) => subjects.length > 0)
}

/** Prefers the creditor's log, which also determines the settled amount. */
function unconfirmedPayments(logs: readonly LogSummary[]): Payment[] {
  const given = new Set(logs.map(({ site }) => site))
  return logs.flatMap(({ site, proposals }) =>
    proposals
      .filter((one): one is Payment => one.kind === 'settle' && !creditRequestOf(one))
      .filter(({ creditor }) => creditor === site || !given.has(creditor)),
  )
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

function reportLog(
  { files, head, summary, findingsMore }: LogResult,
  role: LogReport['role'],
  findings: readonly ReportedFinding[],
): LogReport {
  return {
    path: files.name,
    site: head.site,
    origin: head.checkpoint.origin,
    entries: head.checkpoint.size,
    root: toHex(head.checkpoint.rootHash),
    findings: findings.filter(({ path }) => path === files.name).length + findingsMore,
    newestEpochMs: summary?.newestEpochMs ?? 0,
    endEpochMs: summary?.saidUntilEpochMs ?? 0,
    role,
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
  const notes = logs
    .filter(({ from }) => from > 0)
    .map(
      ({ site, from }) =>
        `the ledger of ${site} is verified from entry ${from} onward: its tree is complete, ` +
        "but the earlier state is taken from its author's snapshot",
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
  return notes
}
