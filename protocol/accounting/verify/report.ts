// What people are told of a report: the first causes, and the whole of it as JSON.

import type { ReportedFinding, VerifyReport } from './verify.ts'

export interface FirstCause {
  readonly finding: ReportedFinding
  /** So many more faults follow from it. */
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

/** `alder entry 30 [I2] the signature does not hold (a-ledger)` */
export function findingText({ site, index, rule, detail, path }: ReportedFinding): string {
  const place = `${site}${index === undefined ? '' : ` entry ${index}`}`.trim()
  return `${place === '' ? '' : `${place} `}[${rule}] ${detail} (${path})`
}

/** Amounts are decimal strings of microcredits. */
export function reportJson(report: VerifyReport): string {
  const plain = (_: string, value: unknown): unknown =>
    typeof value === 'bigint' ? String(value) : value
  return `${JSON.stringify(report, plain, 2)}\n`
}
