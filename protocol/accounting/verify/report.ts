// Formats a verification report for users: its root causes, and the complete report as JSON.

import type { ReportedFinding, VerifyReport } from './verify.ts'

export interface FirstCause {
  readonly finding: ReportedFinding
  /** The number of further findings that result from this one. */
  readonly following: number
}

export function firstCauses({ findings }: Pick<VerifyReport, 'findings'>): readonly FirstCause[] {
  const followers = new Map<string, number>()
  const shown: ReportedFinding[] = []
  for (const finding of findings) {
    const key = `${finding.path} ${finding.cause ?? finding.index}`
    const known = followers.get(key)
    if (finding.cause === undefined && (known === undefined || finding.index === undefined)) {
      shown.push(finding)
    }
    followers.set(key, known === undefined ? 0 : known + 1)
  }
  return shown.map((finding) => ({
    finding,
    following:
      finding.index === undefined ? 0 : (followers.get(`${finding.path} ${finding.index}`) ?? 0),
  }))
}

/** Formats a finding as `SITE entry N [RULE] DETAIL (PATH)`. */
export function findingText({ site, index, rule, detail, path }: ReportedFinding): string {
  const location = `${site}${index === undefined ? '' : ` entry ${index}`}`.trim()
  return `${location === '' ? '' : `${location} `}[${rule}] ${detail} (${path})`
}

/** Formats the report as JSON. Amounts are decimal strings of microcredits. */
export function reportJson(report: VerifyReport): string {
  const plain = (_: string, value: unknown): unknown =>
    typeof value === 'bigint' ? String(value) : value
  return `${JSON.stringify(report, plain, 2)}\n`
}
