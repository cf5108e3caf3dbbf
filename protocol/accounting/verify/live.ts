// Ledgers that are read while they are written have heads of different moments. One that was read
// earlier lacks what others have been told since, and that is no fault.

import type { VerifyReport } from './verify.ts'

type Finding = VerifyReport['findings'][number]

/** That the log of a site lacks what another site holds of it. */
const isLack = ({ index, rule }: Finding): boolean => index === undefined && rule === 'I3'

/** Leaves out what the logs of such sites lack, because their heads are the older ones. */
export function withoutNewer(
  report: VerifyReport,
  isOlder: (site: string) => boolean,
): VerifyReport {
  const findings = report.findings.filter((one) => !isLack(one) || !isOlder(one.site))
  const left = report.findings.length - findings.length
  if (left === 0) return report
  const clean = findings.length + report.findingsMore === 0 && report.verdict === 'broken'
  const verdict = clean ? (report.unusable.length > 0 ? 'unusable' : 'holds') : report.verdict
  const comparisons = left === 1 ? '1 comparison' : `${left} comparisons`
  const note =
    `${comparisons} left out: the other ledger was read a moment later and has newer ` +
    'statements of this site'
  return { ...report, verdict, findings, notes: [...report.notes, note] }
}

/**
 * @param verify reads the heads in the order of the sites. A site whose log lacks something is read
 * again, after all others: what it then lacks it hides.
 */
export async function verifyLive(
  sites: readonly string[],
  verify: (sites: readonly string[]) => Promise<VerifyReport>,
): Promise<VerifyReport> {
  const first = await verify(sites)
  const lacking = new Set<string>(first.findings.filter(isLack).map(({ site }) => site))
  if (lacking.size === 0) return first
  const last = sites.filter((site) => lacking.has(site)).toReversed()
  const again = await verify([...sites.filter((site) => !lacking.has(site)), ...last])
  return withoutNewer(again, (site) => !lacking.has(site))
}
