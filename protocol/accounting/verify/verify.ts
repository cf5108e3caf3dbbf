// Verifies exported ledgers without a daemon, a network or any trusted party: first each log
// individually, then all logs against each other. It also reports what it cannot verify: logs that
// were not provided, and statements that only one of two exports has.

import { damagedCosignatures } from '../../base/cosignature.ts'
import { toHex } from '../../base/crypto.ts'
import { compareBytes, type SiteName } from '../../base/ids.ts'
import { endOf, type AuditedLog } from '../../rules/audit/audited-log.ts'
import type { PairReport } from '../../rules/audit/pairs.ts'
import type { Finding, LogSummary } from '../../rules/audit/replay.ts'
import type { MissingStatements } from '../../rules/audit/sequences.ts'
import { creditRequestOf } from '../../rules/ledger/billing-references.ts'
import { witnessVerifiersOf } from '../../rules/ledger/keys.ts'
import {
  pairKey,
  type GrantRecord,
  type HoldRecord,
  type Proposal,
} from '../../rules/ledger/tables.ts'
import { compareExports, type Compared } from './compare-exports.ts'
import { isIntact, isValid, selectExports, type Summarized } from './exports.ts'
import { gapNotes, gapsIn, gapsUntil, type AuditedPeriod, type Evidence, type Gap } from './gaps.ts'
import {
  governanceNotes,
  omissionNotes,
  reportDecisions,
  type DecisionReport,
} from './governance.ts'
import { reportJobs, type JobReport } from './job-documents.ts'
import type { LogFiles } from './log-files.ts'
import { openLogs, type OpenLog } from './open-logs.ts'
import { openPlainPool, type SignaturePool } from './signature-batch.ts'
import { openKnownNotes } from './signature-cache.ts'
import { openSignaturesAhead } from './signatures-ahead.ts'
import { judgeUnmatched, type DocumentFiles } from './unmatched-documents.ts'
import { headFinding, verifyLog, type LogResult, type Spill } from './verify-log.ts'

/** `incomplete` occurs only for an audited period. */
export type Verdict = 'holds' | 'broken' | 'unusable' | 'incomplete'

export interface LogReport {
  readonly path: string
  readonly site: SiteName
  readonly origin: string
  readonly entries: number
  readonly root: string
  readonly findings: number
  /** The latest timestamp in its entries, according to their authors' clocks. */
  readonly newestEpochMs: number
  /** The export is current until this time, by its site's clock. */
  readonly endEpochMs: number
  /** Whether it represents its site, is contained in the export that does, or neither. */
  readonly role: 'newest' | 'prefix' | 'unconfirmed'
}

type Payment = Extract<Proposal, { readonly kind: 'settle' }>

export interface ReportedFinding extends Finding {
  readonly path: string
}

interface OpenHold extends HoldRecord {
  /** The site in whose log the credit hold is open. */
  readonly seenBy: SiteName
  /** The time from the credit hold's request to the latest timestamp, or to an earlier common point. */
  readonly ageSeconds: number
  /** Whether that timestamp is after the credit hold's `validUntilEpochMs`. */
  readonly pastDue: boolean
}

export interface VerifyReport {
  readonly verdict: Verdict
  /** What the verdict does not cover. */
  readonly incomplete: readonly Gap[]
  /** The audited period, and the evidence that it lacks. */
  readonly period?: AuditedPeriod & { readonly incomplete: readonly Gap[] }
  /** The statements after the common points. No balance includes them. */
  readonly missing: readonly MissingStatements[]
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
  readonly period?: AuditedPeriod
  /** The directories and archives beside the inputs, which may contain further exports. */
  readonly skipped?: readonly string[]
  readonly signal?: AbortSignal
  readonly onProgress?: (at: Progress) => void
}

const exitCodes = { holds: 0, broken: 1, unusable: 2, incomplete: 4 } as const

export function verifyExitCode({ verdict }: Pick<VerifyReport, 'verdict'>): number {
  return exitCodes[verdict]
}

export async function verifyLogs(
  inputs: readonly LogFiles[],
  options: VerifyOptions = {},
): Promise<VerifyReport> {
  const { logs, unopened } = await openLogs(inputs)
  const results = await verifyEach(logs, options)
  const { newest, foreign } = selectExports(results)
  const related = results.filter((one) => !foreign.has(one))
  const compared = await compareExports(newest, related, options)
  const audited = newest.map((one) => compared.audited.get(one)!)
  const opened = new Set(results.flatMap(({ summary }) => [...(summary?.opened ?? [])]))
  // An earlier export may have the entries that its site has since pruned.
  const pruned = audited.filter(({ from }) => from > 0).map(({ site }) => site)
  const documented = related
    .filter((one): one is Summarized => one.summary !== undefined && isValid(one))
    .filter(
      (one) =>
        newest.includes(one) ||
        (pruned.includes(one.head.site) && compared.confirmed.has(one.head)),
    )
  const { jobs, commitments } = await reportJobs(documented, opened, options)
  const unmatched = judgeUnmatched(options.documents, { logs: audited, opened, commitments })
  const findings = withoutExplained([
    ...unopened
      .filter(({ kind }) => kind === 'broken')
      .map(({ path, detail }) => ({ path, ...headFinding(detail) })),
    ...results.flatMap((log) => log.findings.map((one) => ({ path: log.files.name, ...one }))),
    ...Array.from(foreign, ([{ files }, finding]) => ({ path: files.name, ...finding })),
    ...withPaths(compared, newest),
    ...unmatched.findings,
  ])
  const unusable = unopened
    .filter(({ kind }) => kind === 'unusable')
    .map(({ path, detail }) => ({ path, detail }))
  const reports = results.map((one) => {
    const role = compared.confirmed.has(one.head) ? 'prefix' : 'unconfirmed'
    return reportLog(one, newest.some((log) => log === one) ? 'newest' : role, findings)
  })
  const evidence: Evidence = {
    logs: audited,
    cross: compared,
    absent: [...new Set(audited.flatMap(({ members }) => [...members.keys()]))]
      .filter((site) => !related.some(({ head }) => head.site === site))
      .toSorted(compareBytes),
    discontinued: reports.filter(({ role }) => role === 'unconfirmed').map(({ path }) => path),
    mayOmitDecisions: newest.filter((one) => one.mayOmitDecisions).map(({ head }) => head.site),
    decisions: reportDecisions(audited),
    jobs,
    unmatched: unmatched.paths,
    skipped: options.skipped ?? [],
  }
  const period = options.period && {
    ...options.period,
    incomplete: gapsUntil(evidence, options.period),
  }
  const isUsable = unusable.length === 0 && results.length > 0
  const passed = period?.incomplete.length ? 'incomplete' : 'holds'
  return {
    verdict: findings.length > 0 ? 'broken' : isUsable ? passed : 'unusable',
    incomplete: gapsIn(evidence),
    ...(period && { period }),
    federation: audited[0]?.federationName ?? '',
    federationId: audited[0]?.federation ?? '',
    logs: reports,
    ...reportAmounts(compared, audited),
    missing: compared.missing,
    decisions: evidence.decisions,
    findings,
    findingsMore: results.reduce((sum, { findingsMore }) => sum + findingsMore, 0),
    headsCompared: compared.compared,
    documents: { given: options.documents?.count ?? 0, opened: opened.size },
    jobs,
    unusable,
    notes: [
      ...gapNotes(evidence),
      ...evidence.absent.map(
        (site) =>
          `the ledger of ${site} was not provided${unopened.length > 0 ? ' or is unreadable' : ''}: ` +
          "its statements are taken only from its counterparties' ledgers",
      ),
      ...related
        .filter((one) => !isIntact(one))
        .map(({ files }) => `${files.name} is damaged, so it is no evidence against other sites`),
      ...cosignatureNotes(results, audited),
      ...results.flatMap(repeatedPaymentNotes),
      ...compared.notes,
      ...omissionNotes(evidence.mayOmitDecisions),
      ...governanceNotes(audited.filter(({ isFaulty }) => !isFaulty)),
    ],
  }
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
    for (const log of logs) {
      const { files, head } = log
      results.push(
        await verifyLog(log, {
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

/**
 * Adds the ledger's path to each finding. If the log has an invalid entry, findings about the log as
 * a whole are marked as its consequences.
 */
function withPaths(
  { findings, audited }: Compared,
  newest: readonly Summarized[],
): ReportedFinding[] {
  const results = new Map(Array.from(audited, ([result, log]) => [log, result]))
  const reported = findings.map(({ log, ...finding }): ReportedFinding => {
    const own = log ? results.get(log) : newest.find(({ head }) => head.site === finding.site)
    const first = own?.findings.find(
      ({ index, cause }) => index !== undefined && cause === undefined,
    )
    const follows = finding.index === undefined && first?.index !== undefined
    return { path: own?.files.name ?? '', ...finding, ...(follows && { cause: first.index }) }
  })
  // Several earlier exports may reveal the same fault.
  return [
    ...new Map(reported.map((one) => [`${one.path} ${one.site} ${one.detail}`, one])).values(),
  ]
}

/** A conflict with a site that is proven to be at fault casts no doubt on the other one. */
function withoutExplained(findings: readonly ReportedFinding[]): ReportedFinding[] {
  const named = new Set(findings.map(({ site }) => site))
  return findings.filter(({ between = [] }) => !between.some((site) => named.has(site)))
}

function reportLog(
  { files, head, summary, exported, findingsMore }: LogResult,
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
    endEpochMs: summary ? endOf({ ...summary, exported }) : 0,
    role,
  }
}

function reportAmounts(
  { pairs, openHolds, proposals, grants }: Compared,
  logs: readonly AuditedLog[],
): Pick<
  VerifyReport,
  'pairs' | 'completeUntilEpochMs' | 'asOfEpochMs' | 'openHolds' | 'unconfirmedPayments' | 'grants'
> {
  const asOfEpochMs = Math.max(0, ...logs.map(({ newestEpochMs }) => newestEpochMs))
  const ends = pairs.filter(({ seen }) => seen === 'both').map((one) => one.completeUntilEpochMs)
  // A credit hold may have ended after the earlier export of its pair.
  const behind = new Map(
    pairs
      .filter(({ underWay, completeUntilEpochMs }) => underWay > 0 && completeUntilEpochMs > 0)
      .map((one) => [pairKey(one.creditor, one.debtor), one.completeUntilEpochMs]),
  )
  return {
    pairs,
    completeUntilEpochMs: ends.reduce((a, b) => Math.min(a, b), ends[0] ?? 0),
    asOfEpochMs,
    openHolds: openHolds
      .map((hold) => {
        const at = behind.get(pairKey(hold.host, hold.home)) ?? asOfEpochMs
        const ageSeconds = Math.max(0, Math.floor((at - hold.askedEpochMs) / 1_000))
        return { ...hold, ageSeconds, pastDue: at > hold.validUntilEpochMs }
      })
      .sort((a, b) => a.askedEpochMs - b.askedEpochMs || compareBytes(a.sid, b.sid)),
    unconfirmedPayments: proposals.filter(
      (one): one is Payment => one.kind === 'settle' && !creditRequestOf(one),
    ),
    grants,
  }
}

/** Two payments may have one reference by mistake, and both sites have agreed to them. */
function repeatedPaymentNotes({ head, repeatedPayments = [] }: LogResult): string[] {
  return repeatedPayments.map(
    ({ said, repeats, debtor, creditor, reference }) =>
      `entries ${repeats} and ${said.index} of ${head.site} both record a payment of ${debtor} to ` +
      `${creditor} with the reference '${reference}'; it may be counted twice`,
  )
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
