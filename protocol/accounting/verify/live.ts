// Verifies live ledgers, whose heads are read at different times. A ledger that was read earlier
// may lack statements that other sites have since received, which is not an error.

import type { VerifyReport } from './verify.ts'

type Finding = VerifyReport['findings'][number]

/** Matches a finding that a site's log lacks statements that another site has from it. */
export const isMissingStatement = ({ index, rule }: Finding): boolean =>
  index === undefined && rule === 'I3'

/** Drops the findings of missing statements for sites whose heads were read earlier. */
export function withoutNewer(
  report: VerifyReport,
  isOlder: (site: string) => boolean,
): VerifyReport {
  const isSkipped = (one: Finding): boolean => isMissingStatement(one) && isOlder(one.site)
  const findings = report.findings.filter((one) => !isSkipped(one))
  const skipped = report.findings.length - findings.length
  if (skipped === 0) return report
  const clean = findings.length + report.findingsMore === 0 && report.verdict === 'broken'
  const verdict = clean ? (report.unusable.length > 0 ? 'unusable' : 'holds') : report.verdict
  const comparisons = skipped === 1 ? '1 comparison' : `${skipped} comparisons`
  const note =
    `${comparisons} skipped: the other ledger was read slightly later and has newer statements ` +
    'from this site'
  const logs = report.logs.map((log) => {
    const own = report.findings.filter((one) => one.path === log.path && isSkipped(one))
    return { ...log, findings: log.findings - own.length }
  })
  return { ...report, logs, verdict, findings, notes: [...report.notes, note] }
}

/**
 * @param verify reads the heads in the order of the sites. A site whose log lacks statements is
 * read again after all others; if they are still missing, it is withholding them.
 */
export async function verifyLive(
  sites: readonly string[],
  verify: (sites: readonly string[]) => Promise<VerifyReport>,
): Promise<VerifyReport> {
  const first = await verify(sites)
  const lacking = new Set<string>(first.findings.filter(isMissingStatement).map(({ site }) => site))
  if (lacking.size === 0) return first
  const last = sites.filter((site) => lacking.has(site)).toReversed()
  const again = await verify([...sites.filter((site) => !lacking.has(site)), ...last])
  return withoutNewer(again, (site) => !lacking.has(site))
}
