// Lists the evidence that an audit lacks, and the part of it that concerns an audited period.

import { compareBytes, type SiteName } from '../../base/ids.ts'
import { timeText } from '../../base/iso-time.ts'
import { formatCredits, plural } from '../../base/units.ts'
import { endOf, isProven, type AuditedLog } from '../../rules/audit/audited-log.ts'
import type { CrossCheck } from '../../rules/audit/cross-check.ts'
import type { MissingStatements } from '../../rules/audit/sequences.ts'
import { exportTimeName } from '../../rules/ledger/export-time.ts'
import { shortId } from '../../rules/ledger/motion.ts'
import { everybody } from '../../rules/ledger/statement.ts'
import type { DecisionReport } from './governance.ts'
import { countsText, type JobReport } from './job-documents.ts'

/** Evidence that the audit lacks. The subjects are sites, paths, decisions or jobs. */
export interface Gap {
  readonly code:
    | 'ledgers'
    | 'outdated'
    | 'statements'
    | 'lost'
    | 'recovering'
    | 'pruned'
    | 'history'
    | 'decisions'
    | 'votes'
    | 'documents'
    | 'commitments'
    | 'skipped'
  readonly subjects: readonly string[]
}

export interface AuditedPeriod {
  /** The first moment after the period. */
  readonly untilEpochMs: number
  /** The sites that can supply no further export, as stated by the auditor. */
  readonly departed: readonly string[]
}

export interface Evidence {
  /** The newest export of each site. */
  readonly logs: readonly AuditedLog[]
  readonly cross: CrossCheck
  readonly absent: readonly SiteName[]
  /** The paths of exports that their site's newest one does not continue. */
  readonly discontinued: readonly string[]
  readonly mayOmitDecisions: readonly SiteName[]
  readonly decisions: readonly DecisionReport[]
  readonly jobs: readonly JobReport[]
  /** The paths of files with documents that may be newer than the exports. */
  readonly unmatched: readonly string[]
  readonly skipped: readonly string[]
}

export function gapsIn(evidence: Evidence): Gap[] {
  const { logs, cross, decisions } = evidence
  const unvoted = decisions.filter(({ votesUnrecorded }) => votesUnrecorded > 0)
  return nonempty([
    { code: 'ledgers', subjects: evidence.absent },
    { code: 'statements', subjects: sitesOf(cross.missing) },
    { code: 'lost', subjects: sitesOf(lostStatements(evidence)) },
    { code: 'recovering', subjects: sitesOf(cross.recoveries) },
    { code: 'pruned', subjects: sitesOf(logs.filter((log) => !isProven(log))) },
    { code: 'history', subjects: evidence.discontinued },
    { code: 'decisions', subjects: evidence.mayOmitDecisions },
    { code: 'votes', subjects: unvoted.map(({ id }) => shortId(id)) },
    ...documentGaps(evidence),
  ])
}

/** [AUDIT-8] Returns what must be supplied before the period counts as verified. */
export function gapsUntil(evidence: Evidence, period: AuditedPeriod): Gap[] {
  const { logs, cross, mayOmitDecisions } = evidence
  const { untilEpochMs } = period
  // At least one ledger must cover the period.
  const departed = logs.every(({ site }) => period.departed.includes(site)) ? [] : period.departed
  const remaining = (sites: readonly SiteName[]) => sites.filter((site) => !departed.includes(site))
  const lacking = (all: readonly Pick<MissingStatements, 'site' | 'sinceEpochMs'>[]): SiteName[] =>
    remaining(sitesOf(all.filter(({ sinceEpochMs }) => sinceEpochMs < untilEpochMs)))
  const outdated = sitesOf(logs.filter((log) => endOf(log) < untilEpochMs))
  // What a departed site issued last may never have arrived.
  const deliverable = cross.missing.filter(({ from }) => !departed.includes(from))
  // All sites adopt the same decisions, and 0.5.0 cannot prove its list.
  const hasDecisions = remaining(sitesOf(logs)).some((site) => !mayOmitDecisions.includes(site))
  return nonempty([
    { code: 'ledgers', subjects: remaining(evidence.absent) },
    { code: 'outdated', subjects: remaining(outdated) },
    { code: 'statements', subjects: lacking(deliverable) },
    { code: 'lost', subjects: lacking(lostStatements(evidence)) },
    {
      code: 'recovering',
      subjects: lacking(cross.recoveries.filter(({ peer }) => !departed.includes(peer))),
    },
    { code: 'pruned', subjects: remaining(cross.unconfirmed) },
    { code: 'decisions', subjects: hasDecisions ? [] : mayOmitDecisions },
    ...documentGaps(evidence),
    { code: 'skipped', subjects: evidence.skipped },
  ])
}

/** Returns the statements that a site once had, although their absence proves no violation. */
function lostStatements({ logs, cross }: Evidence): MissingStatements[] {
  const ends = new Map(logs.map((log) => [log.site, Math.max(endOf(log), log.saidUntilEpochMs)]))
  const wasIssued = ({ site, from, sinceEpochMs, isDated }: MissingStatements): boolean =>
    from === site && isDated && sinceEpochMs < (ends.get(site) ?? 0)
  return [...cross.missing.filter(wasIssued), ...cross.lost]
}

function documentGaps({ jobs, unmatched }: Evidence): Gap[] {
  const undocumented = jobs.filter(({ missing }) => countsText(missing) !== '')
  return [
    { code: 'documents', subjects: undocumented.map(({ job }) => job) },
    { code: 'commitments', subjects: unmatched },
  ]
}

function sitesOf(all: readonly { readonly site: SiteName }[]): SiteName[] {
  return [...new Set(all.map(({ site }) => site))].sort(compareBytes)
}

function nonempty(gaps: readonly Gap[]): Gap[] {
  return gaps.filter(({ subjects }) => subjects.length > 0)
}

/** Gives the details of the gaps in ledgers. */
export function gapNotes(evidence: Evidence): string[] {
  const { logs, cross } = evidence
  const pruned = logs
    .filter(({ from }) => from > 0)
    .map((log) => {
      const basis = isProven(log)
        ? 'and another export proves the earlier state'
        : cross.unconfirmed.includes(log.site)
          ? "but the earlier state is taken from its author's snapshot"
          : "and its partners' ledgers confirm the accounts in its author's snapshot"
      return `the ledger of ${log.site} is verified from entry ${log.from} onward: its tree is complete, ${basis}`
    })
  const groups = Map.groupBy(
    [...cross.missing, ...cross.lost],
    ({ site, holder }) => `${site} ${holder}`,
  )
  return [
    ...evidence.skipped.map((path) => `skipped ${path}: no readable, unpacked export found`),
    ...pruned,
    ...Array.from(groups.values(), (group) => missingNote(group, cross)),
    ...lostNotes(evidence),
  ]
}

function lostNotes(evidence: Evidence): string[] {
  const named = new Set(evidence.cross.findings.map(({ site }) => site))
  return lostStatements(evidence)
    .filter(({ site, holder }) => site !== holder && !named.has(site))
    .map(({ site, holder, sinceEpochMs }) => {
      const { exported, saidUntilEpochMs } = evidence.logs.find((log) => log.site === site)!
      const why = !exported
        ? `it has no file \`${exportTimeName}\` with its signed time`
        : exported.at <= sinceEpochMs
          ? `it is dated ${timeText(exported.at)}, but continues until ${timeText(saidUntilEpochMs)}, so it was backdated or the clock was set back`
          : 'ask whether the site was restored from a backup'
      return `the export of ${site} lacks its own earlier statement of ${timeText(sinceEpochMs)}, which ${holder} has; ${why}`
    })
}

function missingNote(group: readonly MissingStatements[], { pairs }: CrossCheck): string {
  const { site, holder } = group[0]!
  const count = plural(
    group.reduce((sum, one) => sum + one.count, 0),
    'statement',
  )
  const since = timeText(Math.min(...group.map(({ sinceEpochMs }) => sinceEpochMs)))
  if (site === holder)
    return `the newest export of ${site} lacks ${count} since ${since} that an earlier one has`
  const sites = [site, holder].sort(compareBytes)
  const what = group.every(({ to }) => to === everybody)
    ? `from ${site} to all sites`
    : `between ${sites.join(' and ')}`
  const debts = pairs
    .filter(({ creditor, debtor }) => sites.includes(creditor) && sites.includes(debtor))
    .flatMap(({ creditor, debtor, agreed, agreedAtEnd }) => {
      const later = agreedAtEnd[holder === creditor ? 'creditor' : 'debtor'] ?? agreed
      return later === agreed ? [] : `; there, ${debtor} owes ${creditor} ${formatCredits(later)}`
    })
  return `${count} ${what} found in only one of the two ledgers: that of ${holder}, since ${since}${debts.join('')}`
}
