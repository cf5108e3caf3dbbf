// Formats a verification report for users: its root causes, and the complete report as JSON.

import type { Gap } from './gaps.ts'
import type { ReportedFinding, VerifyReport } from './verify.ts'

export interface FirstCause {
  readonly finding: ReportedFinding
  /** The number of further findings that result from this one. */
  readonly following: number
}

export function firstCauses({ findings }: Pick<VerifyReport, 'findings'>): readonly FirstCause[] {
  // All statements that an export lacks have one cause: it ends too early.
  const groups = Map.groupBy(findings, (one) => {
    const cause = one.cause ?? one.index ?? (one.rule === 'I3' && !one.between ? 'end' : undefined)
    return cause === undefined ? one : `${one.path} ${cause}`
  })
  return [...groups.values()].map((group) => ({ finding: group[0]!, following: group.length - 1 }))
}

const gapTexts: Readonly<Record<Gap['code'], string>> = {
  ledgers: 'no ledger of',
  outdated: 'the period ends after the export of',
  statements: 'other ledgers have statements that are not in the export of',
  lost: 'earlier statements were lost or are withheld by',
  recovering: 'the recovery from a backup is not finished in the export of',
  pruned: 'old entries were pruned by',
  history: 'the newest export is not proven to continue',
  decisions: 'no proof that all decisions are listed by',
  votes: 'votes are not recorded for decision',
  documents: 'documents are missing for job',
  commitments: 'the exports do not cover all documents in',
  skipped: 'no readable, unpacked export was found in',
}

export function gapText({ code, subjects }: Gap): string {
  return `${gapTexts[code]} ${subjects.join(', ')}`
}

/** Formats a finding as `SITE entry N [RULE] DETAIL (PATH)`. */
export function findingText({ site, index, rule, detail, path }: ReportedFinding): string {
  const location = `${site}${index === undefined ? '' : ` entry ${index}`}`.trim()
  return `${location === '' ? '' : `${location} `}[${rule}] ${detail}${path === '' ? '' : ` (${path})`}`
}

/** Formats the report as JSON. Amounts are decimal strings of microcredits. */
export function reportJson(report: VerifyReport): string {
  const plain = (_: string, value: unknown): unknown =>
    typeof value === 'bigint' ? String(value) : value
  return `${JSON.stringify(report, plain, 2)}\n`
}
